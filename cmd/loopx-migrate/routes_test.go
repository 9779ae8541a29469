package main

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// This is the race detector's tour of the engine: the test's own binary is the program.
func TestOneMoveAndRollbackOnEachRoute_Slow(t *testing.T) {
	t.Parallel()
	server := e2e.NewServerUser(t)
	server.RunCLI("pg install --yes").OK(t)
	user := e2e.NewManyGoals(t, 1).With(server.Env...)
	names := map[string]string{"file": "journal", "sqlite": "SQLite", "postgres": "PostgreSQL"}
	flags := "--writers-stopped --handoff-mode soft_claim"
	rollback := "rollback --yes --accept legacy_read_only_in_loopx_2_1 --reason test"
	move := func(target string) {
		command := "cutover --yes --to " + target + " " + flags
		if target == "postgres" {
			command += " --tenant acme --accept needs_service_runtime --accept rehearsal_missing --reason test"
		}
		user.RunCLI(command).Want(t, 0, "Migrated g00", names[target])
	}
	// Each row tries its targets from one source, and stays in the last.
	for _, row := range []string{"postgres sqlite file", "postgres sqlite", "file postgres", "file sqlite"} {
		targets := strings.Fields(row)
		for _, target := range targets {
			move(target)
			user.RunCLI(rollback).Want(t, 0, "Rolled g00 back")
		}
		move(targets[len(targets)-1])
		flags = ""
		rollback = "rollback --yes"
	}
	user.RunCLI("manifest verify").OK(t)
}
