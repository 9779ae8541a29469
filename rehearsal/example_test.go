package rehearsal_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// Rehearse the move of a journal to SQLite: one copy stays in the journal, and one moves and is rolled back.
func Example() {
	ctx := context.Background()
	dir, err := demo.Unpack() // a disposable Goal
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	must(err)

	result, err := rehearsal.Run(ctx, goal.Flow, rehearsal.Options{
		Arms:     []authority.Kind{authority.KindSQLite},
		Workload: rehearsal.FromHead(20, nil),
	})
	must(err)

	report := result.Report
	fmt.Println("rehearsal of", len(report.Arms), "arms:", report.Result)
	for _, rollback := range report.WayBack {
		fmt.Println("rollback from", rollback.Arm, "verified:", rollback.Proved)
	}
	fmt.Println("source unchanged:", report.Source.LeftAlone())

	// Output:
	// rehearsal of 2 arms: passed
	// rollback from sqlite verified: true
	// source unchanged: true
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
