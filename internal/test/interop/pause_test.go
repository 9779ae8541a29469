//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// saved is a copy of all that stands in a Goal's folder.
type saved struct{ at string }

func (g goal) save() saved {
	g.t.Helper()
	s := saved{filepath.Join(g.t.TempDir(), "goal")}
	copyTree(g.t, g.root, s.at)
	return s
}

// restore puts the Goal back to what was saved, at the same place: the record of a
// migration is bound to it.
func (g goal) restore(s saved) {
	g.t.Helper()
	clitest.Must(g.t, os.RemoveAll(g.root))
	copyTree(g.t, s.at, g.root)
}

// copyTree copies a folder with the times of its files: LoopX's status compares them.
func copyTree(t testing.TB, from, to string) {
	t.Helper()
	clitest.Local(t).Run("cp", "-a", from, to).OK(t)
}

// effect is the number of the durable effect of a command before which it is to be
// stopped: the first one whose trace holds the text. For that the command runs to its
// end, and the Goal is put back.
func (g goal) effect(text string, words ...string) int {
	g.t.Helper()
	before := g.save()
	trace := filepath.Join(g.t.TempDir(), "trace")
	line := g.preview(broken, words...)
	testHost(g.t).With("LM_FAULT_TRACE="+trace, "LM_FAULT_ROOT="+g.runtime()).RunJSON(line...).OK(g.t)
	g.restore(before)
	effects, err := os.ReadFile(trace)
	clitest.Must(g.t, err)
	for i, effect := range strings.Split(string(effects), "\n") {
		if strings.Contains(effect, text) {
			return i + 1
		}
	}
	g.t.Fatalf("%v has no effect %q:\n%s", words, text, effects)
	return 0
}

// killed previews a command and kills the process that executes it before an effect.
func (g goal) killed(effect int, words ...string) {
	g.t.Helper()
	a := testHost(g.t).With(fmt.Sprintf("LM_FAULT=kill:%d", effect)).RunJSON(g.preview(broken, words...)...)
	if !a.Killed() {
		g.t.Fatalf("%v was not killed at effect %d\n%s", words, effect, a)
	}
}

// paused is a command of this program that waits before one of its effects.
type paused struct {
	*clitest.Process
	gate string
}

func (g goal) paused(effect int, words ...string) paused {
	g.t.Helper()
	gate := filepath.Join(g.t.TempDir(), "gate")
	line := g.preview(broken, words...)
	p := paused{testHost(g.t).With(fmt.Sprintf("LM_PAUSE=%d:%s", effect, gate)).Start(line...), gate}
	p.AwaitPause(gate)
	return p
}

// resume lets it go on and returns its answer.
func (p paused) resume(t testing.TB) clitest.Result {
	t.Helper()
	clitest.Must(t, os.WriteFile(p.gate, nil, 0o600))
	return p.WaitJSON()
}

// tree is what stands in the Goal's folder.
func (g goal) tree() fixture.Tree { g.t.Helper(); return fixture.TreeHash(g.t, g.root) }
