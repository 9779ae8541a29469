//go:build faultinject

package cutover_test

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests cover the read-backs: a change is reported as done, and is not there afterwards.

// loseNextChange makes the next replacement or removal of a file succeed without an effect on it.
func (r *rig) loseNextChange(path string) {
	lost := false
	faultio.Interpose(func(e faultio.Effect) error {
		from, replaces := strings.CutSuffix(e.Label, " -> "+path)
		switch {
		case lost:
		case e.Kind == "rename" && replaces:
			lost = true
			return os.Remove(from)
		case e.Kind == "remove" && e.Label == path:
			lost = true
			return nil
		}
		return e.Do()
	})
	r.Cleanup(func() {
		if faultio.Interpose(nil); !lost {
			r.Errorf("%s was never changed", path)
		}
	})
}

func (r *rig) failsWith(request cutover.Request, text string) {
	r.Helper()
	if _, err := r.tryRun(request); err == nil || !strings.Contains(err.Error(), text) {
		r.Fatalf("%s: got %v, want %q", request.Command, err, text)
	}
}

func TestFreezeIsUndoneWhenTheFrozenSelectorIsLost(t *testing.T) {
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.loseNextChange(r.flow.Place.Selector())
	r.failsWith(freezeToSQLite(), "publish selector")
	r.requireWritableWith(authority.KindFile, commits)
}

func TestFreezeIsUndoneWhenTheWriterFenceIsLost(t *testing.T) {
	r := newMarkdownRig(t)
	r.loseNextChange(r.flow.Place.WriterFence())
	r.failsWith(freezeMarkdown(), "engage the writer fence")
	r.requireMarkdownAuthority()
}

// Without the writer fence, a LoopX that ignores the selector would write to a Goal that is still frozen.
func TestAbortKeepsTheWriterFenceWhileTheFrozenSelectorIsStillThere(t *testing.T) {
	r := newMarkdownRig(t)
	r.run(freezeMarkdown())
	writerFence := r.readText(r.flow.Place.WriterFence())
	r.loseNextChange(r.flow.Place.Selector())
	r.failsWith(cutover.Request{Command: cutover.CommandAbort}, "remove selector")
	r.requireSelectorState(fence.SelectorFrozen)
	r.requireFileText(r.flow.Place.WriterFence(), writerFence)
	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireMarkdownAuthority()
}

func TestRollbackIsUndoneWhenTheNewStateFileIsLost(t *testing.T) {
	r := newMigratedMarkdownRig(t)
	commits := r.listCommits(authority.KindSQLite)
	r.loseNextChange(r.statePath())
	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "read_back_differs")
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestProjectFailsWhenTheNewStateFileIsLost(t *testing.T) {
	r := newMigratedMarkdownRig(t)
	execute, err := r.previewProject()
	require.NoError(t, err)
	r.loseNextChange(r.statePath())
	if _, err := beside.Project(t.Context(), r.flow, execute); hold.AsRefusal(err).Reason != "read_back_differs" {
		t.Errorf("got %v, want read_back_differs", err)
	}
}

func TestExportPublishesNoArchiveThatReadsBackAsAnother(t *testing.T) {
	r, folder := newTinyRig(t), t.TempDir()
	_, err := r.tryExportArchive(folder + "/older")
	require.NoError(t, err)
	r.appendCommits(authority.KindFile, "later", 1)
	faultio.Interpose(func(e faultio.Effect) error {
		err := e.Do()
		if err == nil && e.Kind == "sync" && strings.HasPrefix(e.Label, folder+"/newer.partial") {
			return os.Rename(folder+"/older", e.Label)
		}
		return err
	})
	defer faultio.Interpose(nil)
	if _, err := r.tryExportArchive(folder + "/newer"); err == nil || !strings.Contains(err.Error(), "read back") {
		t.Errorf("got %v, want a failed read-back", err)
	}
	r.requireNoFile(folder + "/newer")
}

func TestResumedRollbackNeedsTheSyncOfItsLeaseFiles(t *testing.T) {
	r := newMigratedMarkdownRig(t)
	store := r.openSQLite(side.AccessWrite)
	r.commitTodoChanges(store, "leases", 8)
	require.NoError(t, store.Close())
	var fault func() error
	faultio.Interpose(func(e faultio.Effect) error {
		if e.Kind == "syncdir" && e.Label == r.flow.Place.LeaseDir() {
			return fault()
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	lost := false
	fault = func() error { lost = true; return nil }
	r.killAsSoonAs(func() bool { return lost }, rollbackToMarkdown())
	fault = func() error { return syscall.EIO }
	if _, err := r.tryRun(cutover.Request{Command: cutover.CommandResume}); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the sync", err)
	}
	if phase := r.readManifest().Phase; phase == manifest.PhaseRolledBack {
		t.Error("the rollback finished over lease files that a power cut could take back")
	}
}
