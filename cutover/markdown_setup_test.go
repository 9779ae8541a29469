package cutover_test

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Parts of the Goal of newMarkdownRig.
const (
	leasedTodoID  = "todo_fce99541009e"
	blockedTodo   = "- [ ] [P3] Wait for the staging host"
	originalProse = "- Nothing yet."
)

// What an editor adds to the state file.
const (
	typedTodo   = "- [ ] Typed by hand"
	typedProse  = "- Prose typed by hand."
	furtherTodo = "- [ ] Further\n  <!-- loopx:todo todo_id=todo_further status=open task_class=advancement_task -->\n"
)

// agentRegionEnd closes the agents' Todos in a state file that was rendered from a store.
const agentRegionEnd = "<!-- loopx:todo-region-v0 role=agent end -->\n"

func cutoverMarkdown() cutover.Request {
	request := requestToSQLite(cutover.CommandCutover)
	request.WritersStopped = true
	return request
}

// rollbackOfImportOnly is for a store without later commits, where no receipt can be lost.
func rollbackOfImportOnly(goalID string) cutover.Request {
	request := rollbackRequest()
	request.Accept = []manifest.Accepted{knownHold("legacy_read_only_in_loopx_2_1", goalID)}
	return request
}

func knownHold(code, record string) manifest.Accepted {
	return acceptedByOps(code, record, "known")
}

// newPromotedMarkdownRig is a Goal that has just moved to SQLite. One cutover costs less than four commands.
func newPromotedMarkdownRig(t *testing.T) *markdownRig {
	t.Helper()
	r := newMarkdownRig(t)
	r.run(cutoverMarkdown())
	r.requireAuthority(authority.KindSQLite)
	return r
}

// runEach runs commands that need no arguments.
func (r *markdownRig) runEach(commands ...string) {
	r.Helper()
	for _, command := range commands {
		r.run(cutover.Request{Command: command})
	}
}

// changeTodos commits n changes to a store and returns its new head.
func (r *markdownRig) changeTodos(kind authority.Kind, name string, n int) authority.Head {
	r.Helper()
	store := r.openStore(kind, side.AccessWrite)
	r.commitTodoChanges(store, name, n)
	head, err := store.Load(r.Context())
	require.NoError(r.T, err)
	require.NoError(r.T, store.Close())
	return head
}

// commitHeadChange commits one change of the head to a store.
func (r *markdownRig) commitHeadChange(store side.History, operation string, change func(decodedHead)) {
	r.Helper()
	current, err := store.Load(r.Context())
	require.NoError(r.T, err)
	var head decodedHead
	require.NoError(r.T, json.Unmarshal(current.Projection, &head))
	change(head)
	_, err = store.Commit(r.Context(), authority.CommitRequest{
		Expected:    current.Revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Projection:  fixture.Canonical(map[string]any(head)),
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, err)
}

// listOperations returns the operation ids of a store in cursor order.
func (r *markdownRig) listOperations(kind authority.Kind) []string {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	view, err := store.View(r.Context())
	require.NoError(r.T, err)
	operations, err := view.Operations(r.Context())
	require.NoError(r.T, err)
	require.NoError(r.T, view.Close())
	require.NoError(r.T, store.Close())
	return operations
}

func (r *markdownRig) readStateFile() string {
	r.Helper()
	return r.readText(r.statePath())
}

// readSavedFiles decodes a copy of the Markdown files, given its path within the runtime root.
func (r *markdownRig) readSavedFiles(where string) legacy.Kept {
	r.Helper()
	saved, err := legacy.DecodeKept(r.readFile(filepath.Join(r.flow.Place.Root(), filepath.FromSlash(where))))
	require.NoError(r.T, err, "the saved copy is unreadable")
	return saved
}

func (r *markdownRig) typeTodo() {
	r.editFile(r.statePath(), blockedTodo, typedTodo+"\n"+blockedTodo)
}

func (r *markdownRig) rewordTodo() {
	r.editFile(r.statePath(), blockedTodo, "- [ ] [P3] Wait no more")
}

func (r *markdownRig) typeProse() {
	r.editFile(r.statePath(), originalProse, typedProse)
}

// takeLease makes the Goal's lease active until 2099.
func (r *markdownRig) takeLease() {
	r.editFile(r.leasePath(leasedTodoID), `"status": "released"`, `"status": "active"`)
	r.editFile(r.leasePath(leasedTodoID), "2026-12-01T15:47:19Z", "2099-12-01T15:47:19Z")
}

// failTwoCutovers runs two cutovers that fail behind the fence. After each, it doubles a word of a
// Todo, so that the next attempt cannot use what this one copied.
func (r *markdownRig) failTwoCutovers(request cutover.Request) {
	r.Helper()
	working := r.flow.Probes
	r.flow.Probes = newBrokenProber
	for range 2 {
		_, err := r.tryRun(request)
		require.Error(r.T, err, "a cutover succeeded without its test write")
		r.requireAuthority(authority.KindLegacy)
		r.editFile(r.statePath(), "[P3] Wait for the", "[P3] Wait for the the")
	}
	r.flow.Probes = working
}

// runProject previews and executes the project command, and returns both results.
func (r *markdownRig) runProject() (preview, result cutover.Result) {
	r.Helper()
	request := cutover.Request{OperationID: "show"}
	preview, err := beside.Project(r.Context(), r.flow, request)
	require.NoError(r.T, err, "the preview of project failed")
	request.Execute = true
	request.PlanDigest = preview.PlanDigest
	result, err = beside.Project(r.Context(), r.flow, request)
	require.NoError(r.T, err, "project failed")
	return preview, result
}
