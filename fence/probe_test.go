package fence

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/manifest"
)

const frozenAnswer = `{"reason_code": "migration_frozen"}`

var errExit = errors.New("exit status 1")

// cannedProbe returns a probe whose command has the given output and error.
func cannedProbe(output string, err error) CommandProbe {
	run := func(context.Context, []string) ([]byte, error) { return []byte(output), err }
	return CommandProbe{By: "model", Clock: time.Now, Run: run}
}

// shellProbe returns a probe that runs a script, and then reports a frozen Goal.
func shellProbe(script string, args ...string) CommandProbe {
	script += "; echo '" + frozenAnswer + "'; exit 3"
	command := append([]string{"/bin/sh", "-c", script}, args...)
	return CommandProbe{By: "model", Arm: "file", Clock: time.Now, Wait: "wait", Command: command}
}

// waitingProbe returns a probe that waits for its input, and then creates a file.
func waitingProbe(file string) CommandProbe {
	return shellProbe(`echo; read -r line || exit 1; echo written > "$0"`, file)
}

// assertInconclusive checks that a probe's result says nothing about the fence.
func assertInconclusive(t *testing.T, result manifest.Probe, err error) {
	t.Helper()
	assert.ErrorAs(t, err, new(*ProbeError))
	assert.False(t, result.Refused, "the write counts as refused by the fence")
}

func TestReadyProcessWritesOnlyWhenProbed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	ready := StartProber(t.Context(), waitingProbe(file))
	require.NoFileExists(t, file, "the process wrote before Probe was called")

	result, err := ready.Probe(t.Context())

	require.NoError(t, err)
	assert.True(t, result.Refused, "the refusal was not recognized")
	assert.Equal(t, "migration_frozen", result.Answer, "wrong reason code")
	assert.FileExists(t, file, "the process did not attempt its write")
}

func TestReadyProcessEndsWithItsContext(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	ctx, cancel := context.WithCancel(t.Context())
	ready := StartProber(ctx, waitingProbe(file))

	cancel()
	<-ready.(*runningProbe).ended

	result, err := ready.Probe(t.Context())
	assertInconclusive(t, result, err)
	assert.NoFileExists(t, file, "the cancelled process wrote")
}

func TestWriterThatSucceedsIsNotRefused(t *testing.T) {
	result, err := cannedProbe(frozenAnswer, nil).Probe(t.Context())

	require.NoError(t, err)
	assert.False(t, result.Refused, "a successful write counts as refused")
}

func TestFailureWithoutAReasonCodeIsInconclusive(t *testing.T) {
	result, err := cannedProbe(`{"error": "out of memory"}`, errExit).Probe(t.Context())

	assertInconclusive(t, result, err)
}

func TestRefusalAfterTheContextEndedIsInconclusive(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for name, prober := range map[string]Prober{
		"function": cannedProbe(frozenAnswer, errExit),
		"process":  StartProber(t.Context(), shellProbe("true")),
	} {
		t.Run(name, func(t *testing.T) {
			result, err := prober.Probe(cancelled)
			assertInconclusive(t, result, err)
		})
	}
}

func TestProgramThatCannotStartIsInconclusive(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "loopx")
	probe := CommandProbe{By: "loopx", Clock: time.Now, Command: []string{missing}}

	result, err := probe.Probe(t.Context())

	assertInconclusive(t, result, err)
	assert.ErrorContains(t, err, "probe by loopx")
}

func TestErrorCodeCountsAsAReasonCode(t *testing.T) {
	result, err := cannedProbe(`{"error_code": "fenced"}`, errExit).Probe(t.Context())

	require.NoError(t, err)
	assert.True(t, result.Refused, "the refusal was not recognized")
	assert.Equal(t, "fenced", result.Answer, "wrong reason code")
}
