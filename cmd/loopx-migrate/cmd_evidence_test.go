package main

import (
	"bytes"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const (
	greenBadge = `class="badge good"`
	redBadge   = `class="badge bad"`
)

// findOnly returns the one file in the runtime root that matches a pattern.
func findOnly(l e2e.ManyGoals, pattern string) string {
	l.T.Helper()
	found, err := filepath.Glob(filepath.Join(l.Home, ".loopx", pattern))
	require.NoError(l.T, err)
	require.Len(l.T, found, 1, pattern)
	return found[0]
}

// newMigratedGoal returns a Goal in SQLite whose evidence shows no problem, although there is no LoopX.
func newMigratedGoal(t *testing.T) e2e.ManyGoals {
	t.Helper()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(previewOfMove + " --yes").OK(t)
	require.Contains(t, reportPage(l), greenBadge)
	return l
}

func assertEvidenceShowsLoss(l e2e.ManyGoals) {
	l.T.Helper()
	l.RunCLI("status").Want(l.T, 6)
	l.RunCLI("manifest verify").Want(l.T, 3, "Target does not match", "the store lacks")
	page := reportPage(l)
	assert.Contains(l.T, page, redBadge)
	assert.Contains(l.T, page, "The store lacks commits")
	assert.NotContains(l.T, page, "Does not match", "the loss is listed twice")
}

func TestLostCommitsShowInTheEvidenceUntilTheyAreGivenUp(t *testing.T) {
	t.Parallel()
	l := newMigratedGoal(t)
	database := findOnly(l, "authority/sqlite-v0/*.sqlite")
	older := e2e.ContentOf(t, database)
	for _, command := range []string{"probe-writer", "status", "probe-writer", "manifest verify"} {
		l.RunCLI(command).OK(t)
	}

	e2e.WriteFile(t, database, older)

	assertEvidenceShowsLoss(l)
	accept := l.RunCLI("adopt --output json").Want(t, 3).Next(t)[1:]
	e2e.RunOn(l.Host, append(accept, "--yes")...).OK(t)
	assert.NotContains(t, l.RunCLI("manifest verify").Text, "the store lacks")
}

func TestCommitsThatOnlyTheStateFileShowsAreALoss(t *testing.T) {
	t.Parallel()
	l := newMigratedGoal(t)
	l.RunCLI("project --yes").OK(t)

	const added = "- [ ] Lost\n  <!-- loopx:todo todo_id=todo_lost status=open updated_at=2099-01-01T00:00:00Z -->\n"
	shown := bytes.Replace(e2e.ContentOf(t, l.StateFile(0)), []byte("- [ ]"), []byte(added+"- [ ]"), 1)
	e2e.WriteFile(t, l.StateFile(0), bytes.ReplaceAll(shown, []byte(":1 records_sha256"), []byte(":2 records_sha256")))

	assertEvidenceShowsLoss(l)
}

func newComparedGoal(t *testing.T) e2e.ManyGoals {
	t.Helper()
	l := e2e.NewManyGoals(t, 1)
	const freeze = "freeze --to sqlite --writers-stopped --handoff-mode soft_claim"
	for _, stage := range []string{freeze, "import", "compare"} {
		l.RunCLI(stage + " --yes").OK(t)
	}
	return l
}

func assertComparison(l e2e.ManyGoals, state string, commands ...string) {
	l.T.Helper()
	for _, command := range commands {
		assertEvidence(l, command,
			"rehearsal:missing comparison:"+state+" loopx_check:missing qualification:missing soak:missing")
	}
}

func TestComparisonHasNotPassedOnceTheCopyIsEdited(t *testing.T) {
	t.Parallel()
	l := newComparedGoal(t)
	assertComparison(l, "passed", "promote", newReportCommand(l))
	compareAgain := l.RunCLI("compare --output json").OK(t).Next(t)[1:]
	db, err := sql.Open("sqlite", findOnly(l, "authority-transition/loopx-migrate/*/staging/*/*.sqlite"))
	require.NoError(t, err)
	_, err = db.Exec("UPDATE commits SET receipts = '[]'")
	require.NoError(t, errors.Join(err, db.Close()))

	assertComparison(l, "failed", "promote", newReportCommand(l))

	e2e.RunOn(l.Host, compareAgain...).Want(t, 5)
	l.RunCLI("abort --yes").OK(t)
	assertComparison(l, "failed", newReportCommand(l))
	expectHistory(l, 0, "", fromMarkdown+"aborted.* candidate diverged.*")
}

func TestComparisonHasNotPassedWhileTheSourceIsEdited(t *testing.T) {
	t.Parallel()
	l := newComparedGoal(t)
	frozen := e2e.ContentOf(t, l.StateFile(0))

	l.Write(0, "soft_claim", "Typed behind the fence")

	assertComparison(l, "failed", "promote", newReportCommand(l))
	e2e.WriteFile(t, l.StateFile(0), frozen)
	l.RunCLI("abort --yes").OK(t)
	l.Write(0, "soft_claim", "Typed after the abort")
	assertComparison(l, "passed", newReportCommand(l))
}

// installBrokenLoopX returns the path of a LoopX that only knows its version.
func installBrokenLoopX(l e2e.ManyGoals) string {
	path := filepath.Join(l.T.TempDir(), "loopx")
	l.Sh(`printf '#!/bin/sh\n[ "$1" = --version ] && echo loopx 2.1.1\n' >` + path + "; chmod +x " + path)
	return path
}

func TestFailedLaterCheckOutlastsTheRollback(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.Write(0, "soft_claim", "Ship it")
	// With SQLite, the check could fail for this machine's Node.js, and would not be recorded.
	l.RunCLI(strings.Replace(previewOfMove, "sqlite", "file", 1) + " --yes").OK(t)
	check := "status --check-loopx --loopx " + installBrokenLoopX(l)
	l.RunCLI(check).Want(t, 6)
	l.RunCLI(check).Want(t, 6)

	l.RunCLI("rollback --yes --accept legacy_read_only_in_loopx_2_1 --reason test").OK(t)

	const migration = `os:\S+ +migration from Markdown files to .*journal +done`
	expectHistory(l, 0, "", migration+someDowntime, `\S+ +check +failed +loopx check failed`, ".*rollback.*")
	assertEvidence(l, newReportCommand(l),
		"rehearsal:missing comparison:passed loopx_check:missing qualification:missing soak:missing")
	l.RunCLI(newReportCommand(l)).Want(t, 0, "a later check failed")
}

func TestPreviewSchedulesNoCheckWithoutARegistry(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 0)
	goal := "--goal-id harbour-crane --runtime-root " + filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	path := filepath.Dir(installBrokenLoopX(l)) + ":" + os.Getenv("PATH")

	l.With("PATH="+path, "LOOPX_MIGRATE_LOOPX=").RunCLI(goal+" cutover --to sqlite --details").
		WantMatch(t, "LoopX's check +missing +.*give --registry")
}

