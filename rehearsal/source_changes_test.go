package rehearsal_test

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const (
	sourceChangedReason = "the source changed while it was rehearsed"
	// sourceChangedNote is the entry of NotChecked that names the changed files.
	sourceChangedNote = "arm source from recheck on"
)

// sourceChange is what happens to the source during a rehearsal.
type sourceChange struct {
	commits []string // operation ids
	file    string   // overwritten, if not empty; relative to the runtime root
}

func rehearseDuring(t *testing.T, change sourceChange) *evidence.Rehearsal {
	t.Helper()
	s := newTestSetup(t, authority.KindSQLite)
	return s.rehearseWhile(func() {
		for _, operationID := range change.commits {
			s.commit(operationID)
		}
		if change.file != "" {
			s.writeFile(change.file)
		}
	})
}

func TestAgentsMayWorkDuringARehearsal_Slow(t *testing.T) {
	place := newTestSetup(t).config.Place
	oneCommit := []string{"agents-1"}
	for name, change := range map[string]sourceChange{
		"agent commits":            {oneCommit, "goals/" + goal + "/note"},
		"agent only polls":         {nil, "goals/" + goal + "/rollout-event-log.jsonl"},
		"agent locks the leases":   {nil, place.Rel(place.LeaseDir()) + "/.task-leases.lock"},
		"service writes a record":  {nil, place.Rel(place.Migration()) + "/service/offered.json"},
		"LoopX moves another Goal": {oneCommit, "authority-transition/local-provider/note"},
	} {
		t.Run(name, func(t *testing.T) {
			report := rehearseDuring(t, change)

			requireOnlyWitnessMissing(t, report)
			assert.True(t, report.Source.LeftAlone(), "the source is reported as changed")
			assert.EqualValues(t, len(change.commits), report.Source.Meanwhile,
				"wrong number of commits by agents")
		})
	}
}

func TestOtherChangesToTheSourceFailTheRehearsal_Slow(t *testing.T) {
	place := newTestSetup(t).config.Place
	journal := place.Rel(place.Journal())
	oneCommit := []string{"agents-1"}
	for name, change := range map[string]sourceChange{
		"workload reaches the source": {[]string{"rehearsal-000001"}, ""},
		"damaged journal":             {nil, journal},
		"new selector":                {nil, place.Rel(place.Selector())},
		"commit and changed fence":    {oneCommit, place.Rel(place.WriterFence())},
		"commit and second store":     {oneCommit, place.Rel(place.Database())},
	} {
		t.Run(name, func(t *testing.T) {
			report := rehearseDuring(t, change)

			requireResult(t, report, evidence.Failed)
			assert.Contains(t, report.Reasons, sourceChangedReason, "failed for the wrong reason")
			assert.False(t, report.Source.LeftAlone(), "the source is reported as unchanged")
			assert.Zero(t, report.Source.Meanwhile, "the change was counted as agents' work")
			assertNotChecked(t, report, sourceChangedNote, cmp.Or(change.file, journal))
		})
	}
}

func TestMigrationThatBeginsMeanwhileFailsTheRehearsal_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)

	report := s.rehearseWhile(func() { s.executeToSQLite(request.CommandImport) })

	requireResult(t, report, evidence.Failed)
	assertNotChecked(t, report, sourceChangedNote, "manifest.json")
}

// The follower's store is not copied to the arms, and its growth is no change
// to the source.
func TestImportMayFollowTheSourceDuringARehearsal(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	imported := s.executeToSQLite(request.CommandImport)
	follower := follow.Follower{
		Flow:      s.flow(),
		Migration: imported.MigrationID,
		Show:      func(follow.Stand) {},
		For:       time.Nanosecond,
	}
	catchUp := func() {
		_, err := follower.Run(t.Context())
		require.NoError(t, err)
	}
	catchUp()

	report := s.rehearseWhile(func() {
		s.commit("agents-1")
		catchUp()
	})

	requireRollbacksProved(t, report, 1)
	assert.EqualValues(t, 1, report.Source.Meanwhile, "wrong number of commits by agents")
}

// rehearseWhileEditing replaces a text in one of the source's files during a rehearsal.
func (s *testSetup) rehearseWhileEditing(path, from, to string) *evidence.Rehearsal {
	s.Helper()
	text, err := os.ReadFile(path)
	require.NoError(s, err)
	edited := bytes.Replace(text, []byte(from), []byte(to), 1)
	report := s.rehearseWhile(func() { assert.NoError(s, os.WriteFile(path, edited, 0o600)) })
	require.NotEqual(s, report.Source.TreeBefore, report.Source.TreeAfter, "the edit was not seen")
	return report
}

