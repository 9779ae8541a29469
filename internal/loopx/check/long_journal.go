package check

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// forStore returns a checker that allows for the size of the live Goal.
func (c Checker) forStore(ctx context.Context, live manifest.Binding) Checker {
	var size loopx.HistorySize
	if live.Kind == authority.KindFile {
		size = c.measureJournal(ctx, live)
	}
	c.Installation = c.Installation.ForGoal(c.Goal.Registration.StateFile, size)
	c.hasLongJournal = loopx.IsLongJournal(live.Kind, size)
	return c
}

// measureJournal verifies no commit. It returns zero for an unreadable journal, which the check then reports.
func (c Checker) measureJournal(ctx context.Context, live manifest.Binding) loopx.HistorySize {
	seen, err := c.Goal.Stores.Glance(ctx, storeops.QuickReadRef(c.Goal, live))
	if err != nil {
		return 0
	}
	head, _ := readLiveStore(ctx, c.Goal, live, peekAtHead)
	return loopx.SizeOfHistory(uint64(seen.End.Cursor), len(head))
}

func peekAtHead(store authority.History, ctx context.Context) (head authority.Canonical, err error) {
	if journal, is := store.(driver.Peeker); is {
		_, head, err = journal.Peek(ctx)
	}
	return head, err
}

// awaitVerifiedJournal has a read make LoopX verify a long journal. A dry run would hold the Goal's lock meanwhile,
// and agents' writes would fail. It returns only a timeout, since the dry run meets any other failure too.
func (c Checker) awaitVerifiedJournal(ctx context.Context, run runner) error {
	if !c.hasLongJournal {
		return nil
	}
	_, err := run(ctx, c.goal(), "todo", "list")
	return timeoutErrorOrNil(err)
}
