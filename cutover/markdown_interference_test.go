package cutover_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests write the Markdown files as an editor or LoopX 0.5 does, without a lock and despite a fence.

const (
	blockedTodo = "- [ ] [P3] Wait for the staging host"
	typedTodo   = "- [ ] Typed by hand"
	typedProse  = "- Prose typed by hand."
)

func (r *markdownRig) typeTodo()  { r.editFile(r.statePath(), blockedTodo, typedTodo+"\n"+blockedTodo) }
func (r *markdownRig) typeProse() { r.editFile(r.statePath(), "- Nothing yet.", typedProse) }

func (r *markdownRig) stateFileHas(text string) {
	r.Helper()
	if !strings.Contains(r.readText(r.statePath()), text) {
		r.Fatalf("the state file lacks %q", text)
	}
}

func TestCutoverIsUndoneWhenTheFilesChangeJustBeforePublication(t *testing.T) {
	r := newMarkdownRig(t)
	r.asSoonAs(r.isInPhase(manifest.PhaseVerified), r.typeTodo)
	request := cutoverTo(authority.KindSQLite)
	request.WritersStopped = true
	r.requireRefusal(request, hold.KindUnproved, "source_moved_while_frozen")
	r.requireMarkdownAuthority()
	r.stateFileHas(typedTodo)
}

func TestResumedFreezeIsUndoneWhenTheFilesChangedBehindTheWriterFence(t *testing.T) {
	r := newMarkdownRig(t)
	r.killBehindFence(freezeMarkdown())
	r.typeTodo()
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "source_moved_while_frozen")
	r.requireMarkdownAuthority()
	r.stateFileHas(typedTodo)
}

func TestResumedFreezeIsUndoneWhenALeaseWasTakenBeforeTheWriterFence(t *testing.T) {
	r := newMarkdownRig(t)
	r.killAsSoonAs(r.isFrozen, freezeMarkdown())
	r.requireNoFile(r.flow.Place.WriterFence())
	lease := r.leasePath("todo_fce99541009e")
	r.editFile(lease, `"status": "released"`, `"status": "active"`)
	r.editFile(lease, "2026-12-01T15:47:19Z", "2099-12-01T15:47:19Z")
	taken := r.readText(lease)
	if refusal := r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "lease_active"); len(refusal.Holds) != 1 {
		t.Errorf("holds %+v", refusal.Holds)
	}
	r.requireMarkdownAuthority()
	r.requireFileText(lease, taken)
}

func TestRollbackToTheFilesIsHeldByWorkThatItWouldOverwrite(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		hold  string
		write func(r *markdownRig)
	}{
		"added Todo":   {"state_file_edited", (*markdownRig).typeTodo},
		"changed Todo": {"state_file_edited", func(r *markdownRig) { r.editFile(r.statePath(), blockedTodo, "- [ ] [P3] Wait no more") }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMigratedMarkdownRig(t)
			c.write(r)
			written := r.readText(r.statePath())
			r.requireRefusalWithoutChange(rollbackToMarkdown(), hold.KindRefused, c.hold)
			r.requireFileText(r.statePath(), written)
		})
	}
}

func TestRollbackToTheFilesNeverReplacesAFolderNamedLikeALease(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	require.NoError(t, os.Mkdir(r.leasePath("todo_cb537be46f07"), 0o700))
	request := rollbackToMarkdown(manifest.Accepted{Hold: "lease_files_written", Owner: "ops", Reason: "known"})
	r.requireRefusalWithoutChange(request, hold.KindUsage, "hold_not_acceptable")
}

func TestRollbackToTheFilesIsUndoneWhenATodoIsTypedAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	commits := r.listCommits(authority.KindSQLite)
	r.asSoonAs(r.isFrozen, r.typeTodo)
	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "state_file_edited")
	r.stateFileHas(typedTodo)
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestRollbackKeepsProseThatIsTypedAfterTheFilesWereRendered(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.beforeFirstOpen(func(ref side.Ref) bool {
		return ref.Kind == authority.KindLegacy && r.isFrozen()
	}, r.typeProse)
	r.run(rollbackToMarkdown())
	r.requireMarkdownAuthority()
	r.stateFileHas(typedProse)
	r.stateFileHas("Implement the parser, part 1")
}

