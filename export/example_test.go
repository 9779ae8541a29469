package export_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/export"
)

// Export a journal, verify the archive, and detect an edited receipt in it.
func Example() {
	ctx := context.Background()
	dir, err := demo.Unpack() // a disposable Goal
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	must(err)

	journal, err := goal.OpenStore(ctx, "journal")
	must(err)
	defer journal.Close()
	path := filepath.Join(dir, "history.jsonl")
	written, err := export.WriteArchive(ctx, path, journal)
	must(err)
	fmt.Println("exported", written.Lineage.Transactions, "commits of", written.Goal)

	// Keep the seal's digest elsewhere: it identifies the whole archive.
	verified, err := export.VerifyFile(ctx, path)
	must(err)
	fmt.Println("same seal:", verified.SHA256 == written.SHA256)

	text, err := os.ReadFile(path)
	must(err)
	edited := bytes.Replace(text, []byte(`"receipts":[{`), []byte(`"receipts":[{"a":1,`), 1)
	must(os.WriteFile(path, edited, 0o600))
	_, err = export.VerifyFile(ctx, path)
	if damage, ok := errors.AsType[*export.LineError](err); ok {
		fmt.Printf("after an edit: line %d, commit %s, has the wrong %s\n",
			damage.Line, damage.Refusal.Cursor, damage.Refusal.Field)
	}

	// Output:
	// exported 14 commits of harbour-crane
	// same seal: true
	// after an edit: line 2, commit 1, has the wrong sha256
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
