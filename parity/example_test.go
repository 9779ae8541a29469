package parity_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Compare three stores that have the same head. One has a different receipt, and
// the other two show that it is the one at fault.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example-")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()

	var arms []parity.Arm
	for _, store := range []struct{ name, receipts string }{
		{"source", `[{"owner":"ana"}]`},
		{"replica", `[{"owner":"ana"}]`},
		{"edited", `[{"owner":"ben"}]`},
	} {
		journal := exampleJournal(ctx, filepath.Join(dir, store.name), store.receipts)
		defer journal.Close()
		view, err := journal.View(ctx)
		must(err)
		defer view.Close()
		arms = append(arms, parity.Arm{Name: store.name, View: view, CheckCommit: journal.CheckCommit})
	}

	report, err := parity.Compare(ctx, arms[:2], parity.Options{})
	must(err)
	fmt.Println("source and replica:", report.Verdict)

	report, err = parity.Compare(ctx, arms, parity.Options{})
	must(err)
	fmt.Println("all three:", report.Verdict)
	fmt.Println("heads:", report.Check(parity.CheckHead).Outcome)
	first := report.Check(parity.CheckReceipts).Differences[0]
	fmt.Printf("arm %q differs in commit %s (%s) at %s\n",
		first.Arm, first.Cursor, first.OperationID, first.Field)

	// Output:
	// source and replica: qualified
	// all three: drifted
	// heads: equal
	// arm "edited" differs in commit 1 (claim-1) at receipts[0].owner
}

// exampleJournal creates a journal in dir whose only commit has the given receipts.
func exampleJournal(ctx context.Context, dir, receipts string) *filestore.Store {
	must(os.Mkdir(dir, 0o700))
	const identity = "file:0123456789abcdef0123456789abcdef"
	must(filestore.AdoptIdentity(filestore.IdentityPath(dir), identity))
	journal, err := filestore.Open(filestore.Options{Dir: dir, GoalID: "bakery"})
	must(err)
	_, err = journal.Commit(ctx, authority.CommitRequest{
		OperationID: "claim-1",
		Events:      []byte(`[]`),
		Receipts:    []byte(receipts),
		Projection:  []byte(`{"goal_id":"bakery","leases":[],"todos":[]}`),
	})
	must(err)
	return journal
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
