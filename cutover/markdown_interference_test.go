package cutover_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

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

func (r *filesRig) typeTodo()  { r.edit(r.state(), blockedTodo, typedTodo+"\n"+blockedTodo) }
func (r *filesRig) typeProse() { r.edit(r.state(), "- Nothing yet.", typedProse) }

func (r *filesRig) stateFileHas(text string) {
	r.Helper()
	if !strings.Contains(r.text(r.state()), text) {
		r.Fatalf("the state file lacks %q", text)
	}
}

// filesAreTheAuthority fails unless the files are unfenced and no store was published.
func (r *filesRig) filesAreTheAuthority() {
	r.Helper()
	r.authority(authority.KindLegacy)
	for _, path := range []string{r.flow.Place.WriterFence(), r.flow.Place.Selector(), r.flow.Place.Database()} {
		r.lacksFile(path)
	}
}

// movedAndChanged is a Goal that was moved to SQLite and took commits there.
func movedAndChanged(t *testing.T) *filesRig {
	r := newFilesRig(t)
	r.forward()
	store := r.sqlite(side.AccessWrite)
	r.mutate(store, "later", 2)
	must(t, store.Close())
	return r
}

func TestCutoverIsUndoneWhenTheFilesChangeJustBeforePublication(t *testing.T) {
	r := newFilesRig(t)
	r.asSoonAs(r.inPhase(manifest.PhaseVerified), r.typeTodo)
	request := cutoverTo(authority.KindSQLite)
	request.WritersStopped = true
	r.refused(request, hold.KindUnproved, "source_moved_while_frozen")
	r.filesAreTheAuthority()
	r.stateFileHas(typedTodo)
}

func TestResumedFreezeIsUndoneWhenTheFilesChangedBehindTheWriterFence(t *testing.T) {
	r := newFilesRig(t)
	r.dies(freezeFiles())
	r.typeTodo()
	r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "source_moved_while_frozen")
	r.filesAreTheAuthority()
	r.stateFileHas(typedTodo)
}

func TestResumedFreezeIsUndoneWhenALeaseWasTakenBeforeTheWriterFence(t *testing.T) {
	r := newFilesRig(t)
	r.diesAsSoonAs(r.frozenNow, freezeFiles())
	r.lacksFile(r.flow.Place.WriterFence())
	lease := r.lease("todo_fce99541009e")
	r.edit(lease, `"status": "released"`, `"status": "active"`)
	r.edit(lease, "2026-12-01T15:47:19Z", "2099-12-01T15:47:19Z")
	taken := r.text(lease)
	if refusal := r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "lease_active"); len(refusal.Holds) != 1 {
		t.Errorf("holds %+v", refusal.Holds)
	}
	r.filesAreTheAuthority()
	r.stands(lease, taken)
}

func TestRollbackToTheFilesIsHeldByWorkThatItWouldOverwrite(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		hold  string
		write func(r *filesRig)
	}{
		"added Todo":   {"state_file_edited", (*filesRig).typeTodo},
		"changed Todo": {"state_file_edited", func(r *filesRig) { r.edit(r.state(), blockedTodo, "- [ ] [P3] Wait no more") }},
	} {
		t.Run(name, func(t *testing.T) {
			r := movedAndChanged(t)
			c.write(r)
			written := r.text(r.state())
			r.refusedUnchanged(backToFiles(), hold.KindRefused, c.hold)
			r.stands(r.state(), written)
		})
	}
}

func TestRollbackToTheFilesNeverReplacesAFolderNamedLikeALease(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := movedAndChanged(t)
	must(t, os.Mkdir(r.lease("todo_cb537be46f07"), 0o700))
	request := backToFiles(manifest.Accepted{Hold: "lease_files_written", Owner: "ops", Reason: "known"})
	r.refusedUnchanged(request, hold.KindUsage, "hold_not_acceptable")
}

func TestRollbackToTheFilesIsUndoneWhenATodoIsTypedAfterThePlan(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := movedAndChanged(t)
	commits := r.commitsOf(authority.KindSQLite)
	r.asSoonAs(r.frozenNow, r.typeTodo)
	r.refused(backToFiles(), hold.KindUnproved, "state_file_edited")
	r.stateFileHas(typedTodo)
	r.writableWith(authority.KindSQLite, commits)
}

func TestRollbackKeepsProseThatIsTypedAfterTheFilesWereRendered(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := movedAndChanged(t)
	r.atFirstOpen(func(ref side.Ref) bool {
		return ref.Kind == authority.KindLegacy && r.frozenNow()
	}, r.typeProse)
	r.do(backToFiles())
	r.filesAreTheAuthority()
	r.stateFileHas(typedProse)
	r.stateFileHas("Implement the parser, part 1")
}

