package manifest_test

import (
	"fmt"
	"log"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Record a command so that it can be resumed after a crash: first its intent,
// then its result.
func Example() {
	root, err := os.MkdirTemp("", "example-")
	must(err)
	defer func() { must(os.RemoveAll(root)) }()
	place, err := authority.NewPlace(root, "bakery")
	must(err)
	folder := manifest.Open(place)

	m := &manifest.Manifest{
		SchemaVersion: manifest.SchemaVersion,
		MigrationID:   "mig-1",
		GoalID:        "bakery",
		Phase:         manifest.PhasePlanned,
		Source:        manifest.Binding{Kind: authority.KindFile},
		Target:        manifest.Binding{Kind: authority.KindSQLite},
	}
	m.Begin(manifest.Intent{Command: "freeze", OperationID: "op-1"})
	_, err = folder.Save(manifest.Snapshot{}, m)
	must(err)

	// After a crash, the next process finds the intent and finishes the command.
	loaded, err := folder.Load()
	must(err)
	m = loaded.Manifest
	fmt.Printf("phase %s, unfinished: %s\n", m.Phase, m.Intent.Command)
	m.Phase = manifest.PhaseFrozen
	m.Intent = nil
	must(m.AddStep(manifest.Step{Command: "freeze", OperationID: "op-1", Phase: m.Phase}))
	saved, err := folder.Save(loaded, m)
	must(err)
	fmt.Printf("phase %s, finished: %s\n", saved.Phase(), saved.Manifest.LastMove().Command)

	// Save replaces only the manifest that the caller has read.
	_, err = folder.Save(loaded, m)
	fmt.Println("saving again:", err)

	// Output:
	// phase planned, unfinished: freeze
	// phase frozen, finished: freeze
	// saving again: the manifest changed since it was read
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
