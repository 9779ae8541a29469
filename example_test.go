package migrate_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"sync/atomic"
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
		fmt.Println(result.Phase, "to", result.Authority(), "- agents can work:", result.Health.Answer)
	}
	// Output:
	// promoted to sqlite - agents can work: yes
	// rolled_back to file - agents can work: yes
}

// Read the hold that blocks a plan, and accept it.
func ExampleAcceptance() {
	dir, err := demo.Unpack()
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	check(err)

	request := migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, MaxStall: time.Minute}
	plan, err := goal.Preview(context.Background(), request)
	check(err)
	_, err = goal.Execute(context.Background(), plan)
	check(err)
	// Somebody deletes the journal that was kept for a rollback.
	check(os.RemoveAll(goal.Flow.Folder.Retired(plan.MigrationID)))

	request = migrate.Request{Command: migrate.Rollback}
	_, err = goal.Preview(context.Background(), request)
	if refusal, is := errors.AsType[*migrate.Error](err); is {
		for _, h := range refusal.Holds {
			fmt.Println(h.Code, "acceptable:", h.Acceptable)
			request.Accept = append(request.Accept, migrate.Acceptance{Hold: h.Code, Record: h.Record, Reason: "rebuild it from SQLite"})
		}
	}
	_, err = goal.Preview(context.Background(), request)
	fmt.Println("error:", err)
	// Output:
	// retired_store_written acceptable: true
	// error: <nil>
}

// Follow the progress of a command.
func ExampleProgress() {
	dir, err := demo.Unpack()
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()

	var signs atomic.Int64 // the callback may run on several goroutines
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(dir, "runtime"), LoopX: "none"})
	check(err)
	goal.OnProgress = func(migrate.Progress) { signs.Add(1) }
	plan, err := goal.Preview(context.Background(), migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, MaxStall: time.Minute})
	check(err)
	_, err = goal.Execute(context.Background(), plan)
	check(err)
	fmt.Println("progress was reported:", signs.Load() > 0)
	// Output: progress was reported: true
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
