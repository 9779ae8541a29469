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
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/store"
)

const goal = "harbour-crane"

// rig is a Goal made by LoopX and a flow over it.
type rig struct {
	*testing.T
	flow *cutover.Flow
	ops  int
	rows int // LoopX committed so many
	// hasConcurrentWriter: another process writes, so that a preview cannot be seen to change nothing.
	hasConcurrentWriter bool
	changed             bool // a test changed the head in the middle of something

	disconnect func() // closes the idle connections, without which a database can be copied
}

// newRig makes a short Goal: most tests ask what happens, and not how long a history is.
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

// newFullRig makes a Goal with all that LoopX committed.
func newFullRig(t *testing.T, name string) *rig {
	t.Helper()
	r := &rig{T: t, rows: 231}
	r.useRoot(filepath.Join(fixture.Copy(t, name), "runtime"))
	return r
}

// newTinyRig is a journal of four commits.
func newTinyRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{T: t, rows: 4}
	r.useRoot(filepath.Join(t.TempDir(), "runtime"))
	fixture.FileV0(t, r.flow.Place.FileDir(), goal, fixture.History(7, r.rows, 2, 20))
	require.NoError(t, os.MkdirAll(filepath.Dir(r.flow.Place.WriterFence()), 0o700))
	require.NoError(t, fence.ColdImport{OperationID: "op-loopx"}.Engage(r.flow.Place))
	return r
}

// newRegisteredRig is a journal with the registry through which LoopX finds it.
func newRegisteredRig(t *testing.T) *rig {
	r := newFullRig(t, "promoted-1.2.4")
	r.flow.Registration.Path = filepath.Join(r.flow.Place.Root(), "..", "project", ".loopx", "registry.json")
	return r
}

// useRoot makes a flow over the Goal at a runtime root.
func (r *rig) useRoot(root string) {
	r.Helper()
	place, err := authority.NewPlace(root, goal)
	if err != nil {
		r.Fatal(err)
	}
	principal := manifest.Principal()
	stores := store.Opener{Wait: 2 * time.Second}.Pooled() // as in a command
	r.disconnect = stores.Close
	r.Cleanup(stores.Close)
	r.flow = &cutover.Flow{Place: place, Folder: manifest.Open(place), Stores: stores,
		Clock: time.Now, Principal: principal, LockWait: 2 * time.Second,
		Probes: func(arm authority.Kind) fence.Prober { return selectorProber{place, arm} }}
}

// copyRoot is a second operator's copy of the runtime root, which names the same server.
func (r *rig) copyRoot() *rig {
	r.Helper()
	root := filepath.Join(r.TempDir(), "runtime")
	if err := os.CopyFS(root, os.DirFS(r.flow.Place.Root())); err != nil {
		r.Fatal(err)
	}
	c := &rig{T: r.T, ops: 100}
	c.useRoot(root)
	c.flow.Server = r.flow.Server
	return c
}

// in makes the rig and its hooks report to a sequential subtest, until that subtest ends.
func (r *rig) in(t *testing.T) *rig {
	parent := r.T
	r.T = t
	t.Cleanup(func() { r.T = parent })
	return r
}
