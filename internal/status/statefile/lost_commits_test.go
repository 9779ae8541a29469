package statefile_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestJournalThatWasRebuiltFromItsStateFileHasLostNothing(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	toJournal := rig.CutoverMarkdown()
	toJournal.To.Kind = authority.KindFile
	r.Run(toJournal)
	r.AppendCommits(authority.KindFile, "former", 5)
	r.RunProject()
	require.NoError(t, os.RemoveAll(r.Flow.Place.Root()))
	require.NoError(t, os.Mkdir(r.Flow.Place.Root(), 0o700))

	accepted, err := r.TryRunAcceptingHolds(toJournal)

	require.NoError(t, err)
	require.Contains(t, accepted, "state_file_shows_store")
	require.NoError(t, r.ReadHealth().Err(), "the former journal's watermark counts as a loss")

	restoreJournal := r.BackUpFile(r.Flow.Place.Journal())
	restoreSeenFile := r.BackUpFile(r.MigrationFile("seen.json"))
	r.CommitEditedHead("lost", `"status":"open"`, `"note":"later","status":"open"`)
	r.RunProject()
	restoreJournal()
	restoreSeenFile()
	rig.AssertErrorReason(t, r.ReadHealth().Err(), "commits_missing")
}

func TestRollbackWithoutItsRetiredStoreStillHasALossAccepted(t *testing.T) {
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	r.MigrateToJournal()
	r.Run(rig.CutoverTo(authority.KindSQLite))
	restoreDatabase := r.BackUpFile(r.Flow.Place.Database())
	restoreSeenFile := r.BackUpFile(r.MigrationFile("seen.json"))
	r.ChangeTodos(authority.KindSQLite, "lost", 2)
	r.RunProject()
	restoreDatabase()
	restoreSeenFile()
	r.RemoveFiles(r.RetiredJournalPath())

	accepted, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"retired_store_written", "work_outside_authority"}, accepted)
}
