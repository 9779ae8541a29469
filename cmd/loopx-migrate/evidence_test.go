package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// assertEvidence compares the table of evidence in a command's JSON with entries such as "soak:missing". An
// attached result ends in "+".
func (l manyGoals) assertEvidence(command, want string) {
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

func (l manyGoals) newReportCommand() string { return "report --to " + l.T.TempDir() }

const previewOfMove = "cutover --to sqlite --writers-stopped --handoff-mode soft_claim --max-stall 5m"

func TestEvidenceSaysWhichRehearsalThePromotionUsed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 1)
	l.write(0, "soft_claim", "Ship it")
	used, other := filepath.Join(l.Home, "used.json"), filepath.Join(l.Home, "other.json")
	for _, result := range []string{used, other} {
		l.RunCLI("rehearse --arms sqlite --operations 1 --out " + result).OK(t)
	}
	const rest = " loopx_check:missing qualification:missing soak:missing"
	l.assertEvidence(l.newReportCommand()+" --rehearsal "+used, "rehearsal:passed+ comparison:missing"+rest)
	l.assertEvidence(previewOfMove, "rehearsal:missing comparison:scheduled"+rest)
	l.assertEvidence(previewOfMove+" --rehearsal "+used, "rehearsal:passed comparison:scheduled"+rest)
	l.assertEvidence(previewOfMove+" --rehearsal-max-age 1ns --rehearsal "+used, "rehearsal:missing comparison:scheduled"+rest)
	l.RunCLI(previewOfMove+" --details --rehearsal "+used).OK(t).
		WantMatch(t, `rehearsal +passed +arms .*sqlite.*; workload .* \d+ applied.*; without LoopX`,
			"comparison +runs during the move")

	l.RunCLI(previewOfMove + " --yes --rehearsal " + used).OK(t)

	l.assertEvidence(l.newReportCommand(), "rehearsal:not_included comparison:passed"+rest)
	l.assertEvidence(l.newReportCommand()+" --rehearsal "+used, "rehearsal:passed comparison:passed"+rest)
	bundle := t.TempDir()
	l.RunCLI("report --to " + bundle + " --rehearsal " + other).OK(t)
	l.assertEvidence("evidence verify "+bundle, "rehearsal:not_included rehearsal:passed+ comparison:passed"+rest)
	const mark = "This rehearsal is only attached: the promotion did not use it."
	assert.Contains(t, l.reportPage("--rehearsal", other), mark)
	assert.NotContains(t, l.reportPage("--rehearsal", used), mark)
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
	l := newManyGoals(t, 1)
	fast, slow, soak := filepath.Join(l.Home, "fast.json"), filepath.Join(l.Home, "slow.json"), filepath.Join(l.Home, "soak")
	writeFile(t, fast, []byte(strings.ReplaceAll(ledgerOfAnotherMachine, "MICROS", "1000")))
	writeFile(t, slow, []byte(strings.ReplaceAll(ledgerOfAnotherMachine, "MICROS", "51000")))
	l.RunCLI("soak start --days 1 --pace 8h --accelerate 1000000 --dir " + soak).OK(t)
	const previewed = "rehearsal:missing comparison:scheduled loopx_check:missing "
	l.assertEvidence(previewOfMove+" --qualification "+fast, previewed+"qualification:missing soak:missing")
	l.assertEvidence(previewOfMove+" --qualification "+slow, previewed+"qualification:failed soak:missing")

	l.RunCLI(previewOfMove+" --yes --accept qualification_unsuitable --owner me --reason test",
		"--qualification", slow).OK(t)

	const reported = "rehearsal:missing comparison:passed loopx_check:missing "
	l.assertEvidence(l.newReportCommand(), reported+"qualification:not_included soak:missing")
	l.assertEvidence(l.newReportCommand()+" --qualification "+fast,
		reported+"qualification:not_included qualification:missing+ soak:missing")
	bundle := t.TempDir()
	l.assertEvidence("report --to "+bundle+" --qualification "+slow+" --soak "+soak, reported+"qualification:failed soak:missing+")
	assert.Equal(t, contentOf(t, slow), contentOf(t, filepath.Join(bundle, "qualification.json")))
	assert.Contains(t, string(contentOf(t, filepath.Join(bundle, "soak.json"))), `"verdict":"accelerated"`)

	refused := t.TempDir()
	l.RunCLI("report --to "+refused+" --soak "+l.Home).Want(t, 3).WantMatch(t, "no soak in the folder of --soak")
	l.RunCLI("report --to "+refused+" --qualification "+l.stateFile(0)).Want(t, 3, "qualification_invalid")
	written, err := os.ReadDir(refused)
	clitest.Must(t, err)
	assert.Empty(t, written, "a refused report wrote files")
}
