package main

import (
	"strings"
	"testing"
)

// expectHistory requires that manifest show has exactly the rows that match the patterns, in that order.
func (l manyGoals) expectHistory(exit int, flags string, rows ...string) {
	l.T.Helper()
	const row = `20\d\d-\S+ \S+ UTC +`
	l.expectOutput(exit, "manifest show"+flags, `HISTORY.*\ntime .*\n`+row+strings.Join(rows, ` *\n`+row)+` *\n(\D|$)`)
}

const (
	fromMarkdown = `os:\S+ +migration from Markdown files to SQLite +`
	someDowntime = ` +[\d.]+ m?s`
)

func TestHistoryAfterARollbackAPruneAndARestore(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(3, "manifest show --output json", `"history": \[\]`, "manifest_missing")
	l.expectOutput(0, moveToSQLite)
	l.expectOutput(0, rollBackToMarkdown)
	l.expectOutput(0, moveToSQLite)
	done := fromMarkdown + "done" + someDowntime
	rollback := `os:\S+ +rollback from SQLite to Markdown files +done` + someDowntime + " +trial"
	l.expectHistory(0, "", done, rollback, fromMarkdown+"done; can be rolled back"+someDowntime)
	l.expectOutput(0, "manifest show --output json", `(?s)"can_roll_back": false.*"action": "rollback".*"can_roll_back": true`)

	l.expectOutput(0, "prune"+givingUp)
	l.expectHistory(0, "", done, rollback, done)

	l.loseStoreAndRestore()
	l.expectHistory(3, "", done, rollback, done, `os:\S+ +restore to SQLite +done`)
}

func TestHistoryOffersNoRollbackWithoutItsSource(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(0, moveToSQLite)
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
	l.expectOutput(0, moveToSQLite)
	handOver := `os:\S+ +hand-over +done`

	runOn(l.Host, "export", "--to", "backup:"+t.TempDir(), "--hand-over", "--yes").OK(t)

	l.expectHistory(0, "", fromMarkdown+"done"+someDowntime, handOver)
	l.expectHistory(0, " --all", "g00 +"+fromMarkdown+"done"+someDowntime, "g00 +"+handOver)
}

func TestHistorySurvivesADamagedRecord(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(0, moveToSQLite)

	writeFile(t, l.leaves(1, "outcomes/*.json")[0], []byte("{}"))

	l.expectOutput(0, "manifest show", fromMarkdown+"done", "Attempts may be missing\n.*record_tampered")
}

func TestHistoryOfAllGoalsIsInOrderOfTime(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 3)
	l.expectOutput(0, "--goal-id g01 "+moveToSQLite)
	l.expectOutput(0, "--goal-id g00 "+moveToSQLite)
	l.expectOutput(0, "--goal-id g01 "+moveToJournal)

	l.expectHistory(0, " --all",
		"g01 +"+fromMarkdown+"done"+someDowntime,
		"g00 +"+fromMarkdown+"done; can be rolled back"+someDowntime,
		`g01 +os:\S+ +migration from SQLite to journal +done; can be rolled back`+someDowntime)
	l.expectOutput(0, "manifest show --all --output json", `"goal_id": "g02",\s+"history": \[\]`)
	l.expectOutput(2, "manifest show --all --goal-id g00", "flags_exclude")
}

func TestReportCountsALaterAbortedMove(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.expectOutput(0, moveToSQLite)
	const problem = "A later migration from SQLite to journal was aborted"
	l.expectOutput(0, "freeze --to file --yes")
	l.expectOutput(0, "abort --yes")

	page := l.reportPage()

	if !strings.Contains(page, problem) {
		t.Errorf("the page does not say %q", problem)
	}
	if strings.Contains(page, "attested with") {
		t.Error("the page names a flag that may not have been typed")
	}
}
