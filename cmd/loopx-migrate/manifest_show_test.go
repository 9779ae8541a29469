package main

import (
	"strings"
	"testing"
)

// expectHistory requires that manifest show has exactly the rows that match the patterns, in that order.
func (l manyGoals) expectHistory(exit int, flags string, rows ...string) {
	l.T.Helper()
	const row = `20\d\d-\S+ \S+ UTC +`
	l.RunCLI("manifest show"+flags).Want(l.T, exit).
		WantMatch(l.T, `HISTORY.*\ntime .*\n`+row+strings.Join(rows, ` *\n`+row)+` *\n(\D|$)`)
}

const (
	fromMarkdown = `os:\S+ +migration from Markdown files to SQLite +`
	someDowntime = ` +[\d.]+ m?s`
)

func TestHistoryAfterARollbackAPruneAndARestore(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI("manifest show --output json").Want(t, 3).WantMatch(t, `"history": \[\]`, "manifest_missing")
	l.RunCLI(moveToSQLite).OK(t)
	l.RunCLI(rollBackToMarkdown).OK(t)
	l.RunCLI(moveToSQLite).OK(t)
	done := fromMarkdown + "done" + someDowntime
	rollback := `os:\S+ +rollback from SQLite to Markdown files +done` + someDowntime + " +trial"
	l.expectHistory(0, "", done, rollback, fromMarkdown+"done; can be rolled back"+someDowntime)
	l.RunCLI("manifest show --output json").OK(t).
		WantMatch(t, `(?s)"can_roll_back": false.*"action": "rollback".*"can_roll_back": true`)

	l.RunCLI("prune" + givingUp).OK(t)
	l.expectHistory(0, "", done, rollback, done)

	l.loseStoreAndRestore()
	l.expectHistory(3, "", done, rollback, done, `os:\S+ +restore to SQLite +done`)
}

func TestHistoryOffersNoRollbackWithoutItsSource(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(moveToSQLite).OK(t)
	if page := l.reportPage(); !strings.Contains(page, "can be rolled back") {
		t.Error("the page offers no rollback")
	}

	removeAll(t, l.leaves(1, "frozen")...)

	l.expectHistory(0, "", fromMarkdown+"done"+someDowntime)
	if page := l.reportPage(); strings.Contains(page, "can be rolled back") {
		t.Error("the page offers a rollback")
	}
}

func TestHistoryOffersNoRollbackDuringAHandOver(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(moveToSQLite).OK(t)
	handOver := `os:\S+ +hand-over +done`

	l.RunCLI("export --to", "backup:"+t.TempDir(), "--hand-over", "--yes").OK(t)

	l.expectHistory(0, "", fromMarkdown+"done"+someDowntime, handOver)
	l.expectHistory(0, " --all", "g00 +"+fromMarkdown+"done"+someDowntime, "g00 +"+handOver)
}

func TestHistorySurvivesADamagedRecord(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(moveToSQLite).OK(t)

	writeFile(t, l.leaves(1, "outcomes/*.json")[0], []byte("{}"))

	l.RunCLI("manifest show").OK(t).WantMatch(t, fromMarkdown+"done", "Attempts may be missing\n.*record_tampered")
}

func TestHistoryOfAllGoalsIsInOrderOfTime(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 3)
	l.RunCLI("--goal-id g01 " + moveToSQLite).OK(t)
	l.RunCLI("--goal-id g00 " + moveToSQLite).OK(t)
	l.RunCLI("--goal-id g01 " + moveToJournal).OK(t)

	l.expectHistory(0, " --all",
		"g01 +"+fromMarkdown+"done"+someDowntime,
		"g00 +"+fromMarkdown+"done; can be rolled back"+someDowntime,
		`g01 +os:\S+ +migration from SQLite to journal +done; can be rolled back`+someDowntime)
	l.RunCLI("manifest show --all --output json").OK(t).WantMatch(t, `"goal_id": "g02",\s+"history": \[\]`)
	l.RunCLI("manifest show --all --goal-id g00").Want(t, 2, "flags_exclude")
}

func TestReportCountsALaterAbortedMove(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(moveToSQLite).OK(t)
	const problem = "A later migration from SQLite to journal was aborted"
	l.RunCLI("freeze --to file --yes").OK(t)
	l.RunCLI("abort --yes").OK(t)

	page := l.reportPage()

	if !strings.Contains(page, problem) {
		t.Errorf("the page does not say %q", problem)
	}
	if strings.Contains(page, "attested with") {
		t.Error("the page names a flag that may not have been typed")
	}
}
