package parity_test

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Compare a journal with two copies that have the same head. One has a different receipt, and the other two stores
// show that it is the one at fault.
func Example() {
	ctx := context.Background()
	dir, err := demo.Unpack() // a disposable Goal
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	must(err)

	replica, edited := "sqlite:"+filepath.Join(dir, "replica.db"), "sqlite:"+filepath.Join(dir, "edited.db")
	copyJournal(ctx, goal, replica, func(*authority.Row) {})
	copyJournal(ctx, goal, edited, func(row *authority.Row) {
		if row.Cursor == 4 {
			row.Receipts = bytes.Replace(row.Receipts, []byte("harbour-crane"), []byte("another-goal"), 1)
		}
	})

	var arms []parity.Arm
	for _, url := range []string{"journal", replica, edited} {
		store, err := goal.OpenStore(ctx, url)
		must(err)
		defer store.Close()
		view, err := store.View(ctx)
		must(err)
		defer view.Close()
		arms = append(arms, parity.Arm{Name: filepath.Base(url), View: view, CheckCommit: store.CheckCommit})
	}

	report, err := parity.Compare(ctx, arms[:2], parity.Options{})
	must(err)
	fmt.Println("journal and replica:", report.Verdict)

	report, err = parity.Compare(ctx, arms, parity.Options{})
	must(err)
	fmt.Println("all three:", report.Verdict)
	fmt.Println("heads:", report.Check(parity.CheckHead).Outcome)
	first := report.Check(parity.CheckReceipts).Differences[0]
	fmt.Printf("arm %q differs in commit %s at %s\n", first.Arm, first.Cursor, first.Field)

	// Output:
	// journal and replica: qualified
	// all three: drifted
	// heads: equal
	// arm "edited.db" differs in commit 4 at receipts[todo_0aeb8eb84c4c].goal_id
}

// copyJournal copies the Goal's journal into a new store, and passes each commit through edit.
func copyJournal(ctx context.Context, goal *migrate.Goal, url string, edit func(*authority.Row)) {
	journal, err := goal.OpenStore(ctx, "journal")
	must(err)
	defer journal.Close()
	candidate, err := goal.CreateCandidate(ctx, url)
	must(err)
	defer candidate.Close()
	_, err = journal.Audit(ctx, nil, func(row authority.Row) error {
		edit(&row)
		return candidate.Append(ctx, row)
	})
	must(err)
	must(candidate.Seal(ctx))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
