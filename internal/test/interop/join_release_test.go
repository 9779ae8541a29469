//go:build interop && linux

package interop

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestInteropJoinRefusesALoopXThatCannotReadTheGoal(t *testing.T) {
	t.Parallel()
	desk, laptop, later := newUser(t), newUser(t), laterLoopX(t)
	desk.Run(later, "bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Ship it").OK(t)
	address, _ := desk.serve(program(t, built), "127.0.0.1:0")
	invitation := desk.migrate("invite", "laptop", "--address", address).OK(t).Str("facts", "invitation")
	joinWith := func(loopx string) clitest.Result {
		const script = `echo "$1" | "$0" --output=json --loopx "$2" join`
		return laptop.RunJSON("sh", "-c", script, program(t, built), invitation, loopx)
	}
	before := fixture.TreeHash(t, laptop.Home)

	joinWith(earlier(packaged)).Want(t, 3, "loopx_too_old", "material_change_scope; upgrade LoopX to 2.4.0")

	fixture.Unchanged(t, laptop.Home, before)
	joinWith(later).OK(t)
}
