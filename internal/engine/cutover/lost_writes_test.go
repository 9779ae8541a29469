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
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests cover the read-backs: a change is reported as done, and is not there afterwards.
// They cannot run in parallel, because faultio.Interpose affects the whole process.

// loseNextChange makes the next replacement or removal of a file succeed without an effect on it.
func loseNextChange(r *rig.Rig, path string) {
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
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	loseNextChange(r, r.Flow.Place.Selector())

	_, err := r.TryRun(rig.FreezeToSQLite())

	require.ErrorContains(t, err, "publish selector", "the lost write was not reported")
	r.RequireWritableWith(authority.KindFile, commits)
}

func TestFreezeIsUndoneWhenTheWriterFenceIsLost(t *testing.T) {
	r := rig.NewMarkdown(t)
	loseNextChange(r.Rig, r.Flow.Place.WriterFence())

	_, err := r.TryRun(rig.FreezeMarkdown())

	require.ErrorContains(t, err, "engage the writer fence", "the lost write was not reported")
	r.RequireMarkdownAuthority()
}

// Without the writer fence, a LoopX that ignores the selector would write to a Goal that is still frozen.
func TestAbortKeepsTheWriterFenceWhileTheFrozenSelectorIsStillThere(t *testing.T) {
	r := rig.NewMarkdown(t)
	r.Run(rig.FreezeMarkdown())
	writerFence := r.ReadText(r.Flow.Place.WriterFence())
	loseNextChange(r.Rig, r.Flow.Place.Selector())

	_, err := r.TryRun(request.Request{Command: request.CommandAbort})

	require.ErrorContains(t, err, "remove selector", "the lost removal was not reported")
	r.RequireSelectorState(fence.SelectorFrozen)
	r.RequireFileText(r.Flow.Place.WriterFence(), writerFence)

	r.Run(request.Request{Command: request.CommandResume})
	r.RequireMarkdownAuthority()
}

func TestRollbackIsUndoneWhenTheNewStateFileIsLost(t *testing.T) {
	r := rig.NewMigratedMarkdown(t)
	commits := r.ListCommits(authority.KindSQLite)
	loseNextChange(r.Rig, r.StatePath())

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "read_back_differs")

	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestProjectFailsWhenTheNewStateFileIsLost(t *testing.T) {
	r := rig.NewMigratedMarkdown(t)
	request, err := r.PreviewProject()
	require.NoError(t, err)
	loseNextChange(r.Rig, r.StatePath())

	_, err = r.Flow.Project(t.Context(), request)

	assert.Equal(t, "read_back_differs", failure.AsRefusal(err).Reason, "wrong reason for: %v", err)
}

func TestExportPublishesNoArchiveThatReadsBackAsAnother(t *testing.T) {
	r := rig.NewTiny(t)
	folder := t.TempDir()
	older := filepath.Join(folder, "older")
	newer := filepath.Join(folder, "newer")
	_, err := r.TryExportArchive(older)
	require.NoError(t, err)
	r.AppendCommits(authority.KindFile, "later", 1)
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

	_, err = r.TryExportArchive(newer)

	assert.ErrorContains(t, err, "read back", "the replaced archive was not reported")
	r.RequireNoFile(newer)
}

func TestResumedRollbackNeedsTheSyncOfItsLeaseFiles(t *testing.T) {
	r := rig.NewMigratedMarkdown(t)
	r.ChangeTodos(authority.KindSQLite, "leases", 8)
	syncSkipped := false
	var syncError error
	faultio.Interpose(func(e faultio.Effect) error {
		if e.Kind == "syncdir" && e.Label == r.Flow.Place.LeaseDir() {
			syncSkipped = true
			return syncError
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	r.KillAsSoonAs(func() bool { return syncSkipped }, rig.RollbackToMarkdown())
	syncError = syscall.EIO

	_, err := r.TryRun(request.Request{Command: request.CommandResume})

	assert.ErrorIs(t, err, syscall.EIO, "the failed sync was not reported")
	assert.NotEqual(t, manifest.PhaseRolledBack, r.ReadManifest().Phase,
		"the rollback finished although a power cut could lose its lease files")
}

func TestRollbackRefusesAnArchiveThatChangesAtItsRename(t *testing.T) {
	r := rig.NewMigratedMarkdown(t)
	staged := stagedArchive(r)
	faultio.Interpose(func(e faultio.Effect) error {
		if strings.HasPrefix(e.Label, staged+" -> ") {
			damagetest.Edit(t, staged, renameOperationLater)
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)

	r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindUnproved, "archive_differs")

	faultio.Interpose(nil)
	r.RequireAuthority(authority.KindSQLite)
	r.Run(rig.RollbackToMarkdown())
	r.RequireManifestVerifies()
}
