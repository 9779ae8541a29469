//go:build unix

package dialog

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

const everyStep = ".pgpass, pg install, rehearse, hook"

// newUnpreparedProgram lacks all that a move to PostgreSQL needs, and has other holds as well.
func newUnpreparedProgram(others ...string) fakeProgram {
	return fakeProgram{
		holds:         heldBy(append(others, serversetup.NeedsHook, hold.RehearsalMissing)...),
		needsTenant:   true,
		needsSchema:   true,
		lacksPassword: true,
		hookCures:     true,
	}
}

// newPreparationDialog returns a dialog whose operator agrees to everything but one question.
func newPreparationDialog(t *testing.T, p *fakeProgram, typed, declined string) (*Dialog, *operator) {
	p.server = newServer(t)
	user := &operator{question: declined, reply: "n\n", wasAsked: declined == ""}
	return p.newDialog(t, typed, user), user
}

func TestPreparationHasOnlyTheStepsThatNoFlagAnswers(t *testing.T) {
	for typed, want := range map[string]string{
		"cutover":                                       everyStep,
		"cutover --rehearsal r.json":                    ".pgpass, pg install, hook",
		"cutover --accept rehearsal_missing":            ".pgpass, pg install, hook",
		"cutover --accept needs_service_runtime:todo_1": "pg install, rehearse",
	} {
		t.Run(typed, func(t *testing.T) {
			program := newUnpreparedProgram()
			d, user := newPreparationDialog(t, &program, typed, "")

			runTyped(t, d)

			assert.Equal(t, want+", cutover", program.listChanges())
			require.Len(t, user.asked, 3, "the tenant, the plan and the move")
			for change, text := range map[string]string{
				".pgpass":  "your agents can read it",
				"rehearse": "takes a while",
				"hook":     "LoopX does not support it",
			} {
				assert.Equal(t, strings.Contains(want, change), strings.Contains(user.asked[1], text), user.asked[1])
			}
		})
	}
}

func TestPreparedMoveAsksOneQuestion(t *testing.T) {
	program := fakeProgram{isHookInstalled: true}
	d, user := newPreparationDialog(t, &program, "cutover", "")

	runTyped(t, d)

	assert.Equal(t, []string{"Migrate now? [y/N]"}, user.asked)
}

func TestPreparationSuppliesARequiredRehearsalOfOneCycle(t *testing.T) {
	program := fakeProgram{holds: []hold.Hold{{Code: hold.RehearsalMissing}}}
	d, _ := newPreparationDialog(t, &program, "cutover --require-rehearsal", "")
	operations := ""
	d.Run = func(ctx context.Context, s *Command) *Outcome {
		operations += s.Line.Value("operations")
		return program.run(ctx, s)
	}

	runTyped(t, d)

	assert.Equal(t, "rehearse, cutover", program.listChanges())
	assert.Equal(t, "1", operations)
}

func TestFailedStepStopsThePreparation(t *testing.T) {
	for failing, want := range map[string]struct{ changes, effect string }{
		"pg install": {},
		"rehearse":   {"pg install", "The database was prepared. No Goal was changed."},
		"hook": {".pgpass, pg install, rehearse",
			"The database was prepared. The password was added to ~/.pgpass. No Goal was changed."},
	} {
		t.Run(failing, func(t *testing.T) {
			program := newUnpreparedProgram()
			program.failures = map[string]string{failing: "no_space"}
			d, _ := newPreparationDialog(t, &program, "cutover", "")

			a, _, err := d.Confirm(t.Context(), locate.Choice{})

			require.NoError(t, err)
			assert.Equal(t, failing, a.Command)
			assert.NotZero(t, a.Exit())
			assert.Equal(t, want.effect, a.Effect)
			assert.Equal(t, want.changes, program.listChanges())
		})
	}
}

func TestInterruptionAfterTheRehearsalStoresNoPassword(t *testing.T) {
	program := newUnpreparedProgram()
	d, _ := newPreparationDialog(t, &program, "cutover", "")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	d.Run = func(ctx context.Context, s *Command) *Outcome {
		if s.Line.Name() == "rehearse" {
			interrupt()
		}
		return program.run(ctx, s)
	}

	_, _, err := d.Confirm(ctx, locate.Choice{})

	require.ErrorIs(t, err, context.Canceled)
	assert.Equal(t, "pg install, rehearse", program.listChanges())
}

