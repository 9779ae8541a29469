package check

import (
	"bytes"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// listings is how often legacy files are listed while they keep changing.
const listings = 3

// List has LoopX list the Goal, and compares the answer with the head at the
// revision that LoopX read. It commits nothing.
func (c Checker) List(ctx context.Context, live manifest.Binding) *loopx.Report {
	if c.Goal.Registration.Path == "" {
		return c.NotChecked("LoopX finds a Goal through its registry; give --registry")
	}
	c.Goal.Tell(side.Progress{Act: "loopx", Arm: string(c.Release)})
	report, err := c.list(ctx, live)
	if err == nil {
		return report
	}
	return c.Report(loopx.Failed, loopx.CheckFailed, "the check with "+c.Name()+" failed: "+loopx.Explain(err))
}

// list uses the background process that the command's Goals share. A failure there may be the work of
// another Goal, such as a time-out behind a long read, so a process of the Goal's own has the last word.
func (c Checker) list(ctx context.Context, live manifest.Binding) (report *loopx.Report, err error) {
	ctx, end := Share(ctx)
	defer func() { err = errors.Join(err, end()) }()
	p := poolOf(ctx)
	r, passed, err := p.take(ctx, c, live.Kind)
	if err != nil {
		return nil, err
	}
	if routine, is := ctx.Value(routineKey{}).(func()); is && passed {
		routine()
	}
	report, err = c.listIn(ctx, r.lister, live)
	if alone := p.give(r, live.Kind, report); err == nil || alone || ctx.Err() != nil {
		return report, err
	}
	return c.list(context.WithValue(ctx, poolKey{}, (*pool)(nil)), live)
}

type routineKey struct{}

// WhenRoutine has a function called before a listing whose installation has already passed one in that
// kind of store, within the same Share.
func WhenRoutine(ctx context.Context, call func()) context.Context {
	return context.WithValue(ctx, routineKey{}, call)
}

func (c Checker) listIn(ctx context.Context, r *lister, live manifest.Binding) (report *loopx.Report, err error) {
	if r.unable != "" {
		return c.NotChecked(r.unable), ctx.Err()
	}
	s := r.session.For(c.Installation)
	for range listings {
		reply, at, err := c.listing(ctx, s, live)
		if errors.Is(err, errChanged) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if difference := reply.Difference(live.Kind, at); difference != "" {
			return nil, errors.New(difference)
		}
		report = c.Report(loopx.Checked, "", "checked with "+c.Name()+Through(live.Kind))
		if live.Kind != authority.KindLegacy {
			report.Cursor = at.Cursor
		}
		return report, nil
	}
	return c.NotChecked("LoopX lists the Goal, but the Markdown files changed during each comparison"), nil
}

// errChanged: legacy files have no revisions, so they must be equal before and after a listing.
var errChanged = errors.New("the files changed")

// listing returns LoopX's answer and the head that it has to agree with.
func (c Checker) listing(ctx context.Context, s *loopx.Session, live manifest.Binding) (loopx.Reply, authority.Head, error) {
	at, err := read(ctx, c.Goal, live, side.History.Load)
	if err != nil {
		return loopx.Reply{}, at, err
	}
	reply, err := s.Run(ctx, loopx.Goal{Registry: c.Goal.Registration.Path, Place: c.Goal.Place}, "todo", "list")
	if err != nil {
		return reply, at, err
	}
	if refusal := reply.Refusal(); refusal != "" {
		return reply, at, errors.New("todo list answered " + refusal)
	}
	if live.Kind == authority.KindLegacy {
		after, err := read(ctx, c.Goal, live, side.History.Load)
		if err == nil && !bytes.Equal(after.Projection, at.Projection) {
			err = errChanged
		}
		return reply, at, err
	}
	if cursor, err := authority.ParseCursor(reply.Read.Cursor); err == nil && cursor > at.Cursor { // agents committed meanwhile
		page, err := read(ctx, c.Goal, live, func(store side.History, ctx context.Context) (authority.Page, error) {
			return store.Scan(ctx, cursor-1, 1)
		})
		if err != nil {
			return reply, at, err
		}
		for _, row := range page.Transactions {
			at = authority.Head{Cursor: row.Cursor, Revision: row.Revision, Projection: row.Projection}
		}
	}
	return reply, at, nil
}
