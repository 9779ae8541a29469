package rig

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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// MarkdownGoal is the id of a [MarkdownRig]'s Goal.
const MarkdownGoal = "demo-small"

// MarkdownRig is a Goal that LoopX 0.5.1 wrote as Markdown and lease files.
type MarkdownRig struct {
	*Rig
	Dir string // holds the runtime root and the project
}

// NewMarkdown returns a Goal that is ready to migrate: its mode is hard_lease, its lease is released,
// and the lock files of LoopX 0.5.1 are gone.
func NewMarkdown(t *testing.T) *MarkdownRig {
	t.Helper()
	r := &MarkdownRig{Rig: &Rig{T: t}, Dir: fixture.Copy(t, filepath.Join("legacy", "small"))}

	const released = `"status": "released",` + "\n" + `  "released_at": "2026-11-30T16:00:00Z"`
	r.EditFile(r.StatePath(), "adapter_id: demo-small\n", "adapter_id: demo-small\nhandoff_mode: hard_lease\n")
	r.EditFile(r.LeasePath("todo_fce99541009e"), `"status": "active"`, released)
	r.RemoveFiles(r.StatePath()+".lock", r.LeasePath(".task-leases.lock"))

	r.UseRoot(filepath.Join(r.Dir, "runtime"))
	r.UseGoal(MarkdownGoal)
	return r
}

// NewMigratedMarkdown returns a Goal that was migrated to SQLite and took two commits there.
func NewMigratedMarkdown(t *testing.T) *MarkdownRig {
	t.Helper()
	r := NewMarkdown(t)
	r.MigrateToSQLite()

	store := r.OpenSQLite(driver.AccessWrite)
	r.CommitTodoChanges(store, "later", 2)
	require.NoError(t, store.Close())
	return r
}

// In is [Rig.In] for a MarkdownRig.
func (r *MarkdownRig) In(t *testing.T) *MarkdownRig {
	r.Rig.In(t)
	return r
}

// UseGoal points the Flow at a Goal of the project's registry.
func (r *MarkdownRig) UseGoal(id string) {
	r.Helper()
	place, err := authority.NewPlace(filepath.Join(r.Dir, "runtime"), id)
	require.NoError(r.T, err)
	registration, err := fence.ReadRegistry(filepath.Join(r.Dir, "project", ".loopx", "registry.json"), id)
	require.NoError(r.T, err)

	r.Flow.Place = place
	r.Flow.Folder = manifest.Open(place)
	r.Flow.Registration = registration
	r.Flow.Probes = func(arm authority.Kind) fence.Prober { return selectorProber{place, arm} }
}

// StatePath returns the state file's path.
func (r *MarkdownRig) StatePath() string {
	return filepath.Join(r.Dir, "project", ".codex", "goals", MarkdownGoal, "ACTIVE_GOAL_STATE.md")
}

// LeasePath returns the path of a Todo's lease, or of a hidden file in the lease folder.
func (r *MarkdownRig) LeasePath(name string) string {
	if !strings.HasPrefix(name, ".") {
		name += ".json"
	}
	return filepath.Join(r.Dir, "runtime", "goals", MarkdownGoal, "task-leases", name)
}

// ReadFile returns a file's content.
func (r *MarkdownRig) ReadFile(path string) []byte {
	r.Helper()
	return []byte(r.ReadText(path))
}

// EditFile replaces the only occurrence of a text. Like an editor, it ignores locks and fences.
func (r *MarkdownRig) EditFile(path, from, to string) {
	r.Helper()
	text := r.ReadText(path)
	require.Equal(r.T, 1, strings.Count(text, from), "%q must occur once in %s", from, path)
	WriteFile(r.T, path, []byte(strings.Replace(text, from, to, 1)))
}

// RemoveFiles removes those of the files that exist.
func (r *MarkdownRig) RemoveFiles(paths ...string) {
	r.Helper()
	for _, path := range paths {
		if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
			require.NoError(r.T, err)
		}
	}
}

// OpenSQLite opens the database at its default location.
func (r *MarkdownRig) OpenSQLite(access driver.Access) authority.History {
	r.Helper()
	return r.OpenStore(authority.KindSQLite, access)
}

// MigrateToSQLite migrates the Goal with the stepwise commands.
func (r *MarkdownRig) MigrateToSQLite() {
	r.Helper()
	r.Run(FreezeMarkdown())
	r.Run(request.Request{Command: request.CommandImport})

	report := r.Run(request.Request{Command: request.CommandCompare}).Report
	require.NotNil(r.T, report, "compare returned no report")
	assert.Empty(r.T, report.Check(parity.CheckConsumers).Notes, "compare has notes about consumers")

	r.Run(request.Request{Command: request.CommandPromote})
	r.RequireAuthority(authority.KindSQLite)
}

// FreezeAcceptingHolds freezes the Goal with every acceptable hold accepted, and returns each as "CODE RECORD".
func (r *MarkdownRig) FreezeAcceptingHolds() (accepted []string) {
	r.Helper()
	request := FreezeMarkdown()
	request.OperationID = "look"
	preview, err := r.TryDispatch(request)
	require.NotNil(r.T, preview.Plan, "the preview of freeze has no plan: %v", err)

	holds := slices.DeleteFunc(preview.Plan.Holds, func(h hold.Hold) bool { return !h.Acceptable })
	AddAcceptances(&request, holds, "seen")
	r.Run(request)

	for _, h := range holds {
		accepted = append(accepted, h.Code+" "+h.Record)
	}
	return accepted
}

// FinishMigration takes a frozen Goal to SQLite, and returns its head there.
func (r *MarkdownRig) FinishMigration() string {
	r.Helper()
	r.Run(request.Request{Command: request.CommandImport})
	r.Run(request.Request{Command: request.CommandCompare})
	r.Run(request.Request{Command: request.CommandPromote})
	return string(r.ReadHead(authority.KindSQLite).Projection)
}

// PreviewProject previews the project command, and returns the request that executes its plan.
func (r *MarkdownRig) PreviewProject() (request.Request, error) {
	preview, err := r.Flow.Project(r.Context(), request.Request{OperationID: "show"})
	return request.Request{OperationID: "show", Execute: true, PlanDigest: preview.PlanDigest}, err
}

// RequireMarkdownAuthority checks that the Markdown files are unfenced and that no store was published.
func (r *MarkdownRig) RequireMarkdownAuthority() {
	r.Helper()
	r.RequireAuthority(authority.KindLegacy)
	r.RequireNoFile(r.Flow.Place.WriterFence())
	r.RequireNoFile(r.Flow.Place.Selector())
	r.RequireNoFile(r.Flow.Place.Database())
}
