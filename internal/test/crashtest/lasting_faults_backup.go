//go:build faultinject && unix

package crashtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// From each effect of a restore, a hand-over or its abort on, a fault lasts through the printed commands.
func TestLastingFaultsInTransfers(t *testing.T) {
	for name, prepare := range transfers() {
		t.Run(name, func(t *testing.T) {
			start := newBackupGoal(t)
			words, before := prepare(start), filepath.Join(t.TempDir(), "before")
			start.check(os.CopyFS(before, os.DirFS(start.world.root)))
			line := start.planned(words...)
			handsBack := words[0] == "restore" && start.tool("status").Facts.State == "handed_over"
			sound := &brokenDisk{t: t, world: start.world}
			if answer := sound.run(line); answer.Exit != 0 {
				t.Fatalf("without a fault: %s: %s", answer.ReasonCode, answer.Sentence)
			}
			eachLastingFault(t, sound.trace, 7, func(t *testing.T, mode faultMode, n int) {
				w := &backupGoal{crashGoal: newCrashGoal(t, start.world.root, nil), place: start.place, operations: start.operations}
				w.check(errors.Join(os.RemoveAll(w.world.root), os.CopyFS(w.world.root, os.DirFS(before))))
				disk := &brokenDisk{t: t, world: w.world, mode: mode, from: n}
				disk.run(line)
				disk.printed(w.typed("status"), func(string) {})
				if !handsBack { // its undo returns the Goal to being handed over, which is frozen
					w.requireSettled(disk, words[0])
				}
				w.finishTransfer(words)
			})
		})
	}
}

// requireSettled fails if the Goal is frozen halfway, unless the fault excuses the wait.
func (w *backupGoal) requireSettled(disk *brokenDisk, command string) {
	w.t.Helper()
	published := slices.Contains(w.onDrive(), "shop.tar.gz")
	needed, frozen := neededForSelector(w.place.Selector())
	if !frozen {
		// The abort of a finished hand-over has accepted that copies of the file exist, and names one that it cannot remove.
		if w.tool("status").Exit == 0 && w.writes("meanwhile") && published && command != "abort" {
			w.t.Error("the Goal takes writes beside the file that hands it over")
		}
		return
	}
	if published || w.tool("status").Facts.State == "handed_over" {
		return // the file has the Goal
	}
	needed = append(needed, effectOn("commit"), effectOn("rename", w.place.Database()), effectOn("remove", w.place.WriterFence()))
	needed = append(needed, neededForLocks(w.place.Root(), w.path("project", ".loopx", "goals", "shop"), w.place.LeaseDir())...)
	if !disk.excuses(needed) {
		w.t.Errorf("the Goal stays frozen, although the fault %+v prevents none of %v", disk.fault, needed)
	}
}

// finishTransfer runs the first printed command after the fault has ended, and the broken one again if it was undone.
func (w *backupGoal) finishTransfer(words []string) {
	w.t.Helper()
	sound := &brokenDisk{t: w.t, world: w.world}
	if status := sound.run(w.typed("status")); status.Facts.State == "unfinished" {
		if answer := sound.execute(status.Next.Argv); w.tool("status").Facts.State == "unfinished" {
			w.t.Fatalf("the printed %s did not finish: %s: %s", e2e.CommandIn(status.Next.Argv), answer.ReasonCode, answer.Sentence)
		}
	}
	switch {
	case words[0] == "export" && slices.Contains(w.onDrive(), "shop.tar.gz"):
		// A work folder that could not be removed stays on the drive, and the answer names it.
		left, _ := filepath.Glob(w.path("drive", ".loopx-migrate-*"))
		for _, folder := range left {
			w.check(os.RemoveAll(folder))
		}
		w.settled()
		return
	case words[0] != "export" && w.tool("status").Exit != 0:
		w.perform(words...)
	}
	w.requireGoalIntact()
}

// A prune never keeps agents from writing, and leaves a record that verifies once it has been finished.
func TestLastingFaultsInAPrune(t *testing.T) {
	prune := []string{"prune"}
	for name, c := range map[string]crashScenario{
		"retired":    {setup: [][]string{toSQLite}, run: prune, ends: "sqlite"},
		"quarantine": {setup: [][]string{toSQLite, {"rollback"}}, run: prune, ends: "file"},
		"markdown":   {files: true, setup: [][]string{filesFreeze, {"import"}, {"abort"}}, run: prune, ends: "legacy"},
	} {
		t.Run(name, func(t *testing.T) {
			from := prepareSmallScenario(t, c)
			if name == "retired" { // only its name gives up the rollback
				found, _ := filepath.Glob(filepath.Join(from.world.root, "authority-transition", "loopx-migrate", "*", "retired", "mig-*"))
				c.run = []string{"prune", "--free", "retired/" + filepath.Base(found[0]), "--accept", "rollback_given_up", "--owner", "ops", "--reason", "known"}
			}
			eachLastingFault(t, traceOf(t, c, from), 3, func(t *testing.T, mode faultMode, n int) {
				m := newFaultedMove(t, c, from)
				m.disk.mode, m.disk.from = mode, n
				m.disk.execute(m.line(c.run...))
				m.commit(c.ends)
				m.disk.printed(m.line("status"), func(string) {})
				if m.world.check(m.acknowledged) != c.ends {
					t.Errorf("%q takes writes", m.world.acceptingStore())
				}
				m.disk.fault = lastingFault{}
				m.finish()
				m.disk.execute(m.line(c.run...))
				if answer := m.disk.run(m.line("manifest", "verify")); answer.Exit != 0 {
					t.Errorf("manifest verify: %s: %s", answer.ReasonCode, answer.Sentence)
				}
			})
		})
	}
}
