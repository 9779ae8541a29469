package rehearsal_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

const exampleState = `---
status: active
handoff_mode: hard_lease
---

# Active Goal State

## Agent Todo

- [ ] [P0] Fix the oven timer
  <!-- loopx:todo todo_id=todo_oven status=open task_class=advancement_task -->
`

// Rehearse a Goal in Markdown files with three arms: one copy stays in Markdown,
// one moves to a journal, and one to SQLite.
func Example() {
	dir, err := os.MkdirTemp("", "example-")
	must(err)
	defer func() { must(os.RemoveAll(dir)) }()
	place, registration := exampleGoal(dir)

	stores := stores.Opener{}
	report, _, err := rehearsal.Run(context.Background(), rehearsal.Config{
		Place:        place,
		Registration: registration,
		Arms:         []authority.Kind{authority.KindFile, authority.KindSQLite},
		Workload:     rehearsal.FromHead(20, nil),
		Stores:       stores,
		Witness:      rehearsal.Readers{Stores: stores, History: stores.Witness},
		Flow: func(place authority.Place, r fence.Registration) (*cutover.Flow, error) {
			copied := locate.Home{Place: place, Registration: r}
			return migrate.At(copied, migrate.Options{LoopX: "none"}).Flow, nil
		},
	})
	must(err)

	fmt.Println("rehearsal of", len(report.Arms), "arms:", report.Result)
	for _, rollback := range report.WayBack {
		fmt.Println("rollback from", rollback.Arm, "verified:", rollback.Proved)
	}
	fmt.Println("source unchanged:", report.Source.LeftAlone())

	// Output:
	// rehearsal of 3 arms: passed
	// rollback from file verified: true
	// rollback from sqlite verified: true
	// source unchanged: true
}

// exampleGoal creates a Goal in a subfolder of dir.
func exampleGoal(dir string) (authority.Place, fence.Registration) {
	root := filepath.Join(dir, "bakery")
	must(os.Mkdir(root, 0o700))
	stateFile := filepath.Join(root, "ACTIVE_GOAL_STATE.md")
	must(os.WriteFile(stateFile, []byte(exampleState), 0o600))
	place, err := authority.NewPlace(root, "bakery")
	must(err)
	return place, fence.Registration{RuntimeRoot: root, StateFile: stateFile}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
