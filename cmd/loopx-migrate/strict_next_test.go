package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestStrictStatusLeadsOutOfAnUnfinishedMove(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI("cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes").OK(t)
	user.RunCLI("import --to journal --yes").OK(t)

	next := user.RunCLI("--output json status --strict").Want(t, 6).Next(t)

	assert.Contains(t, next, "cutover")
	user.Run(append(next, "--yes")...).OK(t)
	user.RunCLI("status --strict").OK(t)
}
