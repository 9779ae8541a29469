//go:build interop && linux

package interop

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// waysOut are the commands that lead out of a rollback that died, and the store that
// LoopX goes on with after each.
var waysOut = []struct{ command, authority, store, other string }{
	{"abort", "sqlite_v0", "sqlite:", "file:"}, {"resume", "file_v0", "file:", "sqlite:"},
}

// A rollback that dies before it froze the selector has taken nothing from LoopX, and
// loses nothing of what LoopX commits after that death.
func TestInteropRollbackDiesBeforeItFroze_Slow(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	g.forward()
	g.addsOnce("on-the-target")
	freezes := g.effect("authority/provider-", "rollback")
	promoted := g.save()
	for _, way := range waysOut {
		g.restore(promoted)
		g.killed(freezes, "rollback")
		late := g.addsOnce("after-the-death")
		list := g.list()
		readBy(t, list, "sqlite_v0")
		g.leadsOut(way.command, way.authority, list)
		g.replays(late)
		g.verifyAll(way.store)
	}
}

// A rollback that dies between the frozen selector and the fence in the database
// leaves a Goal that LoopX neither reads nor writes. Resumed, it ends as it would
// have; undone, LoopX goes on with the database.
func TestInteropRollbackDiesFrozen_Slow(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	g.forward()
	g.addsOnce("on-the-target")
	list, history := g.list(), g.export()
	fences := g.effect("engage fence", "rollback")
	promoted := g.save()
	for _, way := range waysOut {
		g.restore(promoted)
		g.killed(fences, "rollback")
		// The first writer takes away the lock file that the dead process left.
		g.add("too-early").WantRefusal(t, 1, "local_authority_selector_invalid")
		g.refusesAll("local_authority_selector_invalid")
		g.leadsOut(way.command, way.authority, list)
		g.matches(history, "")
		g.addsOnce("after-" + way.command)
		g.verifyAll(way.store)
		g.migrate("status").OK(t)
		g.previewAndExecute("cutover", "--to", way.other, "--max-stall=5m")
	}
}

// leadsOut runs a command that ends a rollback that died, and fails unless LoopX then
// reads the same Todos from the store that it names.
func (g goal) leadsOut(command, authority string, list clitest.Result) {
	g.t.Helper()
	g.previewAndExecute(command)
	after := g.list()
	readBy(g.t, after, authority)
	sameList(g.t, list, after)
}
