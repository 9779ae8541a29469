package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestQuestionForTheGoalOffersEachAndJudgesNone(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 4)

	combinedIn(l, l.Home).RunCLI("freeze").Want(t, 2, "--goal-id g00", "--goal-id g01", "--goal-id g02", "--goal-id g03").
		WantMatch(t, `g03 +Markdown files\n`).WantAbsent(t, "agents can work")
}

func TestRollbackAfterAnAbortSaysSoFirst(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI("cutover --to journal --writers-stopped --handoff-mode soft_claim --yes").OK(t)
	user.RunCLI("rollback").WantMatch(t, "Undoes").WantAbsent(t, "Last move")

	user.RunCLI("freeze --to sqlite --yes").OK(t)
	user.RunCLI("abort --yes").OK(t)
	user.RunCLI("rollback").WantMatch(t, `Roll back g00.*\n +Last move +was already aborted`)

	user.RunCLI("cutover --to sqlite --yes").OK(t)
	user.RunCLI("rollback").OK(t).WantAbsent(t, "Last move")
}

func TestResultWithoutItsFlagAndShortNameOfPostgreSQLAreCorrected(t *testing.T) {
	t.Parallel()
	user := e2e.NewEmptyHome(t)
	for typed, want := range map[string]string{
		"report r.json":                     "report --rehearsal r.json --to r-report",
		"report r.json --to page":           "report --rehearsal r.json --to page",
		"promote r.json":                    "promote --rehearsal r.json",
		"promote qualification/ledger.json": "promote --qualification qualification/ledger.json",
		"cutover --to pg":                   "cutover --to postgres",
		"freeze --to PSQL":                  "freeze --to postgres",
	} {
		user.RunCLI(typed).Want(t, 2, "loopx-migrate "+want)
	}
	for _, typed := range []string{"status r.json", "promote .loopx/registry.json", "report --rehearsal a.json b.json"} {
		user.RunCLI(typed).Want(t, 2).WantAbsent(t, "is named by --rehearsal")
	}
}

func TestOfferedCommandNamesItsGoalOnce(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 2)

	next := user.RunCLI("goals --goal-id g01 --output json").Next(t)

	assert.Equal(t, 1, strings.Count(strings.Join(next, " "), "--goal-id"), next)
	user.RunCLI("goals --goal-id g01").WantMatch(t, `\n  loopx-migrate status --goal-id g0\d\n`)
}

func TestHandoffModeIsProposedAndExplainedWithoutATerminal(t *testing.T) {
	t.Parallel()
	e2e.NewManyGoals(t, 1).RunCLI("cutover --to sqlite").Want(t, 3, "soft_claim`, since agents have taken no leases")

	help := e2e.NewEmptyHome(t).RunCLI("cutover --help").OK(t).Text
	assert.Contains(t, strings.Join(strings.Fields(help), " "), "auto is hard_lease if they have taken leases")
}
