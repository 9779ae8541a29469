package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSwitchWithAValueIsAdvisedLikeThePlainOne(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	for typed, plain := range map[string]string{
		"--writers-stopped --yes=false":                     "--writers-stopped",
		"--writers-stopped --confirm=false --all=false":     "--writers-stopped",
		"--writers-stopped=false --handoff-mode auto --yes": "--handoff-mode auto --yes",
		"--writers-stopped=true --yes=true":                 "--writers-stopped --yes",
		"--all --details=false --writers-stopped=false":     "--all",
	} {
		want := nextCommands(l.RunCLI("cutover --to sqlite "+plain).Want(t, 3).Stderr)
		got := nextCommands(l.RunCLI("cutover --to sqlite "+typed).Want(t, 3).Stderr)
		assert.NotEmpty(t, want)
		assert.Equal(t, want, got, typed)
	}
}

func TestValueThatLooksLikeAFlagIsExecuted(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI(moveToSQLite).OK(t)

	l.RunCLI("rollback --accept legacy_read_only_in_loopx_2_1 --yes --owner=--", "--reason=--loopx is 1.4 here").
		Want(t, 0, "Rolled g00 back")

	l.RunCLI("manifest show").Want(t, 0, "--loopx is 1.4 here")
}
