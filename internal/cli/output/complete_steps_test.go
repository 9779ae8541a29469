package output_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// printFailure prints a failure that happened inside --yes, where the step was chosen without the typed command.
func printFailure(t *testing.T, typed string, refusal *failure.Refusal,
	step output.NextStep) (screen string, object clitest.Result) {
	t.Helper()
	a := &output.Answer{Command: step.Argv[0]}
	a.Refuse(refusal)
	a.SetNext(step)
	var stdout, stderr strings.Builder
	lines := output.Lines{Program: []string{"loopx-migrate"}, Words: strings.Fields(typed)}
	lines.TakesConfirm = func([]string) bool { return true }
	printer := output.Printer{Stdout: &stdout, Stderr: &stderr, Lines: lines}
	require.NoError(t, printer.Text(a))
	require.NoError(t, printer.JSON(a))
	return stderr.String(), clitest.NewResult(nil, a.Exit(), stdout.String(), "")
}

func TestRetryAfterAFailedExecutionKeepsSince(t *testing.T) {
	busy := failure.Refuse(failure.KindUnreachable, "lock_timeout", "process 7 holds a lock on the Goal")

	screen, object := printFailure(t, "rollback --since=1h --yes", busy,
		output.NextStep{Argv: []string{"rollback"}, Need: "wait"})

	assert.Contains(t, screen, "\n  loopx-migrate rollback --since 1h --confirm\n")
	assert.Equal(t, []string{"loopx-migrate", "rollback", "--since=1h"}, object.Next(t))
}

func TestCureComesFirstForPeopleAndAcceptanceForScripts(t *testing.T) {
	held := failure.Refuse(failure.KindRefused, "loopx_too_old", "LoopX 0.5.2 cannot use the Goal")
	held.Holds = []hold.Hold{{Code: "loopx_too_old", Record: "0.5.2", Detail: "it is too old", Acceptable: true}}
	accept := []string{"cutover", "--accept", "loopx_too_old:0.5.2", "--owner", output.OwnerToFill, "--reason", output.ReasonToFill}

	screen, object := printFailure(t, "cutover --yes", held, output.NextStep{Argv: accept, Ends: "sqlite"})

	_, advice, _ := strings.Cut(screen, "\n\n")
	assert.Equal(t, `Upgrade LoopX to the release that is named above. Then, to try again:
  loopx-migrate cutover --yes
Or if agents use another installation of LoopX, fill in your name and reason. `+
		`Then, to accept this and migrate to SQLite:
  loopx-migrate cutover --accept loopx_too_old:0.5.2 --owner 'YOUR NAME' --reason 'THE REASON' --confirm
`, advice)
	assert.Equal(t, accept, object.Next(t)[1:])
}

func TestOwnRemedyIsShownBesideThePrerequisiteOfAnotherCommand(t *testing.T) {
	open := failure.Refuse(failure.KindRefused, "led_elsewhere", "the Goal is open in PostgreSQL").WithRemedy("run adopt there")

	screen, object := printFailure(t, "restore", open,
		output.NextStep{Argv: []string{"abort"}, Need: "check the other machine"})

	assert.Contains(t, screen, "\nRun adopt there.\n")
	assert.Equal(t, "run adopt there", object.Str("remedy"))
}

func TestStepFromTheGoalsStateKeepsTheTypedLimits(t *testing.T) {
	unknown := failure.Refuse(failure.KindUnproved, "commit_outcome_unknown", "a store cannot tell whether it committed")
	for step, want := range map[string]string{
		"cutover":                "cutover --max-stall=2s --rehearsal=r.json",
		"cutover --max-stall 8s": "cutover --max-stall 8s --rehearsal=r.json",
		"cutover --to file:":     "cutover --to file:",
		"abort":                  "abort",
	} {
		_, object := printFailure(t, "cutover --to=sqlite --max-stall=2s --rehearsal=r.json", unknown,
			output.NextStep{Argv: strings.Fields(step)})

		assert.Equal(t, strings.Fields(want), object.Next(t)[1:])
	}
}
