// Package rig is the harness for the tests of cutover and internal/goal. A test starts from a [Rig]: a Goal in a
// temporary runtime root, with real stores and a cutover.Flow. This file builds rigs, and each other file adds the
// helpers of one topic. Read commands.go and assertions.go next; the hooks, probes and kills interfere with a running
// command.
//
// A helper's name says what it does:
//
//	Run, ReadHead, AppendCommits   acts, and stops the test on an error
//	Try...                         acts, and returns the error
//	Require..., Assert...          checks; as in testify, Require stops the test and Assert does not
//	Before..., After..., AsSoonAs  installs a hook that a later command triggers
package rig

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Goal is the id of a [Rig]'s Goal.
const Goal = "harbour-crane"

// fullFixtureRows is the number of commits in each of LoopX's fixtures of that Goal.
const fullFixtureRows = 231

// Rig is a Goal and the Flow that runs commands on it.
type Rig struct {
	*testing.T
	Flow *cutover.Flow
	Ops  int // operation ids used so far
	Rows int // commits that the Goal had at the start

	// SkipsRootHash turns off the checks that a preview or a refusal changes no file.
	SkipsRootHash bool

	Disconnect func() // closes idle connections, since PostgreSQL cannot copy a database that is in use
}

// NewTiny returns a generated journal of four commits. It is the cheapest rig.
func NewTiny(t *testing.T) *Rig {
	t.Helper()
	r := &Rig{T: t, Rows: 4}
	r.UseRoot(filepath.Join(t.TempDir(), "runtime"))
	fixture.FileV0(t, r.Flow.Place.FileDir(), Goal, fixture.History(7, r.Rows, 2, 20))
	require.NoError(t, os.MkdirAll(filepath.Dir(r.Flow.Place.WriterFence()), 0o700))
	require.NoError(t, fence.ColdImport{OperationID: "op-loopx"}.Engage(r.Flow.Place))
	return r
}

// New returns the first commits of a fixture that LoopX wrote.
func New(t *testing.T, name string) *Rig {
	t.Helper()
	return NewWithRows(t, name, fixture.ShortRows)
}

// NewWithRows is [New] with a chosen number of commits.
func NewWithRows(t *testing.T, name string, rows int) *Rig {
	t.Helper()
	r := &Rig{T: t, Rows: rows}
	r.UseRoot(filepath.Join(fixture.CopyAt(t, name, rows), "runtime"))
	return r
}

// NewFull returns a fixture with its whole history.
func NewFull(t *testing.T, name string) *Rig {
	t.Helper()
	r := &Rig{T: t, Rows: fullFixtureRows}
	r.UseRoot(filepath.Join(fixture.Copy(t, name), "runtime"))
	return r
}

// NewRegistered returns a journal together with the registry through which LoopX finds it.
func NewRegistered(t *testing.T) *Rig {
	t.Helper()
	r := NewFull(t, "promoted-1.2.4")
	r.Flow.Registration.Path = filepath.Join(r.Flow.Place.Root(), "..", "project", ".loopx", "registry.json")
	return r
}

// UseRoot gives the rig a new Flow for the Goal in a runtime root.
func (r *Rig) UseRoot(root string) {
	r.Helper()
	place, err := authority.NewPlace(root, Goal)
	require.NoError(r.T, err)

	stores := stores.Opener{Wait: 2 * time.Second}.Pooled() // the program pools its connections too
	r.Disconnect = stores.Close
	r.Cleanup(stores.Close)

	r.Flow = &cutover.Flow{
		Place:     place,
		Folder:    manifest.Open(place),
		Stores:    stores,
		Clock:     time.Now,
		Principal: manifest.Principal(),
		LockWait:  2 * time.Second,
		Probes:    func(arm authority.Kind) fence.Prober { return selectorProber{place, arm} },
	}
}

// CopyRoot returns a rig for a second operator's copy of the runtime root. Both use the same server.
func (r *Rig) CopyRoot() *Rig {
	r.Helper()
	root := filepath.Join(r.TempDir(), "runtime")
	require.NoError(r.T, os.CopyFS(root, os.DirFS(r.Flow.Place.Root())))

	second := &Rig{T: r.T, Ops: 100} // its operation ids must differ from the original's
	second.UseRoot(root)
	second.Flow.Server = r.Flow.Server
	return second
}

// In makes the rig and its hooks report to a sequential subtest, until that subtest ends.
func (r *Rig) In(t *testing.T) *Rig {
	parent := r.T
	r.T = t
	t.Cleanup(func() { r.T = parent })
	return r
}
