package cutover_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

const markdownGoal = "demo-small"

// markdownRig is a Goal that LoopX 0.5.1 wrote as Markdown and lease files.
type markdownRig struct {
	*rig
	dir string // holds the runtime root and the project
}

// newMarkdownRig returns a Goal that is ready to migrate: its mode is hard_lease, its lease is released,
// and the lock files of LoopX 0.5.1 are gone.
func newMarkdownRig(t *testing.T) *markdownRig {
	t.Helper()
	r := &markdownRig{rig: &rig{T: t}, dir: fixture.Copy(t, filepath.Join("legacy", "small"))}

	const released = `"status": "released",` + "\n" + `  "released_at": "2026-11-30T16:00:00Z"`
	r.editFile(r.statePath(), "adapter_id: demo-small\n", "adapter_id: demo-small\nhandoff_mode: hard_lease\n")
	r.editFile(r.leasePath("todo_fce99541009e"), `"status": "active"`, released)
	r.removeFiles(r.statePath()+".lock", r.leasePath(".task-leases.lock"))

	r.useRoot(filepath.Join(r.dir, "runtime"))
	r.useGoal(markdownGoal)
	return r
}

// newMigratedMarkdownRig returns a Goal that was migrated to SQLite and took two commits there.
func newMigratedMarkdownRig(t *testing.T) *markdownRig {
	t.Helper()
	r := newMarkdownRig(t)
	r.migrateToSQLite()

	store := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(store, "later", 2)
	require.NoError(t, store.Close())
	return r
}

func (r *markdownRig) in(t *testing.T) *markdownRig {
	r.rig.in(t)
	return r
}

// useGoal points the Flow at a Goal of the project's registry.
func (r *markdownRig) useGoal(id string) {
	r.Helper()
	place, err := authority.NewPlace(filepath.Join(r.dir, "runtime"), id)
	require.NoError(r.T, err)
	registration, err := fence.ReadRegistry(filepath.Join(r.dir, "project", ".loopx", "registry.json"), id)
	require.NoError(r.T, err)

	r.flow.Place = place
	r.flow.Folder = manifest.Open(place)
	r.flow.Registration = registration
	r.flow.Probes = func(arm authority.Kind) fence.Prober { return selectorProber{place, arm} }
}

func (r *markdownRig) statePath() string {
	return filepath.Join(r.dir, "project", ".codex", "goals", markdownGoal, "ACTIVE_GOAL_STATE.md")
}

// leasePath returns the path of a Todo's lease, or of a hidden file in the lease folder.
func (r *markdownRig) leasePath(name string) string {
	if !strings.HasPrefix(name, ".") {
		name += ".json"
	}
	return filepath.Join(r.dir, "runtime", "goals", markdownGoal, "task-leases", name)
}

func (r *markdownRig) readFile(path string) []byte {
	r.Helper()
	return []byte(r.readText(path))
}

// editFile replaces the only occurrence of a text. Like an editor, it ignores locks and fences.
func (r *markdownRig) editFile(path, from, to string) {
	r.Helper()
	text := r.readText(path)
	require.Equal(r.T, 1, strings.Count(text, from), "%q must occur once in %s", from, path)
	writeFile(r.T, path, []byte(strings.Replace(text, from, to, 1)))
}

// removeFiles removes those of the files that exist.
func (r *markdownRig) removeFiles(paths ...string) {
	r.Helper()
	for _, path := range paths {
		if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
			require.NoError(r.T, err)
		}
	}
}

func (r *markdownRig) openSQLite(access side.Access) side.History {
	r.Helper()
	return r.openStore(authority.KindSQLite, access)
}

func (r *markdownRig) migrateToSQLite() {
	r.Helper()
	r.run(freezeMarkdown())
	r.run(cutover.Request{Command: cutover.CommandImport})

	report := r.run(cutover.Request{Command: cutover.CommandCompare}).Report
	require.NotNil(r.T, report, "compare returned no report")
	assert.Empty(r.T, report.Check(parity.CheckConsumers).Notes, "compare has notes about consumers")

	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
}

// freezeAcceptingHolds freezes the Goal with every acceptable hold accepted, and returns each as "CODE RECORD".
func (r *markdownRig) freezeAcceptingHolds() (accepted []string) {
	r.Helper()
	request := freezeMarkdown()
	request.OperationID = "look"
	preview, err := r.tryDispatch(request)
	require.NotNil(r.T, preview.Plan, "the preview of freeze has no plan: %v", err)

	holds := slices.DeleteFunc(preview.Plan.Holds, func(h hold.Hold) bool { return !h.Acceptable })
	addAcceptances(&request, holds, "seen")
	r.run(request)

	for _, h := range holds {
		accepted = append(accepted, h.Code+" "+h.Record)
	}
	return accepted
}

// finishMigration takes a frozen Goal to SQLite, and returns its head there.
func (r *markdownRig) finishMigration() string {
	r.Helper()
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	return string(r.readHead(authority.KindSQLite).Projection)
}

// previewProject previews the project command, and returns the request that executes its plan.
func (r *markdownRig) previewProject() (cutover.Request, error) {
	preview, err := beside.Project(r.Context(), r.flow, cutover.Request{OperationID: "show"})
	return cutover.Request{OperationID: "show", Execute: true, PlanDigest: preview.PlanDigest}, err
}

// requireMarkdownAuthority checks that the Markdown files are unfenced and that no store was published.
func (r *markdownRig) requireMarkdownAuthority() {
	r.Helper()
	r.requireAuthority(authority.KindLegacy)
	r.requireNoFile(r.flow.Place.WriterFence())
	r.requireNoFile(r.flow.Place.Selector())
	r.requireNoFile(r.flow.Place.Database())
}
