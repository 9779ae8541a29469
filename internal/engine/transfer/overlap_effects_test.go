//go:build faultinject

package transfer_test

import (
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// beforeEffects calls do before each effect, except those that happen while do runs.
func beforeEffects(t *testing.T, do func(faultio.Effect)) {
	var isPaused atomic.Bool
	faultio.Interpose(func(e faultio.Effect) error {
		if isPaused.CompareAndSwap(false, true) {
			do(e)
			isPaused.Store(false)
		}
		return e.Do()
	})
	t.Cleanup(func() { faultio.Interpose(nil) })
}

func TestReadersBesideAPausedChangeRaiseNoAlarm(t *testing.T) {
	forEachOverlap(t, []string{"restore", "rollback to Markdown"}, func(t *testing.T, o overlap) {
		allowed := []string{"source_busy"}
		if o.status().Manifest == nil {
			allowed = append(allowed, "manifest_missing")
		}
		goal := o.goal()
		goal.Flow.LockWait = time.Millisecond // the paused change never releases its locks
		steps := 0
		beforeEffects(t, func(e faultio.Effect) {
			isStep := slices.Contains([]string{"rename", "remove", "link"}, e.Kind) && strings.Contains(e.Label, o.dir)
			if !isStep || strings.Contains(e.Label, ".lock") {
				return
			}
			if steps++; steps%fixture.Scale(4, 1) != 0 {
				return
			}
			for name, read := range readers {
				dir := t.TempDir()
				o.expectTrueAnswer(t, name+" before "+e.Kind+" "+e.Label, dir, read(t.Context(), goal, dir), allowed...)
			}
		})

		require.NoError(t, o.change())

		require.NotZero(t, steps)
		t.Log(steps, "steps")
	})
}

// beforeFirstRename calls do once, before a file gets a name with that ending.
func beforeFirstRename(t *testing.T, ending string, do func()) {
	isDone := false
	beforeEffects(t, func(e faultio.Effect) {
		if !isDone && (e.Kind == "rename" || e.Kind == "link") && strings.HasSuffix(e.Label, ending) {
			isDone = true
			do()
		}
	})
	t.Cleanup(func() { assert.True(t, isDone, "no file was named %s", ending) })
}

func TestStatusCorrectsARecordThatAMoveHasOvertaken(t *testing.T) {
	m := newMachineWithShop(t)
	require.NoError(t, m.commit("new"))
	beforeFirstRename(t, "seen.json", func() { m.runAll(toJournal) })

	m.status()

	assert.Regexp(t, "^file:", m.lastSeenStore())
}

func TestHandOverAfterABackupsLastCheckIsTheNewerFile(t *testing.T) {
	m, dir := newMachineWithShop(t), t.TempDir()
	beforeFirstRename(t, ".tar.gz", func() { m.runAll(handOverTo(dir)) })

	require.NoError(t, m.runRequest(exportTo(dir)))

	expectNewestIsHandOver(t, dir)
}

// interruptChange fails every effect once isDue, which leaves the files as a kill does.
func (o overlap) interruptChange(t *testing.T, isDue func(faultio.Effect) bool) {
	var isDead atomic.Bool
	faultio.Interpose(func(e faultio.Effect) error {
		if isDead.Load() || isDue(e) {
			isDead.Store(true)
			return syscall.EIO
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	require.Error(t, o.change())
}

func TestBackupAfterAnInterruptedRollbackToMarkdownHasTheHistory(t *testing.T) {
	o, dir := overlaps["rollback to Markdown"](t), t.TempDir()
	o.interruptChange(t, func(e faultio.Effect) bool {
		return strings.HasSuffix(e.Label, "manifest.json") && !pathname.Exists(o.place.WriterFence())
	})

	o.expectTrueAnswer(t, "export", dir, writeBackup(t.Context(), o.goal(), dir))
}

func TestLossAfterAnInterruptedMoveIsNotCalledBusy(t *testing.T) {
	o := overlaps["rollback"](t)
	o.interruptChange(t, func(faultio.Effect) bool { return pathname.Exists(o.place.Database()) })
	require.NoError(t, os.Remove(o.place.Database()))
	require.NoError(t, os.RemoveAll(o.place.Journal()))

	for name, read := range readers {
		err := read(t.Context(), o.goal(), t.TempDir())
		require.Error(t, err, name)
		assert.NotEqual(t, "source_busy", failure.AsRefusal(err).Reason, name)
	}
}
