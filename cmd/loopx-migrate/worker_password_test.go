//go:build unix

package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/canary"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

func TestCanaryUsesTheConfiguredPasswordAndTheGoalsTenant_Slow(t *testing.T) {
	t.Parallel()
	m := newServerUserInPostgreSQL(t)
	require.NoError(t, canary.Mark(m.root, "harbour-crane"))
	m.Expect("loopx-migrate canary --goal-id harbour-crane --todos 2", 0, "proved")
}

func TestSoakUsesTheConfiguredPassword_Slow(t *testing.T) {
	t.Parallel()
	m := newServerUser(t)
	m.Sh("loopx-migrate pg install --yes")
	m.Expect("loopx-migrate soak start --store postgresql --tenant soak --days 1 --pace 1h --accelerate 20000", 0, "found exactly once")
}

func TestOnlyWorkersOfThatServerAndRoleGetItsPassword(t *testing.T) {
	const configured = "postgres://ana:hunter2@workers.invalid/shop"
	t.Setenv("LOOPX_MIGRATE_POSTGRES", configured)
	server := pgurl.Conceal(configured)
	hasPassword := func(environment []string) bool { return strings.Contains(strings.Join(environment, " "), "hunter2") }

	assert.True(t, hasPassword(workerEnvironment(server)))
	assert.False(t, hasPassword(workerEnvironment("postgres://ben@workers.invalid/shop")), "another role")
	assert.False(t, hasPassword(workerEnvironment("")), "a local store")
	assert.False(t, hasPassword(childEnvironment()), "any other child, such as LoopX")
}
