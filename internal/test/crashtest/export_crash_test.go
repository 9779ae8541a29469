//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

var filesExport = slices.Concat([]string{"cutover", "--to", "legacy", "--max-stall", "1m"}, filesRollback[1:])

// forEachExport prepares an export from each kind of store, with a Todo that only that store has.
func forEachExport(t *testing.T, test func(*testing.T, crashScenario, *crashGoal)) {
	for _, c := range []crashScenario{
		{undo: "file", setup: [][]string{filesToJournal}},
		{undo: "sqlite", setup: [][]string{filesToJournal, toSQLite}},
		{undo: "postgresql", server: true, setup: [][]string{filesCutover, toServer("cutover", "--max-stall", "1m")}},
	} {
		c.files, c.run, c.ends = true, filesExport, "legacy"
		t.Run(c.undo, func(t *testing.T) {
			t.Parallel()
			from := prepareScenario(t, c)
			from.growOnStore(c.undo)
			if c.undo != "postgresql" {
				from.imitateLoopXsOwnMove(c.undo)
			}
			test(t, c, from)
		})
	}
}

func (w observer) shadowState() string {
	return filepath.Join(w.root, "authority-transition", "file-v0", "shadow-management-"+goalHash16, "state.json")
}

// shadowFiles returns the journal of a shadow capture, and a file of its drained outbox.
func (w observer) shadowFiles() []string {
	return []string{
		filepath.Join(w.root, "authority-shadow", "file-v0", filepath.Base(w.journal())),
		filepath.Join(w.root, "authority-shadow", "outbox", fixture.HistoryGoal, "manifest.json"),
	}
}

// imitateLoopXsOwnMove leaves an active shadow capture, and no record of this program. A journal has no selector, and a
// database has its former journal beside it.
func (s *crashGoal) imitateLoopXsOwnMove(kind string) {
	records := filepath.Join(s.world.root, "authority-transition", "loopx-migrate")
	if kind == "file" {
		require.NoError(s.t, os.Remove(s.world.selector()))
	} else {
		retired, err := filepath.Glob(filepath.Join(records, "*", "retired", "*", filepath.Base(s.world.journal())))
		require.NoError(s.t, err)
		require.Len(s.t, retired, 1)
		require.NoError(s.t, os.Rename(retired[0], s.world.journal()))
	}
	require.NoError(s.t, os.RemoveAll(records))
	e2e.WriteFile(s.t, s.world.shadowState(), []byte(`{"status":"active"}`))
	for _, path := range s.world.shadowFiles() {
		e2e.WriteFile(s.t, path, []byte("{}"))
	}
}

// readLoopXsFiles returns the files that an abort must leave as they were. A missing one is empty.
func (s *crashGoal) readLoopXsFiles() (texts []string) {
	paths := []string{s.world.selector(), s.world.state(), s.world.shadowState(), s.world.journal()}
	for _, path := range append(paths, s.world.shadowFiles()...) {
		text, _ := os.ReadFile(path)
		texts = append(texts, string(text))
	}
	return texts
}

// chooseExportKills kills after every effect in the long form, and otherwise after those that move a store or change
// the selector or the writer fence.
func chooseExportKills(effects []string) (faults []string) {
	for i, effect := range effects {
		_, what, _ := strings.Cut(effect, " ")
		if fixture.Long() || (turnsStore(what) && changesStoredState(effect)) {
			faults = append(faults, fmt.Sprint("kill-after:", i+1))
		}
	}
	return faults
}

// requireEnd checks the Goal after an export of the Goal from was finished or aborted.
func (s *crashGoal) requireEnd(want string, from *crashGoal) {
	status := s.truth()
	require.Zero(s.t, status.Exit, status.Sentence)
	require.Equal(s.t, want, s.world.acceptingStore())
	require.NotContains(s.t, s.readManifestText(), "manifest_v3")
	if want == "legacy" {
		require.NoFileExists(s.t, s.world.shadowState())
		require.NoFileExists(s.t, s.world.journal())
		for _, path := range s.world.shadowFiles() {
			require.NoFileExists(s.t, path)
		}
		return
	}
	require.Equal(s.t, from.readLoopXsFiles(), s.readLoopXsFiles())
	if from.readManifestText() == "" {
		require.Empty(s.t, s.readManifestText())
		return
	}
	s.do("rollback")
	require.Equal(s.t, "sqlite", s.world.check(s.acknowledged), "the earlier migration's rollback")
}

func TestKilledExportIsResumedOrAborted(t *testing.T) {
	t.Parallel()
	forEachExport(t, func(t *testing.T, c crashScenario, from *crashGoal) {
		faults := chooseExportKills(undisturbed(t, c, from))
		require.GreaterOrEqual(t, len(faults), 5)
		for _, fault := range faults {
			t.Log(fault)
			s, drop := from.copy()
			line := s.previewCommand(c.run...)
			require.True(t, s.exec([]string{"LM_FAULT=" + fault}, line).killed)
			s.ageTornLocks()
			if s.truth().Facts.State == "unfinished" {
				aborted, dropAborted := s.copy()
				aborted.ageTornLocks()
				aborted.requireEnd(aborted.giveUp(c), from)
				dropAborted()
				s.do("resume")
			}
			s.again(c, line)
			s.requireEnd("legacy", from)
			drop()
		}
	})
}

// killAt kills an export before its first effect that matches.
func (s *crashGoal) killAt(c crashScenario, pattern string) {
	fault := fmt.Sprint("LM_FAULT=kill:", effectNumber(s.t, undisturbed(s.t, c, s), pattern))
	require.True(s.t, s.exec([]string{fault}, s.previewCommand(c.run...)).killed)
}

func TestKilledAbortOfAnExportIsFinished(t *testing.T) {
	t.Parallel()
	forEachExport(t, func(t *testing.T, c crashScenario, from *crashGoal) {
		open, dropOpen := from.copy()
		defer dropOpen()
		open.killAt(c, `remove authority/provider-`)
		abort := crashScenario{run: []string{"abort"}, ends: c.undo}
		for i, effect := range undisturbed(t, abort, open) {
			if !changesStoredState(effect) || (!fixture.Long() && !strings.Contains(effect, "/closed/")) {
				continue
			}
			t.Log(effect)
			s, drop := open.copy()
			line := s.previewCommand("abort")
			require.True(t, s.exec([]string{fmt.Sprint("LM_FAULT=kill-after:", i+1)}, line).killed)
			if s.truth().Facts.State == "unfinished" {
				s.do("resume")
			}
			s.again(abort, line)
			s.requireEnd(c.undo, from)
			drop()
		}
	})
}

func TestRollbackSinceAbortsAnExportAndNeverFinishesOne(t *testing.T) {
	t.Parallel()
	forEachExport(t, func(t *testing.T, c crashScenario, from *crashGoal) {
		rollback := rollbackSinceNow()
		early, drop := from.copy()
		defer drop()
		early.killAt(c, `remove authority/provider-`)
		require.Zero(t, early.run(nil, rollback...).Exit)
		require.Equal(t, 3, early.run(nil, rollback...).Exit, "with nothing left to undo")
		early.requireEnd(c.undo, from)

		late, dropLate := from.copy()
		defer dropLate()
		late.killAt(c, `remove .*legacy-writer-fence-[^/]*json$`)
		require.Equal(t, "step_unfinished", late.run(nil, rollback...).ReasonCode)
		require.Empty(t, late.world.acceptingStore())
	})
}
