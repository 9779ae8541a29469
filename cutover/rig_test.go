package cutover_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/store"
)

// A test starts from a rig: a Goal in a temporary runtime root, with real stores and a cutover.Flow.
// This file builds rigs, and each rig_*_test.go adds the helpers of one topic. Read rig_commands_test.go
// and rig_assertions_test.go next; the hooks, probes and kills interfere with a running command.
//
// A helper's name says what it does:
//
//	run, readHead, appendCommits   acts, and stops the test on an error
//	try...                         acts, and returns the error
//	require..., assert...          checks; as in testify, require stops the test and assert does not
//	before..., after..., asSoonAs  installs a hook that a later command triggers

const goal = "harbour-crane"

// fullFixtureRows is the number of commits in each of LoopX's fixtures of that Goal.
const fullFixtureRows = 231

// rig is a Goal and the Flow that runs commands on it.
type rig struct {
	*testing.T
	flow *cutover.Flow
	ops  int // operation ids used so far
	rows int // commits that the Goal had at the start

	// skipsRootHash turns off the checks that a preview or a refusal changes no file.
	skipsRootHash bool

	disconnect func() // closes idle connections, since PostgreSQL cannot copy a database that is in use
}

// newTinyRig returns a generated journal of four commits. It is the cheapest rig.
func newTinyRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{T: t, rows: 4}
	r.useRoot(filepath.Join(t.TempDir(), "runtime"))
	fixture.FileV0(t, r.flow.Place.FileDir(), goal, fixture.History(7, r.rows, 2, 20))
	require.NoError(t, os.MkdirAll(filepath.Dir(r.flow.Place.WriterFence()), 0o700))
	require.NoError(t, fence.ColdImport{OperationID: "op-loopx"}.Engage(r.flow.Place))
	return r
}

// newRig returns the first commits of a fixture that LoopX wrote.
func newRig(t *testing.T, name string) *rig {
	t.Helper()
	return newRigWithRows(t, name, fixture.ShortRows)
}

func newRigWithRows(t *testing.T, name string, rows int) *rig {
	t.Helper()
	r := &rig{T: t, rows: rows}
	r.useRoot(filepath.Join(fixture.CopyAt(t, name, rows), "runtime"))
	return r
}

// newFullRig returns a fixture with its whole history.
func newFullRig(t *testing.T, name string) *rig {
	t.Helper()
	r := &rig{T: t, rows: fullFixtureRows}
	r.useRoot(filepath.Join(fixture.Copy(t, name), "runtime"))
	return r
}

// newRegisteredRig returns a journal together with the registry through which LoopX finds it.
func newRegisteredRig(t *testing.T) *rig {
	t.Helper()
	r := newFullRig(t, "promoted-1.2.4")
	r.flow.Registration.Path = filepath.Join(r.flow.Place.Root(), "..", "project", ".loopx", "registry.json")
	return r
}

// useRoot gives the rig a new Flow for the Goal in a runtime root.
func (r *rig) useRoot(root string) {
	r.Helper()
	place, err := authority.NewPlace(root, goal)
	require.NoError(r.T, err)

	stores := store.Opener{Wait: 2 * time.Second}.Pooled() // the program pools its connections too
	r.disconnect = stores.Close
	r.Cleanup(stores.Close)

	r.flow = &cutover.Flow{
		Place:     place,
		Folder:    manifest.Open(place),
		Stores:    stores,
		Clock:     time.Now,
		Principal: manifest.Principal(),
		LockWait:  2 * time.Second,
		Probes:    func(arm authority.Kind) fence.Prober { return selectorProber{place, arm} },
	}
}

// copyRoot returns a rig for a second operator's copy of the runtime root. Both use the same server.
func (r *rig) copyRoot() *rig {
	r.Helper()
	root := filepath.Join(r.TempDir(), "runtime")
	require.NoError(r.T, os.CopyFS(root, os.DirFS(r.flow.Place.Root())))

	second := &rig{T: r.T, ops: 100} // its operation ids must differ from the original's
	second.useRoot(root)
	second.flow.Server = r.flow.Server
	return second
}

// in makes the rig and its hooks report to a sequential subtest, until that subtest ends.
func (r *rig) in(t *testing.T) *rig {
	parent := r.T
	r.T = t
	t.Cleanup(func() { r.T = parent })
	return r
}
