package bootstrap_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/demo"
)

// Copy a journal into a new SQLite database, and verify the copy.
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
	url := "sqlite:" + filepath.Join(dir, "copy.sqlite")
	candidate, err := goal.CreateCandidate(ctx, url)
	must(err)
	defer candidate.Close()
	source, err := bootstrap.Copy(ctx, journal, nil, candidate, nil)
	must(err)

	// Copy does not read back what it wrote. CheckEqual needs an audit of the target.
	database, err := goal.OpenStore(ctx, url)
	must(err)
	defer database.Close()
	target, err := database.Audit(ctx, nil, nil)
	must(err)
	must(bootstrap.CheckEqual(source, target))
	fmt.Println("verified", target.Transactions, "commits and", target.Receipts, "receipts")

	// Output: verified 14 commits and 14 receipts
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
