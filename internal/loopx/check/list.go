package check

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// maxListings limits the attempts to list Markdown files that keep changing.
const maxListings = 3

// List has LoopX list the Goal, and compares the answer with the head at the revision that LoopX read. It also asks
// about a turn, and makes a dry run unless Installation.DryRuns forbids it. It commits nothing.
func (c Checker) List(ctx context.Context, live manifest.Binding) *loopx.Report {
	if c.Goal.Registration.Path == "" {
		return c.NotChecked("LoopX finds a Goal through its registry; give --registry")
	}
	c.Goal.ReportProgress(progress.Report{Act: "loopx", Arm: string(c.Release)})
	report, err := c.forStore(ctx, live).listInSharedProcess(ctx, live)
	if err != nil {
		report = c.failureReport(ctx, live.Kind, err)
	}
	report.Plain = live.Kind == authority.KindPostgreSQL && c.canDryRun() && c.usesAgentsRuntime(ctx, live.Kind)
	return report
}

// listInSharedProcess lists the Goal in the background process that all Goals of the command share. Another Goal may
// cause a failure there, such as a timeout behind a long read, so a failed listing is repeated in a separate process.
func (c Checker) listInSharedProcess(ctx context.Context, live manifest.Binding) (report *loopx.Report, err error) {
	ctx, end := Share(ctx)
	defer func() { err = errors.Join(err, end()) }()
	p := poolFromContext(ctx)
	r, passed, err := p.acquire(ctx, c, live.Kind)
	if err != nil {
		return nil, err
	}
	if routine, is := ctx.Value(routineKey{}).(func()); is && passed {
		routine()
	}
	report, found, err := c.listAndCheckWork(ctx, r.lister, live, passed)
	if alone := p.release(r, live.Kind, report); err != nil && !alone && ctx.Err() == nil {
		return c.listInSharedProcess(context.WithValue(ctx, poolKey{}, (*pool)(nil)), live)
	}
	if err := cmp.Or(err, found.refused); err != nil {
		return nil, err
	}
	return c.addTurn(ctx, report, live.Kind, found.turn, found.noTurn), nil
}

// listAndCheckWork runs the listing, the dry run and the question about a turn.
func (c Checker) listAndCheckWork(
	ctx context.Context,
	l *lister,
	live manifest.Binding,
	hasPassed bool,
) (report *loopx.Report, found workCheck, err error) {
	if l.unusableReason != "" {
		return c.NotChecked(l.unusableReason), found, ctx.Err()
	}
	write, read := c.chooseRunners(ctx, l, live.Kind, hasPassed)
	if c.hasLongJournal { // the listing comes first, for the reason that awaitVerifiedJournal gives
		if report, err = c.listAndCompare(ctx, read, live); err != nil {
			return nil, found, err
		}
		return report, c.dryRunAndCheckTurn(ctx, write, read, live), nil
	}
	var asking sync.WaitGroup
	asking.Go(func() { found = c.dryRunAndCheckTurn(ctx, write, read, live) })
	report, err = c.listAndCompare(ctx, l.session.For(c.Installation).Run, live)
	asking.Wait()
	return report, found, err
}

// chooseRunners returns the runners for the dry run, nil if none is made, and for the question about a turn. Using
// the agents' own background process can cost a new Python, so moves do that only until one listing has passed.
func (c Checker) chooseRunners(ctx context.Context, l *lister, kind authority.Kind, hasPassed bool) (write, read runner) {
	shared, isStatus := l.session.For(c.Installation).Run, c.Installation.DryRuns == loopx.DryRunEachGoal
	// Any other process than the agents' would verify a long journal again after each of their commits.
	needsAgentsRuntime := c.hasLongJournal && c.canRunAsAgents() && c.usesAgentsRuntime(ctx, kind)
	switch {
	case needsAgentsRuntime && c.canDryRun():
		return c.runAsUser, c.runAsUser
	case needsAgentsRuntime:
		return nil, c.runAsUser
	case !c.canDryRun():
		return nil, shared
	case hasPassed && !isStatus, !c.usesAgentsRuntime(ctx, kind):
		return shared, shared
	case isStatus:
		return c.runAsUser, c.runAsUser
	}
	return c.forkAsUser(ctx, l.session), shared
}

type routineKey struct{}

// WhenRoutine returns a context that makes List invoke call before a listing, if the same installation has already
// passed a listing in that kind of store within the same Share.
func WhenRoutine(ctx context.Context, call func()) context.Context {
	return context.WithValue(ctx, routineKey{}, call)
}

func (c Checker) listAndCompare(ctx context.Context, run runner, live manifest.Binding) (report *loopx.Report, err error) {
	for range maxListings {
		reply, at, err := c.fetchListingAndHead(ctx, run, live)
		if errors.Is(err, errChanged) {
			continue
		}
		if errors.Is(err, errNoHead) {
			return c.Report(loopx.Compatible, "", c.Name()+" lists this Goal, but "+err.Error()), nil
		}
		if err != nil {
			return nil, err
		}
		if difference := reply.Difference(live.Kind, at); difference != "" {
			return nil, errors.New(difference)
		}
		report = c.Report(loopx.Checked, "", "checked with "+c.Name())
		if live.Kind != authority.KindLegacy {
			report.Cursor = at.Cursor
		}
		return report, nil
	}
	return c.NotChecked("LoopX lists the Goal, but the Markdown files changed during each comparison"), nil
}

// errChanged says that the Markdown files changed during a listing. They have no revisions, so they must be equal
// before and after it.
var errChanged = errors.New("the files changed")

// errNoHead says that a hold blocks the import of the Markdown files, so there is no head to compare with. That is
// not a failure of LoopX.
var errNoHead = errors.New("its answer was not compared: the Markdown files cannot be migrated as they are; inspect says why")

// fetchListingAndHead returns LoopX's answer and the head that it has to agree with.
func (c Checker) fetchListingAndHead(ctx context.Context, run runner, live manifest.Binding) (loopx.Reply, authority.Head, error) {
	at, unread := readLiveStore(ctx, c.Goal, live, authority.History.Load)
	if unread != nil && live.Kind != authority.KindLegacy {
		return loopx.Reply{}, at, unread
	}
	reply, err := run(ctx, c.goal(), "todo", "list")
	if err != nil {
		return reply, at, err
	}
	if refusal := reply.Refusal(); refusal != "" {
		return reply, at, refusalError("todo list answered " + refusal)
	}
	if unread != nil {
		return reply, at, errNoHead
	}
	if live.Kind == authority.KindLegacy {
		after, err := readLiveStore(ctx, c.Goal, live, authority.History.Load)
		if err != nil || !bytes.Equal(after.Projection, at.Projection) {
			err = errChanged
		}
		return reply, at, err
	}
	if cursor, err := authority.ParseCursor(reply.Read.Cursor); err == nil && cursor > at.Cursor { // agents committed meanwhile
		page, err := readLiveStore(ctx, c.Goal, live, func(store authority.History, ctx context.Context) (authority.Page, error) {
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
