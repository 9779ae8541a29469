// Package check holds the installed LoopX against one Goal: by the table of
// releases, by a trial on a copy, and by its listing of the Goal itself.
package check

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Checker is an installed LoopX and the Goal that it has to work on.
type Checker struct {
	loopx.Program
	Installation *loopx.Installation
	Goal         *side.Goal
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
		return " (through loopx-migrate exec)"
	}
	return ""
}

// Planned says why LoopX could not work on the Goal once its head is stored in
// that layout, or nil if it could. The head is nil where it cannot be read yet.
func (c Checker) Planned(ctx context.Context, l loopx.Layout, projection authority.Canonical) (*loopx.Problem, error) {
	if l.Kind == authority.KindFile && l.Format == "" {
		l.Format = authority.FormatFileV1 // of every new journal
	}
	l.Fields = declared(projection)
	if problem := c.problem(l); problem != nil {
		return problem, nil
	}
	if l.Kind == authority.KindSQLite {
		if problem := c.Installation.NodeProblem(ctx); problem != nil {
			return problem, ctx.Err()
		}
	}
	if projection == nil || !c.Tries(l.Kind) {
		return nil, nil
	}
	return c.trial(ctx, l, projection)
}

// Current says why LoopX cannot work on the Goal as it is stored now, or nil
// if it can. It runs nothing and reads no whole history.
func (c Checker) Current(ctx context.Context, live manifest.Binding, o fence.Observation) (*loopx.Problem, error) {
	l := loopx.Layout{Kind: live.Kind, Selected: o.Selector.State == fence.SelectorSelection, Fence: o.WriterFence.Schema}
	if live.Kind == authority.KindLegacy {
		return c.problem(l), nil
	}
	projection, err := read(ctx, c.Goal, live, func(store side.History, ctx context.Context) (projection authority.Canonical, err error) {
		if journal, is := store.(peeker); is {
			l.Format, projection, err = journal.Peek(ctx)
			return projection, err
		}
		h, err := store.Load(ctx)
		return h.Projection, err
	})
	if err != nil {
		return nil, err
	}
	l.Fields = declared(projection)
	return c.problem(l), nil
}

// peeker is a journal, whose Load would verify every row.
type peeker interface {
	Peek(context.Context) (authority.Format, authority.Canonical, error)
}

func (c Checker) problem(l loopx.Layout) *loopx.Problem {
	if problem := c.Release.Problem(l); problem != nil {
		return problem
	}
	if l.Kind == authority.KindLegacy || c.Goal.Registration.Path == "" { // a rehearsal's copy has no registry, and always another path
		return nil
	}
	return movedShadow(c.Goal.Place)
}

func declared(projection authority.Canonical) []string {
	return canonical.Texts(canonical.Member(canonical.Member(projection, "todo_read_model"), "contract_fields"))
}

// read asks a store that agents may be writing to.
func read[T any](ctx context.Context, g *side.Goal, live manifest.Binding, ask func(side.History, context.Context) (T, error)) (T, error) {
	return side.Patiently(ctx, side.Beside(g, live), func(ref side.Ref) (T, error) { return side.Ask(ctx, g.Stores, ref, ask) })
}
