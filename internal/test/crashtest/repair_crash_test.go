//go:build faultinject

package crashtest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// mends are the commands that mend what was lost, restored or found wrong, each with what has
// happened to the Goal.
var mends = []struct{ happened, command string }{
	{"selection-gone", "resume"}, {"record-behind", "resume"}, {"back-record-older", "resume"},
	{"record-before-freeze", "resume"}, {"fence-without-record", "abort"}, {"record-gone", "abort"},
	{"found-wrong", "abort"}, {"found-wrong-with-commits", "adopt"}, {"back-found-wrong", "abort"},
	{"rows-gone", "rollback"},
}

// What mends is broken like what it mends: killed before each effect, the printed lines lead out.
func TestMendsBrokenAtEveryEffect(t *testing.T) {
	happened := slices.Concat(stopped, live)
	t.Cleanup(func() { // when all of them ended
		for _, row := range []string{"B published, a step died while being undone", "way back: a step died while being undone"} {
			if _, was := e2e.PositionsMet.Load(row); !was && !testing.Short() {
				t.Errorf("no kill led to %q, which no other walk begins at", row)
			}
		}
	})
	for _, m := range mends {
		p := happened[slices.IndexFunc(happened, func(p mishap) bool { return p.name == m.happened })]
		from := leftoverOf(t, p.from)
		t.Run(m.happened+"/"+m.command, func(t *testing.T) {
			t.Parallel()
			o, line := p.mended(t, from, m.command)
			trace := filepath.Join(t.TempDir(), "trace")
			if got := e2e.StartWithFaults(clitest.Local(t).With("LM_FAULT_TRACE="+trace, "LM_FAULT_ROOT="+o.world.root), line[1:]...).Wait(); got.Exit != 0 {
				t.Fatalf("%v: exit %d %s%s", line, got.Exit, got.Stdout, got.Stderr)
			}
			for i, name := range strings.Split(strings.TrimSpace(string(o.read(trace))), "\n") {
				if testing.Short() && (!changesStoredState(name) || i%3 != 0) { // what turns nothing is left to the long run, too
					continue
				}
				o, line := p.mended(t, from, m.command)
				e2e.StartWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_FAULT=kill:%d", i+1)), line[1:]...).Wait()
				(&crashGoal{t: t, world: o.world}).ageTornLocks()
				if end := o.followAdvice("status"); end != "" {
					t.Fatalf("killed before %q: %s", name, end)
				}
			}
		})
	}
}

// mended is the Goal to which it happened, and the printed line that mends it.
func (p mishap) mended(t *testing.T, from leftover, command string) (*operator, []string) {
	t.Helper()
	o := &operator{t: t, world: from.layOut(t), acknowledged: slices.Clone(from.acknowledged)}
	p.done(o)
	for _, way := range o.runCommand(o.line("status")).Ways {
		if e2e.CommandIn(way.Argv) == command {
			line := o.runCommand(way.Argv).Next.Argv
			if !slices.Contains(line, "--execute") { // it accepts a hold
				line = o.runCommand(line).Next.Argv
			}
			return o, line
		}
	}
	t.Fatalf("status prints no %s", command)
	return nil, nil
}
