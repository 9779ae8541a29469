package output_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

func TestHarmfulStepIsAdvisedOnlyIfTheFindingDoesNotDependOnTheShell(t *testing.T) {
	advisedAfter := func(cause error, step string) string {
		refusal := failure.Unreachable("selected_store_unreadable", "PostgreSQL could not be read", cause)
		a := &output.Answer{Command: "status", Refusal: refusal}
		a.SetNext(output.NextStep{Argv: strings.Fields(step)})
		lines := output.Lines{Words: []string{"status"}, Served: func() (url, tenant string) { return "", "" }}
		lines.AdviseAfterFailure(a)
		return strings.Join(a.Next, " ")
	}
	shell := &login.ShellError{Cause: "this shell has PGSSLMODE", Remedy: "unset PGSSLMODE"}

	for _, step := range []string{
		"restore night.tar.gz", "adopt", "hook --remove", "pg install", "rollback --accept server_lost:acme",
	} {
		assert.Equal(t, "status", advisedAfter(shell, step), step)
		assert.Equal(t, step, advisedAfter(assert.AnError, step), "a real fault has lost its remedy")
	}
	assert.Equal(t, "resume", advisedAfter(shell, "resume"), "a harmless step was dropped")
}
