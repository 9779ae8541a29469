//go:build faultinject

package cutover_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests cover the read-backs: a change is reported as done, and is not there afterwards.
// They cannot run in parallel, because faultio.Interpose affects the whole process.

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
		faultio.Interpose(nil)
		assert.True(r.T, lost, "%s was never changed", path)
	})
}

func TestFreezeIsUndoneWhenTheFrozenSelectorIsLost(t *testing.T) {
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.loseNextChange(r.flow.Place.Selector())

	_, err := r.tryRun(freezeToSQLite())

	require.ErrorContains(t, err, "publish selector", "the lost write was not reported")
	r.requireWritableWith(authority.KindFile, commits)
}

func TestFreezeIsUndoneWhenTheWriterFenceIsLost(t *testing.T) {
	r := newMarkdownRig(t)
	r.loseNextChange(r.flow.Place.WriterFence())

	_, err := r.tryRun(freezeMarkdown())

	require.ErrorContains(t, err, "engage the writer fence", "the lost write was not reported")
	r.requireMarkdownAuthority()
}

// Without the writer fence, a LoopX that ignores the selector would write to a Goal that is still frozen.
func TestAbortKeepsTheWriterFenceWhileTheFrozenSelectorIsStillThere(t *testing.T) {
	r := newMarkdownRig(t)
	r.run(freezeMarkdown())
	writerFence := r.readText(r.flow.Place.WriterFence())
	r.loseNextChange(r.flow.Place.Selector())

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandAbort})

	require.ErrorContains(t, err, "remove selector", "the lost removal was not reported")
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
	request, err := r.previewProject()
	require.NoError(t, err)
	r.loseNextChange(r.statePath())

	_, err = beside.Project(t.Context(), r.flow, request)

	assert.Equal(t, "read_back_differs", hold.AsRefusal(err).Reason, "wrong reason for: %v", err)
}

func TestExportPublishesNoArchiveThatReadsBackAsAnother(t *testing.T) {
	r := newTinyRig(t)
	folder := t.TempDir()
	older := filepath.Join(folder, "older")
	newer := filepath.Join(folder, "newer")
	_, err := r.tryExportArchive(older)
	require.NoError(t, err)
	r.appendCommits(authority.KindFile, "later", 1)
	faultio.Interpose(func(e faultio.Effect) error {
		if err := e.Do(); err != nil {
			return err
		}
		if e.Kind == "sync" && strings.HasPrefix(e.Label, newer+".partial") {
			return os.Rename(older, e.Label)
		}
		return nil
	})
	defer faultio.Interpose(nil)

	_, err = r.tryExportArchive(newer)

	assert.ErrorContains(t, err, "read back", "the replaced archive was not reported")
	r.requireNoFile(newer)
}

func TestResumedRollbackNeedsTheSyncOfItsLeaseFiles(t *testing.T) {
	r := newMigratedMarkdownRig(t)
	r.changeTodos(authority.KindSQLite, "leases", 8)
	syncSkipped := false
	var syncError error
	faultio.Interpose(func(e faultio.Effect) error {
		if e.Kind == "syncdir" && e.Label == r.flow.Place.LeaseDir() {
			syncSkipped = true
			return syncError
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	r.killAsSoonAs(func() bool { return syncSkipped }, rollbackToMarkdown())
	syncError = syscall.EIO

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandResume})

	assert.ErrorIs(t, err, syscall.EIO, "the failed sync was not reported")
	assert.NotEqual(t, manifest.PhaseRolledBack, r.readManifest().Phase,
		"the rollback finished although a power cut could lose its lease files")
}

func TestRollbackRefusesAnArchiveThatChangesAtItsRename(t *testing.T) {
	r := newMigratedMarkdownRig(t)
	staged := r.stagedArchive()
	faultio.Interpose(func(e faultio.Effect) error {
		if strings.HasPrefix(e.Label, staged+" -> ") {
			damagetest.Edit(t, staged, renameOperationLater)
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)

	r.requireRefusal(rollbackToMarkdown(), hold.KindUnproved, "archive_differs")

	faultio.Interpose(nil)
	r.requireAuthority(authority.KindSQLite)
	r.run(rollbackToMarkdown())
	r.requireManifestVerifies()
}