func TestInterruptedStepIsContinuedByTheMove(t *testing.T) {
	program := newUnpreparedProgram()
	program.failures = map[string]string{"hook": "loopx_hook_mismatch"}
	d, _ := newPreparationDialog(t, &program, "cutover --confirm", "")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	d.Run = func(ctx context.Context, s *Command) *Outcome {
		outcome := program.run(ctx, s)
		if s.Line.Name() == "hook" && s.Line.Has("execute") {
			outcome.Effect = "Its files were written."
			interrupt()
		}
		return outcome
	}

	a, _, err := d.Confirm(ctx, locate.Choice{})

	require.ErrorIs(t, err, context.Canceled)
	assert.Contains(t, a.Effect, "~/.pgpass. Its files were written.")
	assert.Contains(t, strings.Join(a.Next, " "), "cutover --confirm --tenant default --rehearsal=")
}

func TestInterruptedDialogKeepsItsTenant(t *testing.T) {
	program := newUnpreparedProgram()
	d, _ := newPreparationDialog(t, &program, "cutover --confirm", "")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	d.Run = func(ctx context.Context, s *Command) *Outcome {
		if s.Line.Name() == "pg" && s.Line.Has("execute") {
			interrupt()
		}
		return program.run(ctx, s)
	}

	a, _, err := d.Confirm(ctx, locate.Choice{})

	require.ErrorIs(t, err, context.Canceled)
	assert.Contains(t, strings.Join(a.Next, " "), "cutover --confirm --tenant default")
}

func TestBlockedMoveIsNotPreparedFurther(t *testing.T) {
	for needsSchema, want := range map[bool]string{true: "pg install", false: ""} {
		program := newUnpreparedProgram("commits_lost")
		program.needsSchema = needsSchema
		d, _ := newPreparationDialog(t, &program, "cutover", "")

		runTyped(t, d)

		assert.Equal(t, want, program.listChanges())
	}
}

func TestYesToThePreparationAcceptsNoHold(t *testing.T) {
	for name, c := range map[string]struct {
		failures                 map[string]string
		skipsCheck               bool
		cause, afterNo, afterYes string
	}{
		"the hook cannot write": {cause: "needs_service_runtime", afterNo: everyStep, afterYes: everyStep},
		"LoopX is not checked":  {skipsCheck: true, cause: "is not tried", afterNo: everyStep, afterYes: everyStep},
		"no private server starts": {
			failures: map[string]string{"rehearse": "private_server_failed"},
			cause:    "--server URL",
			afterNo:  "pg install",
			afterYes: ".pgpass, pg install, hook",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for declined, want := range map[string]string{c.cause: c.afterNo, "": c.afterYes + ", cutover"} {
				program := newUnpreparedProgram()
				program.hookCures = false
				program.failures = c.failures
				d, user := newPreparationDialog(t, &program, "cutover", declined)
				d.LoopX = &loopx.Installation{SkipCheck: c.skipsCheck}

				runTyped(t, d)

				assert.Contains(t, user.asked[2], "Accept this hold?")
				assert.Equal(t, want, program.listChanges())
			}
		})
	}
}

func TestOnlyDetailsNameTheFilesOfThePreparation(t *testing.T) {
	for typed, isNamed := range map[string]bool{"cutover": false, "cutover --details": true} {
		program := newUnpreparedProgram()
		d, user := newPreparationDialog(t, &program, typed, "")

		runTyped(t, d)

		shown := strings.Join(user.asked, "\n")
		assert.Equal(t, isNamed, strings.Contains(shown, ":PASSWORD"), shown)
		assert.Equal(t, isNamed, strings.Contains(shown, "loopx-rehearsal-"), shown)
	}
}

func TestDeclinedPreparationPrintsTheOtherChoices(t *testing.T) {
	program := newUnpreparedProgram()
	d, user := newPreparationDialog(t, &program, "--postgres=URL cutover --confirm", "Prepare now?")

	runTyped(t, d)

	for _, want := range []string{
		"  pg install --postgres URL --confirm\n",
		"  hook --confirm\n", // --postgres would become the hook's URL for every Goal
		":PASSWORD\n",
		"cutover --tenant default --accept rehearsal_missing --reason 'THE REASON' --postgres URL --confirm\n",
		"cutover --tenant default --accept needs_service_runtime --reason 'THE REASON' --postgres URL --confirm\n",
	} {
		assert.Contains(t, user.unread.String(), want)
	}
}
