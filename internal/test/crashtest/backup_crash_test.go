//go:build faultinject

package crashtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Each effect of a restore, a hand-over and its abort is broken in a real process. An agent then
// tries to write, and the operator goes on by the same command, a new one, resume or abort.
func TestEveryEffectOfABackupBroken(t *testing.T) {
	for name, prepare := range transfers() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newBackupGoal(t)
			words := prepare(w)
			line, operations, before := w.planned(words...), w.operations, filepath.Join(t.TempDir(), "before")
			w.check(os.CopyFS(before, os.DirFS(w.world.root)))
			trace := filepath.Join(t.TempDir(), "trace")
			if r := w.exec([]string{"LM_FAULT_TRACE=" + trace}, line); r.Exit != 0 {
				t.Fatalf("%s: %s", r.ReasonCode, r.Sentence)
			}
			effects, err := os.ReadFile(trace)
			w.check(err)
			for i, fault := range backupFaults(strings.Split(strings.TrimSpace(string(effects)), "\n")) {
				t.Run(fault, func(t *testing.T) {
					w := &backupGoal{crashGoal: newCrashGoal(t, w.world.root, nil), place: w.place, operations: operations}
					w.check(errors.Join(os.RemoveAll(w.world.root), os.CopyFS(w.world.root, os.DirFS(before))))
					w.breakAndRecover(words, line, fault, i)
				})
			}
		})
	}
}

// backupFaults breaks every effect but those on locks. The short run takes every third of those that turn something.
func backupFaults(effects []string) (faults []string) {
	for i, effect := range effects {
		if testing.Short() && !changesStoredState(effect) || strings.Contains(effect, ".lock") {
			continue
		}
		faults = append(faults, fmt.Sprintf("kill:%d", i+1), fmt.Sprintf("error:%d:%s", i+1, []string{"EIO", "ENOSPC"}[i%2]))
		if changesStoredState(effect) && !testing.Short() {
			faults = append(faults, fmt.Sprintf("lost:%d:EIO", i+1))
		}
	}
	if !testing.Short() {
		return faults
	}
	var sample []string
	for i := 0; i < len(faults); i += 3 {
		sample = append(sample, faults[i])
	}
	return sample
}

func (w *backupGoal) breakAndRecover(words, line []string, fault string, n int) {
	w.execOnce([]string{"LM_FAULT=" + fault}, line)
	if w.writes("meanwhile") && slices.Contains(w.onDrive(), "shop.tar.gz") {
		w.t.Fatal("the Goal takes writes beside the file that hands it over")
	}
	interrupted := w.tool("status").Facts.State == "unfinished"
	switch {
	case !interrupted || n%3 == 0:
		if r := w.exec(nil, line); r.Exit != 0 && w.tool("status").Exit != 0 { // a refusal is the stored outcome of that operation
			w.perform(words...)
		}
	case n%3 == 1 && words[0] == "restore":
		w.perform(words...)
	case n%3 == 1:
		w.perform("abort")
	default:
		w.perform("resume")
	}
	if words[0] == "export" {
		w.settled()
	} else if w.requireGoalIntact(); len(w.onDrive()) > 0 {
		w.t.Errorf("the drive still has %q", w.onDrive())
	}
	if words[0] == "restore" && filepath.Base(words[1]) == "shop.tar.gz" { // it was handed back
		kept, _ := filepath.Glob(filepath.Join(w.place.Migration(), "quarantine", "*", "project", ".loopx", "goals", "shop", "plan"))
		if text, err := os.ReadFile(w.note("plan/today")); string(text) != "theirs" || len(kept) == 0 {
			w.t.Errorf("the sender's note is %q, and this host's is in %q: %v", text, kept, err)
		}
	}
}

// A store that lacks commits still takes writes. One that comes between a kill and resume must not be quarantined unasked.
func TestARestoreIsNotResumedOverALaterCommit(t *testing.T) {
	w := newBackupGoal(t)
	w.perform("restore", w.path("loopx.tar.gz"))
	older, err := os.ReadFile(w.place.Database())
	w.check(err)
	w.writes("lost")
	w.tool("status")
	w.check(os.WriteFile(w.place.Database(), older, 0o600))
	killed := w.execOnce([]string{"LM_FAULT=kill-after:1", "LM_FAULT_OP=rename", "LM_FAULT_MATCH=transfer.json"}, w.planned("restore", w.path("loopx.tar.gz")))
	if !killed.killed || !w.writes("meanwhile") {
		t.Fatal("the restore was not killed before it froze the Goal")
	}
	if r := w.tool("resume", "--yes"); r.ReasonCode != "step_unfinished" || !strings.Contains(r.Sentence, "the Goal has changed since") {
		t.Errorf("resume: %s: %s", r.ReasonCode, r.Sentence)
	}
	w.perform("abort")
	if !w.writes("afterwards") {
		t.Error("the store was replaced or frozen")
	}
}

func TestAStaleHandOverIsNotPublished(t *testing.T) {
	w := newBackupGoal(t)
	w.perform("restore", w.path("loopx.tar.gz"))
	w.perform("cutover", "--to", "file", "--max-stall", "5m") // a journal has no fence of its own
	w.execOnce([]string{"LM_FAULT=kill-after:2", "LM_FAULT_OP=rename", "LM_FAULT_MATCH=transfer.json"}, w.planned("export", "--to", "backup:"+w.file(), "--hand-over"))
	_, err := testwriter.Mark(t.Context(), stores.Opener{}, (&storeops.Goal{Place: w.place}).Ref(authority.KindFile, driver.AccessWrite), "behind-the-fence", "test_event_v0")
	w.check(err)
	if r := w.tool("resume", "--yes"); r.ReasonCode != "step_unfinished" || slices.Contains(w.onDrive(), "shop.tar.gz") {
		t.Errorf("resume answered %s, and the drive has %q", r.ReasonCode, w.onDrive())
	}
}
