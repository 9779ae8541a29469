package export_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
)

// Export a journal, verify the archive, and detect an edited receipt in it.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example-")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	journal := exampleJournal(ctx, dir, "add-1", "claim-1", "complete-1")
	defer journal.Close()

	path := filepath.Join(dir, "bakery.jsonl")
	written, err := export.WriteArchive(ctx, path, journal)
	must(err)
	fmt.Println("exported", written.Lineage.Transactions, "commits of", written.Goal)

	// Keep the seal's digest elsewhere: it identifies the whole archive.
	verified, err := export.VerifyFile(ctx, path)
	must(err)
	fmt.Println("same seal:", verified.SHA256 == written.SHA256)

	text, err := os.ReadFile(path)
	must(err)
	edited := bytes.Replace(text, []byte("applied"), []byte("rejected"), 1)
	must(os.WriteFile(path, edited, 0o600))
	_, err = export.VerifyFile(ctx, path)
	if damage, ok := errors.AsType[*export.LineError](err); ok {
		fmt.Printf("after an edit: line %d, commit %s, has the wrong %s\n",
			damage.Line, damage.Refusal.Cursor, damage.Refusal.Field)
	}

	// Output:
	// exported 3 commits of bakery
	// same seal: true
	// after an edit: line 2, commit 1, has the wrong sha256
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
