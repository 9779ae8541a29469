package cutover_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/side"
)

const markdownGoal = "demo-small"

// markdownRig is a Goal that LoopX 0.5.1 made in Markdown and lease files, brought to a
// state that can be promoted: hard_lease, its lease released, the traces of 0.5.1 gone.
type markdownRig struct {
	*rig
	dir string
}

func newMarkdownRig(t *testing.T) *markdownRig {
	t.Helper()
	dir := fixture.Copy(t, filepath.Join("legacy", "small"))
	r := &markdownRig{rig: &rig{T: t}, dir: dir}
	r.editFile(r.statePath(), "adapter_id: demo-small\n", "adapter_id: demo-small\nhandoff_mode: hard_lease\n")
	r.editFile(r.leasePath("todo_fce99541009e"), `"status": "active"`, `"status": "released",`+"\n"+`  "released_at": "2026-11-30T16:00:00Z"`)
	r.removeFiles(r.statePath()+".lock", r.leasePath(".task-leases.lock"))
	r.rig.useRoot(filepath.Join(dir, "runtime"))
	r.useGoal(markdownGoal)
	return r
}

// newMigratedMarkdownRig is a Goal that was moved to SQLite and took commits there.
func newMigratedMarkdownRig(t *testing.T) *markdownRig {
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	store := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(store, "later", 2)
	require.NoError(t, store.Close())
	return r
}

// useGoal makes the flow one over a Goal of the registry in the folder.
func (r *markdownRig) useGoal(id string) {
	r.Helper()
	place, err := authority.NewPlace(filepath.Join(r.dir, "runtime"), id)
	if err != nil {
		r.Fatal(err)
	}
	registration, err := fence.ReadRegistry(filepath.Join(r.dir, "project", ".loopx", "registry.json"), id)
	if err != nil {
		r.Fatal(err)
	}
	r.flow.Place, r.flow.Folder, r.flow.Registration = place, manifest.Open(place), registration
	r.flow.Probes = func(arm authority.Kind) fence.Prober { return selectorProber{place, arm} }
}

func (r *markdownRig) statePath() string {
	return filepath.Join(r.dir, "project", ".codex", "goals", markdownGoal, "ACTIVE_GOAL_STATE.md")
}

func (r *markdownRig) leasePath(id string) string {
	name := id + ".json"
	if strings.HasPrefix(id, ".") {
		name = id
	}
	return filepath.Join(r.dir, "runtime", "goals", markdownGoal, "task-leases", name)
}

func (r *markdownRig) readFile(path string) []byte {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	return text
}

// editFile changes a file as an editor does, which asks no lock and no fence.
func (r *markdownRig) editFile(path, from, to string) {
	r.Helper()
	text := r.readFile(path)
	if bytes.Count(text, []byte(from)) != 1 {
		r.Fatalf("%s has not one %q", filepath.Base(path), from)
	}
	if err := os.WriteFile(path, bytes.Replace(text, []byte(from), []byte(to), 1), 0o600); err != nil {
		r.Fatal(err)
	}
}

func (r *markdownRig) removeFiles(paths ...string) {
	r.Helper()
	for _, path := range paths {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			r.Fatal(err)
		}
	}
}

// openSQLite opens the promoted database.
func (r *markdownRig) openSQLite(access side.Access) side.History {
	r.Helper()
	s, err := r.flow.Stores.Open(context.Background(), side.Ref{Kind: authority.KindSQLite, Goal: r.flow.Place.GoalID(), Path: r.flow.Place.Database(), Access: access})
	if err != nil {
		r.Fatal(err)
	}
	return s
}

func (r *markdownRig) migrateToSQLite() {
	r.Helper()
	r.run(freezeMarkdown())
	r.run(cutover.Request{Command: cutover.CommandImport})
	compared := r.run(cutover.Request{Command: cutover.CommandCompare})
	if compared.Report == nil || len(compared.Report.Check(parity.CheckConsumers).Notes) != 0 {
		r.Errorf("compare: %+v", compared.Report)
	}
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
}

// freezeAcceptingHolds freezes with every hold accepted that may be, and says which there were.
func (r *markdownRig) freezeAcceptingHolds() (codes []string) {
	r.Helper()
	request := freezeMarkdown()
	request.OperationID = "look"
	preview, err := r.flow.Run(context.Background(), request)
	if preview.Plan == nil {
		r.Fatal(err)
	}
	for _, h := range preview.Plan.Holds {
		if h.Acceptable {
			codes = append(codes, h.Code+" "+h.Record)
			request.Accept = append(request.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: "ops", Reason: "seen"})
		}
	}
	request.OperationID = ""
	r.run(request)
	return codes
}

func (r *markdownRig) finishMigration() string {
	r.Helper()
	for _, command := range []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
		r.run(cutover.Request{Command: command})
	}
	head, err := r.openSQLite(side.AccessUntouched).Load(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	return string(head.Projection)
}

// previewProject is the command line that a preview of project prints.
func (r *markdownRig) previewProject() (cutover.Request, error) {
	preview, err := beside.Project(r.Context(), r.flow, cutover.Request{OperationID: "show"})
	return cutover.Request{OperationID: "show", Execute: true, PlanDigest: preview.PlanDigest}, err
}

// requireMarkdownAuthority fails unless the files are unfenced and no store was published.
func (r *markdownRig) requireMarkdownAuthority() {
	r.Helper()
	r.requireAuthority(authority.KindLegacy)
	for _, path := range []string{r.flow.Place.WriterFence(), r.flow.Place.Selector(), r.flow.Place.Database()} {
		r.requireNoFile(path)
	}
}

func (r *markdownRig) in(t *testing.T) *markdownRig {
	r.rig.in(t)
	return r
}
