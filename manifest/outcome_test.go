package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

var freezeCommand = Command{
	Kind:        "freeze",
	OperationID: "op-1",
	Principal:   "os:a",
	GoalID:      "goal",
	Arguments:   map[string]string{"to": "sqlite"},
}

func successOf(c Command) Outcome {
	return Outcome{
		SchemaVersion: OutcomeSchema,
		Command:       c.Kind,
		OperationID:   c.OperationID,
		Principal:     c.Principal,
		GoalID:        c.GoalID,
		Fingerprint:   authority.DigestOf([]byte("x")),
		ReasonCode:    Done,
	}
}

func refusalOf(c Command, reason string) Outcome {
	outcome := successOf(c)
	outcome.Exit = 3
	outcome.ReasonCode = reason
	return outcome
}

func TestStoreOutcomeKeepsTheFirstOutcome(t *testing.T) {
	f := newFolder(t)
	first := refusalOf(freezeCommand, "first")
	require.NoError(t, f.StoreOutcome(freezeCommand, first))

	require.NoError(t, f.StoreOutcome(freezeCommand, refusalOf(freezeCommand, "second")))

	got, err := f.Outcome(freezeCommand)
	require.NoError(t, err)
	assert.Equal(t, &first, got, "the stored outcome changed")
}

func TestOperationIDsAreSeparateForEachPrincipal(t *testing.T) {
	f := newFolder(t)
	require.NoError(t, f.StoreOutcome(freezeCommand, successOf(freezeCommand)))
	other := freezeCommand
	other.Principal = "os:b"

	got, err := f.Outcome(other)

	require.NoError(t, err)
	assert.Nil(t, got, "another principal's outcome was returned")
}

func TestStoreOutcomeRefusesAResultThatIsNotFinal(t *testing.T) {
	unproved := refusalOf(freezeCommand, "unproved")
	unproved.Exit = 6

	err := newFolder(t).StoreOutcome(freezeCommand, unproved)

	assert.ErrorContains(t, err, "exit status 6 is never stored")
}

// Each file has a valid checksum, but no command can produce it.
func TestInconsistentOutcomeIsRefusedAndNotOverwritten(t *testing.T) {
	for name, edit := range map[string]func(o *Outcome){
		"unknown schema":      func(o *Outcome) { o.SchemaVersion = "another_outcome_v1" },
		"another operation":   func(o *Outcome) { o.OperationID = "op-2" },
		"another principal":   func(o *Outcome) { o.Principal = "os:b" },
		"another Goal":        func(o *Outcome) { o.GoalID = "other" },
		"usage error":         func(o *Outcome) { o.Exit, o.ReasonCode = 2, "usage" },
		"unproved":            func(o *Outcome) { o.Exit, o.ReasonCode = 6, "store_not_as_bound" },
		"unreachable":         func(o *Outcome) { o.Exit, o.ReasonCode = 7, "lock_timeout" },
		"success with exit 3": func(o *Outcome) { o.Exit = 3 },
		"refusal with exit 0": func(o *Outcome) { o.ReasonCode = "wrong_phase" },
		"success with a hold": func(o *Outcome) { o.Holds = []Hold{{Code: "lease_active"}} },
		"no fingerprint":      func(o *Outcome) { o.Fingerprint = authority.Digest{} },
		"no command":          func(o *Outcome) { o.Command = "" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t)
			outcome := successOf(freezeCommand)
			edit(&outcome)
			path := f.outcomePath(freezeCommand)
			require.NoError(t, outcomeFormat.write(path, outcome))
			before := fixture.TreeHash(t, f.Dir())

			_, err := f.Outcome(freezeCommand)
			requireTampered(t, err, path)

			err = f.StoreOutcome(freezeCommand, successOf(freezeCommand))
			requireTampered(t, err, path)

			_, err = f.Verify()
			requireTampered(t, err, path)
			fixture.Unchanged(t, f.Dir(), before)
		})
	}
}

func fingerprintOf(t *testing.T, c Command) authority.Digest {
	t.Helper()
	digest, err := c.Fingerprint()
	require.NoError(t, err)
	return digest
}

func TestFingerprintIgnoresTheOperationID(t *testing.T) {
	retry := freezeCommand
	retry.OperationID = "op-2"

	assert.Equal(t, fingerprintOf(t, freezeCommand), fingerprintOf(t, retry),
		"the operation id changed the fingerprint")
}

func TestFingerprintCoversWhatACommandDoes(t *testing.T) {
	original := fingerprintOf(t, freezeCommand)
	for field, change := range map[string]func(*Command){
		"kind":      func(c *Command) { c.Kind = "import" },
		"principal": func(c *Command) { c.Principal = "os:b" },
		"Goal":      func(c *Command) { c.GoalID = "other" },
		"arguments": func(c *Command) { c.Arguments = map[string]string{"to": "file"} },
	} {
		changed := freezeCommand
		change(&changed)
		assert.NotEqual(t, original, fingerprintOf(t, changed), "the fingerprint omits the %s", field)
	}
}

func TestOutcomesAreListedOldestFirst(t *testing.T) {
	f := newFolder(t)
	var want []Outcome
	for i := range 5 {
		command := freezeCommand
		command.OperationID = fmt.Sprint("op-", i)
		outcome := successOf(command)
		outcome.At = at(i)
		require.NoError(t, f.StoreOutcome(command, outcome))
		want = append(want, outcome)
	}

	got, err := f.Outcomes()

	require.NoError(t, err)
	assert.Equal(t, want, got, "wrong outcomes, or the wrong order")
}

func TestUnreadableOutcomeHidesNoOther(t *testing.T) {
	f := newFolder(t)
	stored := successOf(freezeCommand)
	require.NoError(t, f.StoreOutcome(freezeCommand, stored))
	for _, name := range []string{"0.json", "z.json"} {
		require.NoError(t, os.WriteFile(filepath.Join(f.Dir(), "outcomes", name), nil, 0o600))
	}

	got, err := f.Outcomes()

	assert.ErrorContains(t, err, "0.json")
	assert.Equal(t, []Outcome{stored}, got)
}
