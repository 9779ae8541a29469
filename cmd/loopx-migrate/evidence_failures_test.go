package main

import (
	"bytes"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const (
	greenBadge = `class="badge good"`
	redBadge   = `class="badge bad"`
)

// findOnly returns the one file in the runtime root that matches a pattern.
func (l manyGoals) findOnly(pattern string) string {
	l.T.Helper()
	found, err := filepath.Glob(filepath.Join(l.Home, ".loopx", pattern))
	require.NoError(l.T, err)
	require.Len(l.T, found, 1, pattern)
	return found[0]
}

// newMigratedGoal returns a Goal in SQLite whose evidence shows no problem, although there is no LoopX.
func newMigratedGoal(t *testing.T) manyGoals {
	t.Helper()
	l := newManyGoals(t, 1)
	l.RunCLI(previewOfMove + " --yes").OK(t)
	require.Contains(t, l.reportPage(), greenBadge)
	return l
}

func (l manyGoals) assertEvidenceShowsLoss() {
	l.T.Helper()
	l.RunCLI("status").Want(l.T, 6)
	l.RunCLI("manifest verify").Want(l.T, 3, "NO: it lacks")
	page := l.reportPage()
	assert.Contains(l.T, page, redBadge)
	assert.Contains(l.T, page, "The store lacks commits")
	assert.NotContains(l.T, page, "Does not match", "the loss is listed twice")
}

func TestLostCommitsShowInTheEvidenceUntilTheyAreGivenUp(t *testing.T) {
	t.Parallel()
	l := newMigratedGoal(t)
	database := l.findOnly("authority/sqlite-v0/*.sqlite")
	older := contentOf(t, database)
	for _, command := range []string{"probe-writer", "status", "probe-writer", "manifest verify"} {
		l.RunCLI(command).OK(t)
	}

	writeFile(t, database, older)

	l.assertEvidenceShowsLoss()
	accept := l.RunCLI("adopt --output json").Want(t, 3).Next(t)[1:]
	runOn(l.Host, append(accept, "--yes")...).OK(t)
	assert.NotContains(t, l.RunCLI("manifest verify").Text, "it lacks")
}

func TestCommitsThatOnlyTheStateFileShowsAreALoss(t *testing.T) {
	t.Parallel()
	l := newMigratedGoal(t)
	l.RunCLI("project --yes").OK(t)

	const added = "- [ ] Lost\n  <!-- loopx:todo todo_id=todo_lost status=open updated_at=2099-01-01T00:00:00Z -->\n"
	shown := bytes.Replace(contentOf(t, l.stateFile(0)), []byte("- [ ]"), []byte(added+"- [ ]"), 1)
	writeFile(t, l.stateFile(0), bytes.ReplaceAll(shown, []byte(":1 records_sha256"), []byte(":2 records_sha256")))

	l.assertEvidenceShowsLoss()
}

func newComparedGoal(t *testing.T) manyGoals {
	t.Helper()
	l := newManyGoals(t, 1)
	const freeze = "freeze --to sqlite --writers-stopped --handoff-mode soft_claim"
	for _, stage := range []string{freeze, "import", "compare"} {
		l.RunCLI(stage + " --yes").OK(t)
	}
	return l
}

func (l manyGoals) assertComparison(state string, commands ...string) {
	l.T.Helper()
	for _, command := range commands {
		l.assertEvidence(command,
			"rehearsal:missing comparison:"+state+" loopx_check:missing qualification:missing soak:missing")
	}
}

func TestComparisonHasNotPassedOnceTheCopyIsEdited(t *testing.T) {
	t.Parallel()
	l := newComparedGoal(t)
	l.assertComparison("passed", "promote", l.newReportCommand())
	compareAgain := l.RunCLI("compare --output json").OK(t).Next(t)[1:]
	db, err := sql.Open("sqlite", l.findOnly("authority-transition/loopx-migrate/*/staging/*/*.sqlite"))
	require.NoError(t, err)
	_, err = db.Exec("UPDATE commits SET receipts = '[]'")
	require.NoError(t, errors.Join(err, db.Close()))

	l.assertComparison("failed", "promote", l.newReportCommand())

	runOn(l.Host, compareAgain...).Want(t, 5)
	l.RunCLI("abort --yes").OK(t)
	l.assertComparison("failed", l.newReportCommand())
	l.expectHistory(0, "", fromMarkdown+"aborted.* candidate diverged.*")
}

func TestComparisonHasNotPassedWhileTheSourceIsEdited(t *testing.T) {
	t.Parallel()
	l := newComparedGoal(t)
	frozen := contentOf(t, l.stateFile(0))

	l.write(0, "soft_claim", "Typed behind the fence")

	l.assertComparison("failed", "promote", l.newReportCommand())
	writeFile(t, l.stateFile(0), frozen)
	l.RunCLI("abort --yes").OK(t)
	l.write(0, "soft_claim", "Typed after the abort")
	l.assertComparison("passed", l.newReportCommand())
}

// installBrokenLoopX returns the path of a LoopX that only knows its version.
func (l manyGoals) installBrokenLoopX() string {
	path := filepath.Join(l.T.TempDir(), "loopx")
	l.Sh(`printf '#!/bin/sh\n[ "$1" = --version ] && echo loopx 2.1.1\n' >` + path + "; chmod +x " + path)
	return path
}

func TestFailedLaterCheckOutlastsTheRollback(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.write(0, "soft_claim", "Ship it")
	l.RunCLI(previewOfMove + " --yes").OK(t)
	check := "status --check-loopx --loopx " + l.installBrokenLoopX()
	l.RunCLI(check).Want(t, 6)
	l.RunCLI(check).Want(t, 6)

	l.RunCLI("rollback --yes --accept legacy_read_only_in_loopx_2_1 --reason test").OK(t)

	l.expectHistory(0, "", fromMarkdown+"done"+someDowntime, `\S+ +check +failed +loopx check failed`, ".*rollback.*")
	l.assertEvidence(l.newReportCommand(),
		"rehearsal:missing comparison:passed loopx_check:failed qualification:missing soak:missing")
}

func TestPreviewSchedulesNoCheckWithoutARegistry(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 0)
	goal := "--goal-id harbour-crane --runtime-root " + filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	path := filepath.Dir(l.installBrokenLoopX()) + ":" + os.Getenv("PATH")

	l.With("PATH="+path, "LOOPX_MIGRATE_LOOPX=").RunCLI(goal+" cutover --to sqlite --details").
		WantMatch(t, "LoopX's check +missing +.*give --registry")
}