// assertEvidence compares the table of evidence in a command's JSON with entries such as "soak:missing". An
// attached result ends in "+".
func assertEvidence(l e2e.ManyGoals, command, want string) {
	l.T.Helper()
	var said struct {
		Facts struct{ Evidence []evidence.ChecklistItem }
	}
	l.RunCLI(command+" --output json").Decode(l.T, &said)
	var got []string
	for _, item := range said.Facts.Evidence {
		entry := item.Evidence + ":" + item.State
		if item.Unused != "" {
			entry += "+"
		}
		got = append(got, entry)
	}
	assert.Equal(l.T, strings.Fields(want), got, command)
}

func newReportCommand(l e2e.ManyGoals) string { return "report --to " + l.T.TempDir() }

const previewOfMove = "cutover --to sqlite --writers-stopped --handoff-mode soft_claim --max-stall 5m"

func TestEvidenceSaysWhichRehearsalThePromotionUsed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.Write(0, "soft_claim", "Ship it")
	used, other := filepath.Join(l.Home, "used.json"), filepath.Join(l.Home, "other.json")
	for _, result := range []string{used, other} {
		l.RunCLI("rehearse --arms sqlite --operations 1 --out " + result).OK(t)
	}
	const rest = " loopx_check:missing qualification:missing soak:missing"
	assertEvidence(l, newReportCommand(l)+" --rehearsal "+used, "rehearsal:passed+ comparison:missing"+rest)
	assertEvidence(l, previewOfMove, "rehearsal:missing comparison:scheduled"+rest)
	assertEvidence(l, previewOfMove+" --rehearsal "+used, "rehearsal:passed comparison:scheduled"+rest)
	assertEvidence(l, previewOfMove+" --rehearsal-max-age 1ns --rehearsal "+used, "rehearsal:missing comparison:scheduled"+rest)
	l.RunCLI(previewOfMove+" --details --rehearsal "+used).OK(t).
		WantMatch(t, `rehearsal +passed +arms .*sqlite.*; workload .* \d+ applied.*; without LoopX`,
			"comparison +runs during the move")

	l.RunCLI(previewOfMove + " --yes --rehearsal " + used).OK(t)

	assertEvidence(l, newReportCommand(l), "rehearsal:not_included comparison:passed"+rest)
	assertEvidence(l, newReportCommand(l)+" --rehearsal "+used, "rehearsal:passed comparison:passed"+rest)
	bundle := t.TempDir()
	l.RunCLI("report --to " + bundle + " --rehearsal " + other).OK(t)
	assertEvidence(l, "evidence verify "+bundle, "rehearsal:not_included rehearsal:passed+ comparison:passed"+rest)
	const mark = "This rehearsal is only attached: the promotion did not use it."
	assert.Contains(t, reportPage(l, "--rehearsal", other), mark)
	assert.NotContains(t, reportPage(l, "--rehearsal", used), mark)
}

