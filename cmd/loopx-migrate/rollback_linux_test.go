package main

import (
	"testing"
	"time"
)

func TestRollbackOfAnUnfinishedMoveAbortsOnlyAfterAsking(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(0, "freeze --to sqlite --yes"+noQuestions)
	l.expectOutput(3, "rollback --yes", "has not moved", `loses nothing:\n  loopx-migrate abort\n$`)
	l.atTerminal("rollback --confirm").typeAfter("Abort the move of g00", "").typeAfter("[y/N]", "n\n").expectExit(3, "not_confirmed")
	l.expectOutput(6, "status", "FROZEN")
	l.atTerminal("rollback --confirm").typeAfter("[y/N]", "y\n").expectExit(0, "Aborted the migration")
}

func TestRollbackUndoesOnlyAMigrationSinceTheGivenTime(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(0, "cutover --to sqlite --yes"+noQuestions)
	l.expectOutput(0, "cutover --to file --yes")
	afterwards := time.Now().Add(time.Minute).Format(time.RFC3339)
	l.expectOutput(3, "rollback --yes --since "+afterwards, "before --since", "wrong_phase")
	l.expectOutput(0, "rollback --yes --since 1h", `Undoes +the migration of \d{4}-`, "Rolled g00 back to SQLite")
}

func TestARepeatedRollbackKeepsSince(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(0, "cutover --to sqlite --yes"+noQuestions)
	l.expectOutput(3, "rollback --yes --since 1h", `loopx-migrate rollback --accept .* --since=1h`)
}

func TestAGuessedGoalIsOnlyPreviewed(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 2)
	l.expectOutput(3, "rollback --yes --goal-id g000", `--goal-id=g00 rollback\n$`)
	l.expectOutput(2, "rollback --yes", `--goal-id=g01 rollback\n$`)
}