func TestProseMayBeEditedDuringARehearsal_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.onFiles("small")

	report := s.rehearseWhileEditing(s.config.Registration.StateFile, "\n## ", "\nA remark.\n\n## ")

	requireOnlyWitnessMissing(t, report)
	assert.False(t, notChecked(report, sourceChangedNote, ""), "the edit is listed as a change")
}

func TestEditedMarkdownTodoMakesTheRehearsalIncomplete_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.onFiles("small")

	report := s.rehearseWhileEditing(s.config.Registration.StateFile, "- [ ] ", "- [ ] Now ")

	requireResult(t, report, evidence.Incomplete)
	assert.Contains(t, report.Reasons[0], "Markdown files changed", "wrong first reason")
	assertNotChecked(t, report, sourceChangedNote, "ACTIVE_GOAL_STATE.md")
}

func TestEditedLeaseFileMakesTheRehearsalIncomplete_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.onFiles("small")
	lease := filepath.Join(s.config.Place.LeaseDir(), "todo_fce99541009e.json")

	report := s.rehearseWhileEditing(lease, `"active"`, `"released"`)

	requireResult(t, report, evidence.Incomplete)
	assert.Contains(t, report.Reasons[0], "Markdown files changed", "wrong first reason")
	assertNotChecked(t, report, sourceChangedNote, filepath.Base(lease))
}

func TestConstantlyChangingLogDoesNotPreventTheCopy_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	ctx, stop := context.WithCancel(t.Context())
	var agent sync.WaitGroup
	defer agent.Wait()
	defer stop()
	agent.Go(func() {
		path := filepath.Join(s.root, "goals", goal, "rollout-event-log.jsonl")
		for n := 0; ctx.Err() == nil && !t.Failed(); n++ {
			assert.NoError(t, os.WriteFile(path+".tmp", fmt.Append(nil, n), 0o600))
			assert.NoError(t, os.Rename(path+".tmp", path))
		}
	})

	report := s.rehearseWhile(stop)

	assert.True(t, report.Source.LeftAlone(), "the source counts as changed: %+v", report.NotChecked)
}

// holdSQLiteOpen connects to the source, and leaves a commit in its write-ahead
// log. Closing the connection then checkpoints, which changes the store's files.
func (s *testSetup) holdSQLiteOpen() *sql.DB {
	s.Helper()
	db, err := sql.Open("sqlite", s.config.Place.Database())
	require.NoError(s, err)
	db.SetMaxOpenConns(1)
	var commits int
	require.NoError(s, db.QueryRow("SELECT COUNT(*) FROM commits").Scan(&commits))
	s.commit("before")
	return db
}

// runStatus records the source's newest commit, as the status command does.
func (s *testSetup) runStatus() {
	s.Helper()
	status, err := s.flow().Status(s.Context())
	require.NoError(s, err)
	require.NoError(s, storeops.SaveLastSeen(s.Context(), s.flow().Goal(), status.Position.Newest()))
}

func TestSQLiteCheckpointIsNoChangeToTheSource_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newTestSetup(t, authority.KindFile)
	s.onSQLite()
	db := s.holdSQLiteOpen()

	report := s.rehearseWhile(func() {
		s.runStatus()
		assert.NoError(t, db.Close())
	})

	require.NotEqual(t, report.Source.TreeBefore, report.Source.TreeAfter, "no file changed")
	assert.True(t, report.Source.LeftAlone(), "the source counts as changed: %+v", report.NotChecked)
	assert.Zero(t, report.Source.Meanwhile, "commits were counted, but none was made")
}

func TestAgentCommitDoesNotHideAnEditedSQLiteRow_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newTestSetup(t, authority.KindFile)
	s.onSQLite()
	db := s.holdSQLiteOpen()

	report := s.rehearseWhile(func() {
		s.commit("agents-1")
		s.runStatus()
		_, err := db.Exec("UPDATE commits SET receipts = '[{}]' WHERE cursor = 2")
		assert.NoError(t, err)
		assert.NoError(t, db.Close())
	})

	require.NotEqual(t, report.Source.TreeBefore, report.Source.TreeAfter, "no file changed")
	assert.False(t, report.Source.LeftAlone(), "the edited source is reported as unchanged")
}
