package bootstrap_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
)

// Copy a journal into a new SQLite database, and verify the copy.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example-")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	journal := exampleJournal(ctx, dir, "add-1", "claim-1", "complete-1")
	defer journal.Close()

	path := filepath.Join(dir, "bakery.sqlite")
	candidate, err := sqlitestore.CreateCandidate(ctx, sqlitestore.CandidateOptions{
		Path:     path,
		GoalID:   "bakery",
		Identity: "sqlite:0123456789abcdef0123456789abcdef",
	})
	must(err)
	defer candidate.Close()
	source, err := bootstrap.Copy(ctx, journal, nil, candidate, func(row authority.Row) {
		fmt.Println("copying commit", row.Cursor, row.OperationID)
	})
	must(err)

	// Copy does not read back what it wrote. CheckEqual needs an audit of the target.
	database, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: "bakery"})
	must(err)
	defer database.Close()
	target, err := database.Audit(ctx, nil, nil)
	must(err)
	must(bootstrap.CheckEqual(source, target))
	fmt.Println("verified", target.Transactions, "commits and", target.Receipts, "receipts")

	// Output:
	// copying commit 1 add-1
	// copying commit 2 claim-1
	// copying commit 3 complete-1
	// verified 3 commits and 3 receipts
}

// exampleJournal creates a journal in dir with one commit for each operation id.
func exampleJournal(ctx context.Context, dir string, operationIDs ...string) *filestore.Store {
	const identity = "file:0123456789abcdef0123456789abcdef"
	must(filestore.AdoptIdentity(filestore.IdentityPath(dir), identity))
	journal, err := filestore.Open(filestore.Options{Dir: dir, GoalID: "bakery"})
	must(err)
	var last authority.Applied
	for _, id := range operationIDs {
		last, err = journal.Commit(ctx, authority.CommitRequest{
			Expected:    last.Revision,
			OperationID: id,
			Events:      []byte(`[]`),
			Receipts:    []byte(`[{"status":"applied"}]`),
			Projection:  fmt.Appendf(nil, `{"goal_id":"bakery","last_operation":%q}`, id),
		})
		must(err)
	}
	return journal
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
