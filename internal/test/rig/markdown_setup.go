package rig

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Parts of the Goal of NewMarkdown.
const (
	LeasedTodoID  = "todo_fce99541009e"
	blockedTodo   = "- [ ] [P3] Wait for the staging host"
	OriginalProse = "- Nothing yet."
)

// What an editor adds to the state file.
const (
	TypedTodo   = "- [ ] Typed by hand"
	TypedProse  = "- Prose typed by hand."
	FurtherTodo = "- [ ] Further\n  <!-- loopx:todo todo_id=todo_further status=open task_class=advancement_task -->\n"
)

// AgentRegionEnd closes the agents' Todos in a state file that was rendered from a store.
const AgentRegionEnd = "<!-- loopx:todo-region-v0 role=agent end -->\n"

// CutoverMarkdown requests a cutover to SQLite, and confirms that the writers are stopped.
func CutoverMarkdown() request.Request {
	request := RequestToSQLite(request.CommandCutover)
	request.WritersStopped = true
	return request
}

// RollbackOfImportOnly is for a store without later commits, where no receipt can be lost.
func RollbackOfImportOnly(goalID string) request.Request {
	request := RollbackRequest()
	request.Accept = []manifest.Accepted{KnownHold("legacy_read_only_in_loopx_2_1", goalID)}
	return request
}

// KnownHold accepts a hold for one record.
func KnownHold(code, record string) manifest.Accepted {
	return acceptedByOps(code, record, "known")
}

// NewPromotedMarkdown is a Goal that has just moved to SQLite. One cutover costs less than four commands.
func NewPromotedMarkdown(t *testing.T) *MarkdownRig {
	t.Helper()
	r := NewMarkdown(t)
	r.Run(CutoverMarkdown())
	r.RequireAuthority(authority.KindSQLite)
	return r
}

// RunEach runs commands that need no arguments.
func (r *MarkdownRig) RunEach(commands ...string) {
	r.Helper()
	for _, command := range commands {
		r.Run(request.Request{Command: command})
	}
}

// ChangeTodos commits n changes to a store and returns its new head.
func (r *MarkdownRig) ChangeTodos(kind authority.Kind, name string, n int) authority.Head {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessWrite)
	r.CommitTodoChanges(store, name, n)
	head, err := store.Load(r.Context())
	require.NoError(r.T, err)
	require.NoError(r.T, store.Close())
	return head
}

// CommitHeadChange commits one change of the head to a store.
func (r *MarkdownRig) CommitHeadChange(store authority.History, operation string, change func(DecodedHead)) {
	r.Helper()
	current, err := store.Load(r.Context())
	require.NoError(r.T, err)
	var head DecodedHead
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

// ListOperations returns the operation ids of a store in cursor order.
func (r *MarkdownRig) ListOperations(kind authority.Kind) []string {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessReadOnly)
	view, err := store.View(r.Context())
	require.NoError(r.T, err)
	operations, err := view.Operations(r.Context())
	require.NoError(r.T, err)
	require.NoError(r.T, view.Close())
	require.NoError(r.T, store.Close())
	return operations
}

// ReadStateFile returns the state file's text.
func (r *MarkdownRig) ReadStateFile() string {
	r.Helper()
	return r.ReadText(r.StatePath())
}

// ReadSavedFiles decodes a copy of the Markdown files, given its path within the runtime root.
func (r *MarkdownRig) ReadSavedFiles(where string) markdown.Kept {
	r.Helper()
	saved, err := markdown.DecodeKept(r.ReadFile(filepath.Join(r.Flow.Place.Root(), filepath.FromSlash(where))))
	require.NoError(r.T, err, "the saved copy is unreadable")
	return saved
}

// TypeTodo adds [TypedTodo] to the state file.
func (r *MarkdownRig) TypeTodo() {
	r.EditFile(r.StatePath(), blockedTodo, TypedTodo+"\n"+blockedTodo)
}

// RewordTodo changes a Todo's text in the state file.
func (r *MarkdownRig) RewordTodo() {
	r.EditFile(r.StatePath(), blockedTodo, "- [ ] [P3] Wait no more")
}

// TypeProse replaces [OriginalProse] with [TypedProse] in the state file.
func (r *MarkdownRig) TypeProse() {
	r.EditFile(r.StatePath(), OriginalProse, TypedProse)
}

// TakeLease makes the Goal's lease active until 2099.
func (r *MarkdownRig) TakeLease() {
	r.EditFile(r.LeasePath(LeasedTodoID), `"status": "released"`, `"status": "active"`)
	r.EditFile(r.LeasePath(LeasedTodoID), "2026-12-01T15:47:19Z", "2099-12-01T15:47:19Z")
}

// FailTwoCutovers runs two cutovers that fail behind the fence. After each, it doubles a word of a
// Todo, so that the next attempt cannot use what this one copied.
func (r *MarkdownRig) FailTwoCutovers(request request.Request) {
	r.Helper()
	working := r.Flow.Probes
	r.Flow.Probes = newBrokenProber
	for range 2 {
		_, err := r.TryRun(request)
		require.Error(r.T, err, "a cutover succeeded without its test write")
		r.RequireAuthority(authority.KindLegacy)
		r.EditFile(r.StatePath(), "[P3] Wait for the", "[P3] Wait for the the")
	}
	r.Flow.Probes = working
}

// RunProject previews and executes the project command, and returns both results.
func (r *MarkdownRig) RunProject() (preview, result cutover.Result) {
	r.Helper()
	request := request.Request{OperationID: "show"}
	preview, err := r.Flow.Project(r.Context(), request)
	require.NoError(r.T, err, "the preview of project failed")
	request.Execute = true
	request.PlanDigest = preview.PlanDigest
	result, err = r.Flow.Project(r.Context(), request)
	require.NoError(r.T, err, "project failed")
	return preview, result
}

// UntidyTodoID is the Todo to which tests give values that Markdown cannot hold.
const UntidyTodoID = "todo_cb537be46f07"

// CommitToSQLite commits a change of the head to the migrated Goal.
func (r *MarkdownRig) CommitToSQLite(operation string, change func(DecodedHead)) {
	r.Helper()
	store := r.OpenSQLite(driver.AccessWrite)
	defer store.Close()
	r.CommitHeadChange(store, operation, func(h DecodedHead) {
		change(h)
		h.ApplyChange("x", 0) // also updates the digest of the Todos
	})
}

// RequireNothingToProject checks that project finds the state file current.
func (r *MarkdownRig) RequireNothingToProject() {
	r.Helper()
	preview, err := r.Flow.Project(r.Context(), request.Request{OperationID: "show"})
	require.NoError(r.T, err)
	require.Equal(r.T, "nothing_to_do", preview.Status, "the state file is not taken as current")
}
