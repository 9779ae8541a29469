//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// listCutoverRoutes returns a cutover for each pair of stores. A database is the source after an earlier migration,
// which no rollback of the cutover may undo.
func listCutoverRoutes() []crashScenario {
	toJournal := []string{"cutover", "--to", "file:", "--max-stall", "1m"}
	toPostgres := toServer("cutover", "--max-stall", "1m")
	return []crashScenario{
		{undo: "legacy", ends: "sqlite", files: true, sampled: true, run: filesCutover},
		{undo: "legacy", ends: "file", files: true, run: filesToJournal},
		{undo: "legacy", ends: "postgresql", files: true, server: true, run: filesToServer},
		{undo: "file", ends: "sqlite", run: toSQLite},
		{undo: "file", ends: "postgresql", server: true, run: toPostgres},
		{undo: "sqlite", ends: "file", setup: [][]string{toSQLite}, run: toJournal},
		{undo: "sqlite", ends: "postgresql", server: true, sampled: true, setup: [][]string{toSQLite}, run: toPostgres},
		{undo: "postgresql", ends: "sqlite", server: true, sampled: true, setup: [][]string{toPostgres}, run: toSQLite},
		{undo: "postgresql", ends: "file", server: true, setup: [][]string{toPostgres}, run: toJournal},
	}
}

func rollbackSinceNow() []string {
	return []string{"rollback", "--yes", "--since", time.Now().Format(time.RFC3339Nano)}
}

// chooseCutoverFaults kills a cutover where it freezes or publishes the selector, and before it saves the manifest for
// the last time. The long form kills it after every effect, and also fails each that changes what is stored.
func chooseCutoverFaults(effects []string) (faults []string) {
	lastSave := 0
	for i, effect := range effects {
		if fixture.Long() || strings.Contains(effect, "-> authority/provider-") {
			faults = append(faults, fmt.Sprint("kill-after:", i+1))
		}
		if fixture.Long() && changesStoredState(effect) {
			faults = append(faults, fmt.Sprintf("error:%d:EIO", i+1))
		}
		if strings.Contains(effect, " rename ") && strings.HasSuffix(effect, "/manifest.json") {
			lastSave = i + 1
		}
	}
	return append(faults, fmt.Sprint("kill:", lastSave))
}

func TestOneRollbackCommandLeadsBackFromABrokenCutover(t *testing.T) {
	t.Parallel()
	for _, c := range listCutoverRoutes() {
		if !c.sampled && !fixture.Long() {
			continue
		}
		t.Run(c.undo+" to "+c.ends, func(t *testing.T) {
			t.Parallel()
			from := prepareScenario(t, c)
			faults := chooseCutoverFaults(undisturbed(t, c, from))
			require.GreaterOrEqual(t, len(faults), 3)
			for _, fault := range faults {
				t.Log(fault)
				s, drop := from.copy()
				s.breakCutoverAndRollBack(c, fault)
				drop()
			}
		})
	}
}

func (s *crashGoal) breakCutoverAndRollBack(c crashScenario, fault string) {
	rollback := rollbackSinceNow()
	before := s.readManifestText()
	s.exec([]string{"LM_FAULT=" + fault}, s.previewCommand(s.targeted(c.run)...))
	hasBegun := s.readManifestText() != before
	s.ageTornLocks()
	if hasMoved := s.world.acceptingStore() == c.ends; hasMoved && c.files {
		s.growOnStore(c.ends)
	} else if hasMoved {
		s.growBy(c.ends, 1)
	}

	r := s.run(nil, rollback...)
	if c.files && hasBegun && r.Exit == 3 {
		require.Contains(s.t, []string{"receipts_not_replayable", "legacy_read_only_in_loopx_2_1"}, r.ReasonCode)
		require.Equal(s.t, c.ends, s.world.check(s.acknowledged), "the live store while the rollback is held")
		r = s.run(nil, slices.Concat(rollback, filesRollback[1:])...)
	}
	if hasBegun {
		require.Zero(s.t, r.Exit, "%s: %s", r.ReasonCode, r.Sentence)
		r = s.run(nil, rollback...)
	}
	require.Equal(s.t, 3, r.Exit, "with nothing left to undo: %s", r.Sentence)
	require.Equal(s.t, c.undo, s.world.check(s.acknowledged), "the store that takes writes and has every commit")
	status := s.truth()
	require.Zero(s.t, status.Exit, status.Sentence)
}

// readManifestText returns "" if the Goal has no current manifest.
func (s *crashGoal) readManifestText() string {
	found, err := filepath.Glob(filepath.Join(s.world.root, "authority-transition/loopx-migrate/*/manifest.json"))
	require.NoError(s.t, err)
	if len(found) == 0 {
		return ""
	}
	text, err := os.ReadFile(found[0])
	require.NoError(s.t, err)
	return string(text)
}

// killAfterRename executes a command, and kills it once it has replaced a file for the nth time.
func (s *crashGoal) killAfterRename(file string, n int, args ...string) {
	s.t.Helper()
	fault := []string{fmt.Sprint("LM_FAULT=kill-after:", n), "LM_FAULT_OP=rename", "LM_FAULT_MATCH=" + file}
	require.True(s.t, s.exec(fault, s.previewCommand(args...)).killed, "%v was not killed", args)
}

func TestRollbackSinceFinishesAKilledAbort(t *testing.T) {
	t.Parallel()
	rollback := rollbackSinceNow() // this includes the earlier migration, which must stay all the same
	s := prepareScenario(t, crashScenario{setup: [][]string{toSQLite, {"freeze", "--to", "file:"}}})
	s.killAfterRename("manifest.json", 1, "abort")

	r := s.run(nil, rollback...)
	assert.Zero(t, r.Exit, r.Sentence)
	assert.Equal(t, "sqlite", s.world.check(s.acknowledged))
}

func TestRollbackSinceLeavesAKilledRollbackAlone(t *testing.T) {
	t.Parallel()
	rollback := rollbackSinceNow()
	from := prepareScenario(t, crashScenario{setup: [][]string{toSQLite}})
	for _, file := range []string{"manifest.json", "provider-"} { // before and after its freeze
		s, _ := from.copy()
		s.killAfterRename(file, 1, "rollback")
		before := s.readManifestText()

		assert.Equal(t, "step_unfinished", s.run(nil, rollback...).ReasonCode, file)
		assert.Equal(t, before, s.readManifestText(), file)
	}
}

func TestRollbackSinceTakesTheHoldsOfMarkdownWhetherItAbortsOrNot(t *testing.T) {
	t.Parallel()
	rollback := slices.Concat(rollbackSinceNow(), filesRollback[1:])
	from := prepareScenario(t, crashScenario{files: true, run: filesCutover})
	for _, n := range []int{1, 2} { // the freeze, and the publication
		s, _ := from.copy()
		s.killAfterRename("provider-", n, filesCutover...)

		r := s.run(nil, rollback...)
		assert.Zero(t, r.Exit, r.Sentence)
		assert.Equal(t, "legacy", s.world.check(s.acknowledged))
	}
}
