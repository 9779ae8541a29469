package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
)

func TestEveryCommandHasOnePreflightRule(t *testing.T) {
	root := (&env{}).rootCommand()
	declared := []string{root.Name, "export --hand-over"}
	for _, c := range root.Subcommands {
		declared = append(declared, c.Name)
		for _, sub := range c.Subcommands {
			declared = append(declared, c.Name+" "+sub.Name)
		}
	}
	assert.ElementsMatch(t, declared, preflight.ListCommands(), "add the command to preflight/rules.go")
}
