package crashtest

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// TestLeftovers_Slow asks the same of every Goal that a kill left behind, and TestEveryGoalThereAndBack_Slow goes by the line
// where the files are the authority.
func TestInspectAgreesWithItsLine(t *testing.T) {
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := fixture.Copy(t, name)
			o := operator{t: t, world: observer{root: root}}
			o.agrees(append([]string{"loopx-migrate", "--output=json"}, e2e.WithArgs(e2e.GoalFlags(root, fixture.HistoryGoal), "inspect")...))
		})
	}
}

// notYetTrue are the leftovers and positions where status answers 0 although nobody can write. One
// where it does so no more fails the test until it is taken from here.
var notYetTrue []string

// Status answers 0 only where a writer that keeps LoopX's rules can write.
func TestStatusAnswersForTheWriter_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	answers := func(name string, from leftover, done func(*operator)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := operator{t: t, world: from.layOut(t), acknowledged: from.acknowledged}
			done(&o)
			untrue := o.runCommand(o.line("status")).Exit == 0 && o.world.writable() == ""
			if known := slices.Contains(notYetTrue, name); untrue != known {
				t.Errorf("status answers 0 and nobody can write: %v, known: %v", untrue, known)
			}
		})
	}
	for _, l := range loadLeftovers(t) {
		answers(l.name, l, func(*operator) {})
	}
	for _, p := range slices.Concat(stopped, live) {
		answers(p.name, leftoverOf(t, p.from), p.done)
	}
}
