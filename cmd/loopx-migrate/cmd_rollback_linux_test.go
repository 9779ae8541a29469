package main

import (
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestRollbackOfAnUnfinishedMoveAbortsOnlyAfterAsking(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("freeze --to sqlite --yes" + noQuestions).OK(t)
	l.RunCLI("rollback --yes").Want(t, 3).WantMatch(t, "has not moved",
		`loses nothing:\n  loopx-migrate abort --confirm\n$`)
	l.AtTerminal("rollback --confirm").TypeAfter("Abort the move of g00", "").TypeAfter("[y/N]", "n\n").ExpectExit(3, "not_confirmed")
	l.RunCLI("status").Want(t, 6, "FROZEN")
	l.AtTerminal("rollback --confirm").TypeAfter("[y/N]", "y\n").ExpectExit(0, "Aborted the move")
}

func TestRollbackUndoesOnlyAMigrationSinceTheGivenTime(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("cutover --to sqlite --yes" + noQuestions).OK(t)
	l.RunCLI("cutover --to file --yes").OK(t)
	afterwards := time.Now().Add(time.Minute).Format(time.RFC3339)
	l.RunCLI("rollback --yes --since "+afterwards).Want(t, 3).WantMatch(t, "before --since", "wrong_phase")
	l.RunCLI("rollback --yes --since 1h").OK(t).
		WantMatch(t, `Undoes +the migration of \d{4}-`, "Rolled g00 back to SQLite")
}

func TestARepeatedRollbackKeepsSince(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("cutover --to sqlite --yes" + noQuestions).OK(t)
	l.RunCLI("rollback --yes --since 1h").Want(t, 3).WantMatch(t, `loopx-migrate rollback --accept .* --since 1h`)
}

func TestAGuessedGoalIsOnlyPreviewed(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 2)
	l.RunCLI("rollback --yes --goal-id g000").Want(t, 3).WantMatch(t, `rollback --goal-id g00\n$`)
	l.RunCLI("rollback --yes").Want(t, 2).WantMatch(t, `rollback --goal-id g01 --confirm\n$`)
}

func TestRollbackSinceAbortsAMoveByItsLatestCommand(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("cutover --to sqlite --yes" + noQuestions).OK(t)
	l.RunCLI("freeze --to file --yes").OK(t)
	rollback := "rollback --yes --since " + time.Now().Format(time.RFC3339Nano)

	l.RunCLI(rollback).Want(t, 3, "before --since", "wrong_phase")
	l.RunCLI("rollback --since 1h").Want(t, 3, "wrong_phase")
	l.RunCLI("rollback --all --since 1h --yes").WantAbsent(t, "Aborted")
	l.RunCLI("status").Want(t, 6, "FROZEN")

	l.RunCLI("import --yes").OK(t)
	l.RunCLI(rollback).Want(t, 0, "Aborted the move")
	l.RunCLI(rollback).Want(t, 3, "its last migration, to SQLite")
}

func TestRollbackSinceLeavesAFollowedImportAlone(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("cutover --to file --yes" + noQuestions).OK(t)
	l.RunCLI("import --to sqlite --follow --for 1ms --yes").OK(t)
	l.RunCLI("rollback --since 1h --yes").Want(t, 3, "wrong_phase")
}

func TestConfirmedAbortIsRefusedIfTheMoveHasGoneOnMeanwhile(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("freeze --to sqlite --yes" + noQuestions).OK(t)
	asking := l.AtTerminal("rollback --since 1h --confirm").TypeAfter("Abort now?", "")
	l.RunCLI("import --yes").OK(t)
	asking.TypeAfter("[y/N]", "y\n").ExpectExit(5, "plan_changed")
	l.RunCLI("status").Want(t, 6, "FROZEN")
}
