//go:build interop && linux

package interop

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The other tests have raised limits. This one is serial, so that they do not slow it down.
func TestSmallGoalMovesWithinTheRealDefaultLimits(t *testing.T) {
	owner, _ := turnCondition{inMarkdown: true}.prepare(t)
	program := fixture.ProgramWithRealLimits(t, "loopx-migrate")

	for _, move := range []string{"--to sqlite --writers-stopped --handoff-mode soft_claim", "--to file"} {
		owner.Expect(program+" cutover --yes "+move, 0, "checked with LoopX", "Agents can work")
	}
}
