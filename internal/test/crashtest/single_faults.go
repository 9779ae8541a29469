//go:build faultinject && unix

package crashtest

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The files are copied before the freeze. What is written until the locks are taken must be imported all the same.
func TestAWriteAfterTheEarlyCopyIsImported(t *testing.T) {
	s := prepareMarkdownScenario(t, filepath.Join(t.TempDir(), "runtime"))
	o, written := operator{t: t, world: s.world}, false
	line := o.runCommand(append(o.line("cutover"), filesCutover[1:]...)).Next.Argv
	faultio.Interpose(func(e faultio.Effect) error {
		if !written && strings.HasSuffix(e.Label, "maintenance.ts-effect.lock") {
			written = true
			s.world.addTodo("todo_zz_late")
		}
		return e.Do()
	})
	defer faultio.Interpose(nil)
	if answer := o.runCommand(line); answer.Exit != 0 || !written || s.world.check(append(s.acknowledged, "todo_zz_late")) != "sqlite" {
		t.Errorf("%s: %s", answer.ReasonCode, answer.Sentence)
	}
}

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

// A command dies after it published the frozen selector and before it synced the folder. Whoever goes on takes the
// selector for done: he has to sync it first, or a power loss would bring the old one back behind his steps.
func TestWhatADeadCommandDidIsSyncedFirst(t *testing.T) {
	for _, next := range []string{"resume", "abort"} {
		t.Run(next, func(t *testing.T) {
			o := operator{t: t, world: observer{t: t, root: filepath.Join(t.TempDir(), "runtime")}}
			createJournalGoal(t, o.world.root, fixture.History(7, 4, 2, 20))
			selector := filepath.Dir(o.world.selector())
			freeze := o.runCommand(append(o.line("freeze"), "--to", "sqlite:")).Next.Argv
			defer faultio.Interpose(nil)
			dead := false
			faultio.Interpose(func(e faultio.Effect) error {
				if dead = dead || e.Kind == "syncdir" && e.Label == selector; dead {
					return errors.New("killed")
				}
				return e.Do()
			})
			o.runCommand(freeze)
			faultio.Interpose(nil)
			o.world.markLocksStale()
			line := o.runCommand(o.line(next)).Next.Argv
			var effects []string
			faultio.Interpose(func(e faultio.Effect) error {
				if !strings.Contains(e.Label, ".lock") {
					effects = append(effects, e.Kind+" "+e.Label)
				}
				return e.Do()
			})
			if answer := o.runCommand(line); answer.Exit != 0 || !dead {
				t.Fatalf("the selector was synced: %v; then %d %s", !dead, answer.Exit, answer.ReasonCode)
			}
			changed := slices.IndexFunc(effects, func(e string) bool { return strings.HasPrefix(e, "rename ") || strings.HasPrefix(e, "remove ") })
			if synced := slices.Index(effects, "syncdir "+selector); synced < 0 || synced > changed {
				t.Errorf("the first change comes before the sync:\n%s", strings.Join(effects, "\n"))
			}
		})
	}
}

const deadOwner = `{"pid":4194305,"token":"00000000-0000-4000-8000-000000000000"}`

// markLocksStale lets the locks that a dead process left be those of a dead process: it was one of this test, which lives. A lock
// that names nobody gets as old as it has to be.
func (w observer) markLocksStale() {
	err := filepath.WalkDir(w.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !strings.Contains(entry.Name(), ".ts-effect.lock") {
			return err
		}
		return bury(path)
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// bury lets a lock that no process holds open be a dead one's.
func bury(path string) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return nil
	}
	text, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	if json.Valid(text) {
		return os.WriteFile(path, []byte(deadOwner), 0o600)
	}
	old := time.Now().Add(-11 * time.Second)
	return os.Chtimes(path, old, old)
}
