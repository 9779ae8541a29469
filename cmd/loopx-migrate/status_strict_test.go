package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestStrictStatusToleratesAGivenUpServerUntilItReturns(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir, g, lose := movedBehindProxy(t)
	lose()
	runJSON(t, 7, withArgs(g, "status", "--strict", "--loopx=none")...)
	previewAndExecute(t, 0, withArgs(g, giveUp...)...)

	run(t, withArgs(g, "status", "--strict", "--loopx=none")...).Want(t, 0, "gave up", "The strict check has passed")
	all := run(t, append(omitFlags(g, "goal-id"), "status", "--all", "--strict", "--loopx=none")...).Want(t, 0, "Notes", "gave up")
	assert.NotContains(t, all.Text, "Needs attention")

	c.port = 0
	run(t, withArgs(c.flags(dir, "t1"), "status", "--strict", "--loopx=none")...).Want(t, 6, "second copy of the Goal is open")
}