func TestReportFindsOnlyTheRehearsalThatThePromotionUsed_Slow(t *testing.T) {
	t.Parallel()
	l, temporary := e2e.NewManyGoals(t, 1), t.TempDir()
	l.Host = l.With("TMPDIR=" + temporary)
	l.Write(0, "soft_claim", "Ship it")
	other, used := filepath.Join(temporary, "loopx-rehearsal-a.json"), filepath.Join(temporary, "loopx-rehearsal-b.json")
	for _, result := range []string{other, used} {
		l.RunCLI("rehearse --arms sqlite --operations 1 --out " + result).OK(t)
	}
	l.RunCLI(previewOfMove + " --yes --rehearsal " + used).OK(t)
	const rest = " comparison:passed loopx_check:missing qualification:missing soak:missing"

	assertEvidence(l, newReportCommand(l), "rehearsal:passed"+rest)
	assertEvidence(l, newReportCommand(l)+" --rehearsal "+other, "rehearsal:not_included rehearsal:passed+"+rest)
	clitest.Must(t, os.Remove(used))
	assertEvidence(l, newReportCommand(l), "rehearsal:not_included"+rest)
}

func TestFoundRehearsalThatQuotesATodoIsLeftOut_Slow(t *testing.T) {
	t.Parallel()
	l, temporary := e2e.NewManyGoals(t, 1), t.TempDir()
	l.Host = l.With("TMPDIR=" + temporary)
	l.Write(0, "soft_claim", "The work on the copies") // a heading of the rehearsal's part of the page
	used := filepath.Join(temporary, "loopx-rehearsal-a.json")
	l.RunCLI("rehearse --arms sqlite --operations 1 --out " + used).OK(t)
	l.RunCLI(previewOfMove + " --yes --rehearsal " + used).OK(t)

	l.RunCLI(newReportCommand(l)+" --rehearsal "+used).Want(t, 3, "evidence_private")
	l.RunCLI(newReportCommand(l)).OK(t).WantMatch(t, "Not included +rehearsal: to include it")
}

// ledgerOfAnotherMachine has measured one budget, the time to read the head, as MICROS.
const ledgerOfAnotherMachine = `{"schema_version": "loopx_migrate_qualification_v1",
"profile": {"store": "SQLite 3.50.4", "program": "loopx-migrate", "platform": "none", "machine": "none", "cpus": 1, "file_system": "none"},
"updated_at": "2026-01-01T00:00:00Z", "result": "passed", "budgets": [],
"parts": [{"name": "64KiB", "about": "", "transactions": 10000, "bytes": 65536, "finished_at": "2026-01-01T00:00:00Z", "took_ms": 1,
"latencies": [{"arm": "", "operation": "head", "count": 9, "p50_us": 1, "p95_us": MICROS, "p99_us": MICROS, "max_us": MICROS}]}]}`

func TestEvidenceOfAQualificationAndASoak(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	fast, slow, soak := filepath.Join(l.Home, "fast.json"), filepath.Join(l.Home, "slow.json"), filepath.Join(l.Home, "soak")
	e2e.WriteFile(t, fast, []byte(strings.ReplaceAll(ledgerOfAnotherMachine, "MICROS", "1000")))
	e2e.WriteFile(t, slow, []byte(strings.ReplaceAll(ledgerOfAnotherMachine, "MICROS", "51000")))
	l.RunCLI("soak start --days 1 --pace 8h --accelerate 1000000 --dir " + soak).OK(t)
	const previewed = "rehearsal:missing comparison:scheduled loopx_check:missing "
	assertEvidence(l, previewOfMove+" --qualification "+fast, previewed+"qualification:missing soak:missing")
	assertEvidence(l, previewOfMove+" --qualification "+slow, previewed+"qualification:failed soak:missing")

	l.RunCLI(previewOfMove+" --yes --accept qualification_unsuitable --owner me --reason test",
		"--qualification", slow).OK(t)

	const reported = "rehearsal:missing comparison:passed loopx_check:missing "
	assertEvidence(l, newReportCommand(l), reported+"qualification:not_included soak:missing")
	assertEvidence(l, newReportCommand(l)+" --qualification "+fast,
		reported+"qualification:not_included qualification:missing+ soak:missing")
	bundle := t.TempDir()
	assertEvidence(l, "report --to "+bundle+" --qualification "+slow+" --soak "+soak, reported+"qualification:failed soak:missing+")
	assert.Equal(t, e2e.ContentOf(t, slow), e2e.ContentOf(t, filepath.Join(bundle, "qualification.json")))
	assert.Contains(t, string(e2e.ContentOf(t, filepath.Join(bundle, "soak.json"))), `"verdict":"accelerated"`)

	refused := t.TempDir()
	l.RunCLI("report --to "+refused+" --soak "+l.Home).Want(t, 3).WantMatch(t, "no soak in the folder of --soak")
	l.RunCLI("report --to "+refused+" --qualification "+l.StateFile(0)).Want(t, 3, "qualification_invalid")
	written, err := os.ReadDir(refused)
	clitest.Must(t, err)
	assert.Empty(t, written, "a refused report wrote files")
}
