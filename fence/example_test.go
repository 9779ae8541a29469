package fence_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
)

const exampleIdentity = "file:0123456789abcdef0123456789abcdef"

// Move the authority of a Goal from Markdown files to a journal. At no point do
// both take writes.
func Example() {
	ctx := context.Background()
	root, err := os.MkdirTemp("", "example-")
	must(err)
	defer func() { must(os.RemoveAll(root)) }()
	place, err := authority.NewPlace(root, "bakery")
	must(err)
	printAuthority(ctx, "at first", place)

	// Wait for writes in progress, and keep new ones out.
	locks, err := fence.Lock(ctx, place, fence.LockRequest{
		Wait:      30 * time.Second,
		Operation: "example",
		Legacy:    &fence.LegacyLocks{},
	})
	must(err)
	defer func() { must(locks.Release()) }()

	// Unlike the locks, these outlast a crash. The frozen selector stops writes
	// to stores, and the writer fence stops those to the Markdown files.
	original := fence.ReadSelector(place).Original()
	must(fence.Freeze(place, fence.Frozen{MigrationID: "mig-1", FenceID: "f-1", Original: original}))
	writerFence := fence.ColdImport{OperationID: "op-1", Plan: authority.DigestOf([]byte("plan"))}
	must(writerFence.Engage(place))
	printAuthority(ctx, "frozen", place)

	installJournal(ctx, place)
	printAuthority(ctx, "installed", place)

	must(fence.Select(place, fence.Selection{
		Provider:      authority.KindFile,
		GoalID:        "bakery",
		StoreIdentity: exampleIdentity,
	}))
	printAuthority(ctx, "promoted", place)

	// Output:
	// at first: the authority is legacy
	// frozen: no authority (migration_frozen)
	// installed: no authority (migration_frozen)
	// promoted: the authority is file
}

func printAuthority(ctx context.Context, when string, place authority.Place) {
	identify := func(ctx context.Context, _ fence.Selection) (authority.Identity, error) {
		journal, err := filestore.Open(filestore.Options{Dir: place.FileDir(), GoalID: "bakery"})
		must(err)
		defer journal.Close()
		return journal.Identity(ctx)
	}
	observed, err := fence.Observe(ctx, place, identify)
	must(err)
	verdict := observed.Authority()
	if verdict.Blocked {
		fmt.Printf("%s: no authority (%s)\n", when, verdict.Reason)
		return
	}
	fmt.Printf("%s: the authority is %s\n", when, verdict.Kind)
}

// installJournal stands in for the import. It builds the journal under another
// name, because the locks keep every writer away from the final one.
func installJournal(ctx context.Context, place authority.Place) {
	must(filestore.AdoptIdentity(place.StoreIdentity(), exampleIdentity))
	staged := place.Journal() + ".staged"
	options := filestore.Options{GoalID: "bakery"}
	journal, err := filestore.OpenDocument(staged, place.StoreIdentity(), options)
	must(err)
	defer journal.Close()
	_, err = journal.Commit(ctx, authority.CommitRequest{
		OperationID: "op-1",
		Events:      []byte(`[]`),
		Receipts:    []byte(`[]`),
		Projection:  []byte(`{"goal_id":"bakery"}`),
	})
	must(err)
	must(os.Rename(staged, place.Journal()))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
