//go:build faultinject

package main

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