func TestProseTypedAfterARollbackWasKilledIsSavedBeforeItIsReplaced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, command := range []string{cutover.CommandResume, cutover.CommandAbort} {
		t.Run(command, func(t *testing.T) {
			r := movedAndChanged(t)
			before := r.text(r.state())
			r.diesAsSoonAs(func() bool { return r.text(r.state()) != before }, backToFiles())
			r.typeProse()
			typed := r.text(r.state())
			r.do(cutover.Request{Command: command})
			found := r.manifest().Incidents
			if len(found) != 1 || found[0].Code != "state_file_edited" {
				t.Fatalf("incidents %+v", found)
			}
			_, where, _ := strings.Cut(found[0].Detail, " is in ")
			saved, err := legacy.DecodeKept(r.read(filepath.Join(r.flow.Place.Root(), filepath.FromSlash(where))))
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
	r := movedAndChanged(t)
	r.dies(backToFiles()) // only a resumed rollback saves the target's end before it writes the archive
	r.diesAsSoonAs(func() bool {
		m := r.manifest()
		return m.Phase == manifest.PhaseTargetFenced && pathname.Exists(r.flow.Folder.Retained(m.MigrationID, m.Rollback.RolledBackFrom.Cursor))
	}, cutover.Request{Command: cutover.CommandResume})
	store := r.sqlite(side.AccessWrite)
	must(t, store.(side.Fencer).LiftFence(t.Context(), r.manifest().Rollback.FenceID))
	r.mutate(store, "unfenced", 1)
	must(t, store.Close())
	commits := r.commitsOf(authority.KindSQLite)
	r.refused(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "read_back_differs")
	r.writableWith(authority.KindSQLite, commits)
}

// projectRequest is the command line that a preview of project prints.
func (r *filesRig) projectRequest() (cutover.Request, error) {
	preview, err := beside.Project(r.Context(), r.flow, cutover.Request{OperationID: "show"})
	return cutover.Request{OperationID: "show", Execute: true, PlanDigest: preview.PlanDigest}, err
}

func TestProjectOverwritesNoProseThatIsTypedWhileItWaitsForTheLock(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := movedAndChanged(t)
	execute, err := r.projectRequest()
	must(t, err)
	r.atFirstOpen(func(ref side.Ref) bool { return ref.Kind == authority.KindSQLite }, r.typeProse)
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
		r := movedAndChanged(t)
		execute, err := r.projectRequest()
		must(t, err)
		typed := ""
		addTodo := func() {
			r.edit(r.state(), "## Agent Todo\n", "## Agent Todo\n\n- [ ] Added by hand\n")
			typed = r.text(r.state())
		}
		if beforeTheLock {
			r.atFirstOpen(func(ref side.Ref) bool { return ref.Kind == authority.KindSQLite }, addTodo)
		} else {
			addTodo()
		}
		if _, err := beside.Project(t.Context(), r.flow, execute); hold.AsRefusal(err).Reason != "plan_changed" {
			t.Fatalf("got %v, want plan_changed", err)
		}
		r.stands(r.state(), typed)
	}
}

// The commits take no lock of this host, as those of other hosts do not.
func TestProjectGoesOnWhileAgentsCommit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := movedAndChanged(t)
	execute, err := r.projectRequest()
	must(t, err)
	store, commits := r.sqlite(side.AccessWrite), 0
	defer store.Close()
	r.flow.Stores = beforeOpen{r.flow.Stores, func(side.Ref) {
		commits++
		r.mutate(store, "meanwhile-"+strconv.Itoa(commits), 1)
	}}
	done, err := beside.Project(t.Context(), r.flow, execute)
	if err != nil || done.Status != "done" || commits < 2 {
		t.Fatalf("after %d commits: %s, %v", commits, done.Status, err)
	}
	head, err := store.Load(t.Context())
	must(t, err)
	r.stateFileHas("provider_revision=" + string(head.Revision) + " ")
}

func TestProjectLeavesAStateFileAloneThatItMustNotWrite(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for reason, spoil := range map[string]func(r *filesRig){
		legacy.CodeStateUnreadable: func(r *filesRig) { r.edit(r.state(), "- Nothing yet.", "- Not UTF-8: \xff") },
		hold.StateOutside:          func(r *filesRig) { r.flow.Registration.Project = filepath.Join(r.dir, "runtime") },
	} {
		t.Run(reason, func(t *testing.T) {
			r := movedAndChanged(t)
			execute, err := r.projectRequest()
			must(t, err)
			spoil(r)
			before := r.text(r.state())
			if _, err := beside.Project(t.Context(), r.flow, execute); hold.AsRefusal(err).Reason != reason {
				t.Errorf("got %v, want %s", err, reason)
			}
			r.stands(r.state(), before)
		})
	}
}
