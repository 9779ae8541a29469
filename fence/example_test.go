package fence_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/fence"
)

// Freeze a Goal, so that no store takes writes, and give it back to its journal.
func Example() {
	ctx := context.Background()
	dir, err := demo.Unpack() // a disposable Goal
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	must(err)

	place, err := authority.NewPlace(goal.Found.RuntimeRoot, goal.Found.GoalID)
	must(err)
	printAuthority(ctx, "at first", goal, place)

	// Wait for writes in progress, and keep new ones out.
	locks, err := fence.Lock(ctx, place, fence.LockRequest{Wait: 30 * time.Second, Operation: "example"})
	must(err)
	// Unlike the locks, the frozen selector outlasts a crash.
	original := fence.ReadSelector(place).Original()
	must(fence.Freeze(place, fence.Frozen{MigrationID: "mig-1", FenceID: "f-1", Original: original}))
	must(locks.Release())
	printAuthority(ctx, "frozen", goal, place)

	locks, err = fence.Lock(ctx, place, fence.LockRequest{Wait: 30 * time.Second, Operation: "example"})
	must(err)
	must(fence.Restore(place, original))
	must(locks.Release())
	printAuthority(ctx, "restored", goal, place)

	// Output:
	// at first: the authority is file
	// frozen: no authority (migration_frozen)
	// restored: the authority is file
}

func printAuthority(ctx context.Context, when string, goal *migrate.Goal, place authority.Place) {
	identify := func(ctx context.Context, selected fence.Selection) (authority.Identity, error) {
		store, err := goal.OpenStore(ctx, string(selected.Provider))
		if err != nil {
			return "", err
		}
		defer store.Close()
		return store.Identity(ctx)
	}
	observed, err := fence.Observe(ctx, place, identify)
	must(err)
	if verdict := observed.Authority(); verdict.Blocked {
		fmt.Printf("%s: no authority (%s)\n", when, verdict.Reason)
	} else {
		fmt.Printf("%s: the authority is %s\n", when, verdict.Kind)
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
