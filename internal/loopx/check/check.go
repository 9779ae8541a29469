// Package check holds the installed LoopX against one Goal: by the table of
// releases, by its work and its answers on copies, and by its listing of the Goal itself.
package check

import (
	"context"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Checker is an installed LoopX and the Goal that it has to work on.
type Checker struct {
	loopx.Program
	Installation *loopx.Installation
	Goal         *side.Goal
	// Head is the projection of a live database, if it has just been read. Current then reads none.
	Head authority.Canonical
}

// Report is a report on this LoopX.
func (c Checker) Report(status, reason, summary string) *loopx.Report {
	return &loopx.Report{Status: status, Version: c.Release, Path: c.Path, Reason: reason, Summary: summary}
}

// NotChecked is the report of a check that was not made.
func (c Checker) NotChecked(why string) *loopx.Report {
	return c.Report(loopx.NotChecked, "", "not checked: "+why)
}

// Name is "LoopX" with the release.
func (c Checker) Name() string { return "LoopX " + string(c.Release) }

// Through ends a sentence that says LoopX can use a kind of store.
func Through(kind authority.Kind) string {
	if kind == authority.KindPostgreSQL {
		return " (through the hook or exec)"
	}
	return ""
}

// AskAhead has Node.js asked meanwhile, if Planned will need its answer for that kind of store.
func (c Checker) AskAhead(ctx context.Context, kind authority.Kind) (wait func()) {
	var asking sync.WaitGroup
	if kind == authority.KindSQLite {
		asking.Go(func() { c.Installation.NodeProblem(ctx) })
	}
	return asking.Wait
}

// Planned says why LoopX could not work on the Goal once its head is stored in that layout, or nil
// if nothing known says so. The head is nil where it cannot be read yet. It does not run LoopX on it; Try does.
func (c Checker) Planned(ctx context.Context, l loopx.Layout, projection authority.Canonical) (*loopx.Problem, error) {
	if problem := c.layoutProblem(plannedLayout(l, projection)); problem != nil || l.Kind != authority.KindSQLite {
		return problem, nil
	}
	return c.Installation.NodeProblem(ctx), ctx.Err()
}

func plannedLayout(l loopx.Layout, projection authority.Canonical) loopx.Layout {
	if l.Kind == authority.KindFile && l.Format == "" {
		l.Format = authority.FormatFileV1 // of every new journal
	}
	l.Fields = declaredTodoFields(projection)
	return l
}

// Current says why LoopX cannot work on the Goal as it is stored now, or nil
// if it can. It runs nothing and reads no whole history.
func (c Checker) Current(ctx context.Context, live manifest.Binding, o fence.Observation) (*loopx.Problem, error) {
	l := loopx.Layout{Kind: live.Kind, Selected: o.Selector.State == fence.SelectorSelection, Fence: o.WriterFence.Schema}
	if live.Kind == authority.KindLegacy {
		return c.layoutProblem(l), nil
	}
	projection, err := c.Head, error(nil)
	if projection == nil || live.Kind == authority.KindFile { // a journal has a format too
		projection, err = readLiveStore(ctx, c.Goal, live, func(store side.History, ctx context.Context) (projection authority.Canonical, err error) {
			if journal, is := store.(peeker); is {
				l.Format, projection, err = journal.Peek(ctx)
				return projection, err
			}
			h, err := store.Load(ctx)
			return h.Projection, err
		})
	}
	if err != nil {
		return nil, err
	}
	l.Fields = declaredTodoFields(projection)
	if problem := c.layoutProblem(l); problem != nil || l.Kind != authority.KindSQLite {
		return problem, nil
	}
	return c.Installation.NodeProblem(ctx), nil
}

// peeker is a journal, whose Load would verify every row.
type peeker interface {
	Peek(context.Context) (authority.Format, authority.Canonical, error)
}

func (c Checker) layoutProblem(l loopx.Layout) *loopx.Problem {
	if problem := c.Release.Problem(l); problem != nil {
		return problem
	}
	if l.Kind == authority.KindPostgreSQL {
		if problem := c.Hook(); problem != nil {
			return problem
		}
	}
	if l.Kind == authority.KindLegacy || c.Goal.Registration.Path == "" { // a rehearsal's copy has no registry, and always another path
		return nil
	}
	return checkShadowRoot(c.Goal.Place)
}

// Hook says why exec would refuse this LoopX, or nil if it would not.
func (c Checker) Hook() *loopx.Problem {
	if gateway.CheckLoopX(c.Path) == nil {
		return nil
	}
	return &loopx.Problem{Code: loopx.HookMismatch,
		Detail: c.Name() + " lacks the interface through which loopx-migrate exec gives it PostgreSQL, so no agent can use the Goal there"}
}

func declaredTodoFields(projection authority.Canonical) []string {
	return canonical.Texts(canonical.Member(canonical.Member(projection, "todo_read_model"), "contract_fields"))
}

// readLiveStore asks a store that agents may be writing to.
func readLiveStore[T any](ctx context.Context, g *side.Goal, live manifest.Binding, ask func(side.History, context.Context) (T, error)) (T, error) {
	return side.Patiently(ctx, side.Beside(g, live), func(ref side.Ref) (T, error) { return side.Ask(ctx, g.Stores, ref, ask) })
}
