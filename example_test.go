package migrate_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/demo"
)

// Migrate a Goal to SQLite and roll it back.
func Example() {
	dir, err := demo.Unpack() // a disposable Goal
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()

	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	check(err)
	for _, request := range []migrate.Request{
		{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, MaxStall: time.Minute},
		{Command: migrate.Rollback},
	} {
		plan, err := goal.Preview(context.Background(), request)
		check(err)
		result, err := goal.Execute(context.Background(), plan)
		check(err)
		fmt.Println(result.Phase, "to", result.Facts["authority"])
	}
	// Output:
	// promoted to sqlite
	// rolled_back to file
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