func TestProseTypedAfterARollbackWasKilledIsSavedBeforeItIsReplaced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{cutover.CommandResume, cutover.CommandAbort} {
		t.Run(command, func(t *testing.T) {
			r := newMigratedMarkdownRig(t)
			before := r.readText(r.statePath())
			r.killAsSoonAs(func() bool { return r.readText(r.statePath()) != before }, rollbackToMarkdown())
			r.typeProse()
			typed := r.readText(r.statePath())
			r.run(cutover.Request{Command: command})
			found := r.readManifest().Incidents
			if len(found) != 1 || found[0].Code != "state_file_edited" {
				t.Fatalf("incidents %+v", found)
			}
			_, where, _ := strings.Cut(found[0].Detail, " is in ")
			saved, err := legacy.DecodeKept(r.readFile(filepath.Join(r.flow.Place.Root(), filepath.FromSlash(where))))
			if err != nil || string(saved.Files.State) != typed {
				t.Errorf("%v; the saved state file is\n%s", err, saved.Files.State)
			}
		})
	}
}

// The archive is from before the kill, and the commit leaves the state as it was: only the cursor shows it.
func TestResumedRollbackIsUndoneWhenTheTargetTookACommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	r.killBehindFence(rollbackToMarkdown()) // only a resumed rollback saves the target's end before it writes the archive
	r.killAsSoonAs(func() bool {
		m := r.readManifest()
		return m.Phase == manifest.PhaseTargetFenced && pathname.Exists(r.flow.Folder.Retained(m.MigrationID, m.Rollback.RolledBackFrom.Cursor))
	}, cutover.Request{Command: cutover.CommandResume})
	store := r.openSQLite(side.AccessWrite)
	require.NoError(t, store.(side.Fencer).LiftFence(t.Context(), r.readManifest().Rollback.FenceID))
	r.commitTodoChanges(store, "unfenced", 1)
	require.NoError(t, store.Close())
	commits := r.listCommits(authority.KindSQLite)
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "read_back_differs")
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestProjectOverwritesNoProseThatIsTypedWhileItWaitsForTheLock(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	execute, err := r.previewProject()
	require.NoError(t, err)
	r.beforeFirstOpen(func(ref side.Ref) bool { return ref.Kind == authority.KindSQLite }, r.typeProse)
	done, err := beside.Project(t.Context(), r.flow, execute)
	if err != nil || done.Facts["display"] != "current" {
		t.Fatalf("%v, facts %v", err, done.Facts)
	}
	r.stateFileHas(typedProse)
}

func TestProjectDropsNoTodoThatWasAddedAfterThePreview(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, beforeTheLock := range []bool{false, true} {
		r := newMigratedMarkdownRig(t)
		execute, err := r.previewProject()
		require.NoError(t, err)
		typed := ""
		addTodo := func() {
			r.editFile(r.statePath(), "## Agent Todo\n", "## Agent Todo\n\n- [ ] Added by hand\n")
			typed = r.readText(r.statePath())
		}
		if beforeTheLock {
			r.beforeFirstOpen(func(ref side.Ref) bool { return ref.Kind == authority.KindSQLite }, addTodo)
		} else {
			addTodo()
		}
		if _, err := beside.Project(t.Context(), r.flow, execute); hold.AsRefusal(err).Reason != "plan_changed" {
			t.Fatalf("got %v, want plan_changed", err)
		}
		r.requireFileText(r.statePath(), typed)
	}
}

// The commits take no lock of this host, as those of other hosts do not.
func TestProjectGoesOnWhileAgentsCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMigratedMarkdownRig(t)
	execute, err := r.previewProject()
	require.NoError(t, err)
	store, commits := r.openSQLite(side.AccessWrite), 0
	defer store.Close()
	r.flow.Stores = openHookStores{r.flow.Stores, func(side.Ref) {
		commits++
		r.commitTodoChanges(store, "meanwhile-"+strconv.Itoa(commits), 1)
	}}
	done, err := beside.Project(t.Context(), r.flow, execute)
	if err != nil || done.Status != "done" || commits < 2 {
		t.Fatalf("after %d commits: %s, %v", commits, done.Status, err)
	}
	head, err := store.Load(t.Context())
	require.NoError(t, err)
	r.stateFileHas("provider_revision=" + string(head.Revision) + " ")
}

func TestProjectLeavesAStateFileAloneThatItMustNotWrite(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for reason, spoil := range map[string]func(r *markdownRig){
		legacy.CodeStateUnreadable: func(r *markdownRig) { r.editFile(r.statePath(), "- Nothing yet.", "- Not UTF-8: \xff") },
		hold.StateOutside:          func(r *markdownRig) { r.flow.Registration.Project = filepath.Join(r.dir, "runtime") },
	} {
		t.Run(reason, func(t *testing.T) {
			r := newMigratedMarkdownRig(t)
			execute, err := r.previewProject()
			require.NoError(t, err)
			spoil(r)
			before := r.readText(r.statePath())
			if _, err := beside.Project(t.Context(), r.flow, execute); hold.AsRefusal(err).Reason != reason {
				t.Errorf("got %v, want %s", err, reason)
			}
			r.requireFileText(r.statePath(), before)
		})
	}
}
