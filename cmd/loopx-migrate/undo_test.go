//go:build faultinject

package main

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// A cutover from the legacy files fails when the new journal is in LoopX's place, the disk does not let it out again, and
// the command dies. The journal must not take writes: whoever goes on sets it aside.
func TestAJournalThatCannotBeSetAsideStaysClosed(t *testing.T) {
	s := &crashGoal{t: t, world: observer{t: t, root: filepath.Join(t.TempDir(), "runtime")}}
	createMarkdownFiles(s)
	o := operator{t: t, world: s.world, acknowledged: s.acknowledged}
	line := o.runCommand(append(o.line("cutover"), "--to=file:", "--writers-stopped", "--max-stall=1m")).Next.Argv
	journal, entered, dead := s.world.journal(), false, false
	faultio.Interpose(func(e faultio.Effect) error {
		dead = dead || entered && e.Kind == "remove" && strings.Contains(e.Label, "/legacy-writer-fence-")
		switch {
		case dead, entered && strings.HasPrefix(e.Label, journal+" -> "):
			return syscall.EIO
		case e.Kind == "rename" && strings.HasSuffix(e.Label, " -> "+journal):
			if err := e.Do(); err != nil {
				return err
			}
			entered = true
			return syscall.EIO
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	o.runCommand(line)
	faultio.Interpose(nil)
	if accepting := s.world.acceptingStore(); !entered || accepting == "file" {
		t.Fatalf("the journal was in its place: %v; and %q accepts writes", entered, accepting)
	}
	s.world.markLocksStale()
	if end := o.followAdvice("status"); end != "" {
		t.Errorf("a dead end: %s", end)
	}
}
