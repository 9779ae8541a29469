// Package check tests whether the installed LoopX can work on a Goal. It consults the table of releases, runs LoopX on
// disposable copies, and compares LoopX's listing of the live Goal with the store.
//
// It decides whether a difference in LoopX's answers fails a rehearsal (exceptions.go, changes.go).
package check

import (
	"context"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Checker checks one installed LoopX against one Goal.
type Checker struct {
	loopx.Program
	Installation *loopx.Installation
	Goal         *storeops.Goal
	// Head is the current state of a live database, if the caller has just read it. Current then does not read it again.
	Head authority.Canonical

	hasLongJournal bool // set by forStore
}

// Report returns a report with this LoopX's release and path.
func (c Checker) Report(status, reason, summary string) *loopx.Report {
	return &loopx.Report{Status: status, Version: c.Release, Path: c.Path, Reason: reason, Summary: summary}
}

// NotChecked is the report of a check that was not made.
func (c Checker) NotChecked(why string) *loopx.Report {
	return c.Report(loopx.NotChecked, "", notchecked.Summary(why))
}

// Name is "LoopX" with the release.
func (c Checker) Name() string { return "LoopX " + string(c.Release) }

// Through returns the suffix for a message that says LoopX can use a kind of store. It is empty except for PostgreSQL.
func Through(kind authority.Kind) string {
	if kind == authority.KindPostgreSQL {
		return " (through the hook or exec)"
	}
	return ""
}

// AskAhead queries Node.js in the background, if Planned will need the result for that kind of store.
func (c Checker) AskAhead(ctx context.Context, kind authority.Kind) (wait func()) {
	var asking sync.WaitGroup
	if kind == authority.KindSQLite {
		asking.Go(func() { c.Installation.NodeProblem(ctx) })
	}
	return asking.Wait
}

// Planned says why LoopX could not work on the Goal once its head is stored in that layout, or returns nil if no
// problem is known. projection is nil if the head cannot be read yet. Unlike Try, it does not run LoopX on the Goal.
func (c Checker) Planned(ctx context.Context, l loopx.Layout, projection authority.Canonical) (*loopx.Problem, error) {
	if problem := c.layoutProblem(plannedLayout(l, projection)); problem != nil || l.Kind != authority.KindSQLite {
		return problem, nil
	}
	return c.Installation.NodeProblem(ctx), ctx.Err()
}

// CanUse reports whether the table of releases lets a release work on a head in that layout.
func CanUse(release loopx.Release, l loopx.Layout, projection authority.Canonical) bool {
	return release.Problem(plannedLayout(l, projection)) == nil
}

// DescribeExcludedReleases is [loopx.DescribeExcludedReleases] for a journal with that head.
func DescribeExcludedReleases(l loopx.Layout, projection authority.Canonical) string {
	return loopx.DescribeExcludedReleases(plannedLayout(l, projection))
}

func plannedLayout(l loopx.Layout, projection authority.Canonical) loopx.Layout {
	if l.Kind == authority.KindFile && l.Format == "" {
		l.Format = authority.FormatFileV1 // the format of every new journal
	}
	l.Fields = head.DeclaredFields(projection)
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
	if projection == nil || live.Kind == authority.KindFile { // a journal's format must be read too
		projection, err = readLiveStore(ctx, c.Goal, live, func(store authority.History, ctx context.Context) (projection authority.Canonical, err error) {
			if journal, is := store.(driver.Peeker); is {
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
	l.Fields = head.DeclaredFields(projection)
	if problem := c.layoutProblem(l); problem != nil || l.Kind != authority.KindSQLite {
		return problem, nil
	}
	return c.Installation.NodeProblem(ctx), nil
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

// Hook says why the exec command would refuse this LoopX, or returns nil if it would not.
func (c Checker) Hook() *loopx.Problem {
	if gateway.CheckLoopX(c.Path) == nil {
		return nil
	}
	return &loopx.Problem{Code: loopx.HookMismatch,
		Detail: c.Name() + " lacks the interface through which loopx-migrate exec gives it PostgreSQL, so no agent can use the Goal there"}
}

// readLiveStore calls ask on a store that agents may be writing to.
func readLiveStore[T any](ctx context.Context, g *storeops.Goal, live manifest.Binding, ask func(authority.History, context.Context) (T, error)) (T, error) {
	return storeops.ReadWithFallback(ctx, storeops.QuickReadRef(g, live),
		func(ref driver.Ref) (T, error) { return storeops.Query(ctx, g.Stores, ref, ask) })
}
