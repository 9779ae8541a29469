//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// rehearse rehearses a Goal with a LoopX that works on the copies, and sees that the source is
// left alone to the byte. The report is nil without one.
func rehearse(t *testing.T, dir, goal, loopx string, words ...string) (clitest.Result, *evidence.Rehearsal) {
	t.Helper()
	out, tmp := filepath.Join(t.TempDir(), "rehearsal.json"), t.TempDir() // other tests rehearse meanwhile
	line := append([]string{program(t, built), "--goal-id", goal, "--registry", filepath.Join(dir, "project", ".loopx", "registry.json"),
		"--loopx", loopx, "--output", "json", lockWait, "rehearse", "--operations", "1", "--out", out}, words...)
	before := fixture.TreeHash(t, dir)
	a := testHost(t).With("TMPDIR=" + tmp).RunJSON(line...)
	fixture.Unchanged(t, dir, before)
	if left, err := filepath.Glob(filepath.Join(tmp, "loopx-migrate-rehearsal-*")); err != nil || len(left) > 0 {
		t.Errorf("copies are left: %v, %v", left, err)
	}
	text, err := os.ReadFile(out)
	if os.IsNotExist(err) {
		return a, nil
	}
	clitest.Must(t, err)
	report, err := evidence.DecodeRehearsal(text)
	clitest.Must(t, err)
	return a, report
}

// checked are the arms in which LoopX made a check and found nothing.
func checked(report *evidence.Rehearsal, check string) (arms []string) {
	for _, v := range report.Verdicts {
		if v.By == "loopx" && v.Check == check && v.Outcome == parity.Equal && v.Compared > 0 {
			arms = append(arms, v.Arms...)
		}
	}
	return arms
}

// LoopX reads the Goal before the migration, on each arm and after the way back, and what it writes
// on the promoted copies is what package coordination writes.
func TestRehearsalWithLoopX_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ goal, arms, reads, works string }{
		"goal-file-v1":   {goalID, "sqlite,postgresql", "source file sqlite postgresql sqlite", "file sqlite postgresql"},
		"legacy/complex": {"demo-complex", "file,sqlite", "source legacy file sqlite file sqlite", "file sqlite"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, report := rehearse(t, fixture.Copy(t, name), c.goal, installed.loopx, "--arms", c.arms)
			if a.Exit != 0 || report == nil || report.Result != evidence.Passed || report.Environment.LoopX != newest {
				t.Fatalf("%d %s", a.Exit, a.Text)
			}
			if reads, works := strings.Join(checked(report, "loopx_reads"), " "), strings.Join(checked(report, "loopx_works"), " "); reads != c.reads || works != c.works {
				t.Errorf("LoopX read %q and worked on %q", reads, works)
			}
			if back := checked(report, "loopx_reads_after_rollback"); slices.Contains(back, "postgresql") != strings.Contains(c.arms, "postgresql") {
				t.Errorf("after the rollback LoopX read %v", back)
			}
			if !slices.ContainsFunc(report.NotChecked, func(n evidence.NotChecked) bool { return strings.HasPrefix(n.What, "filtered Todo lists") }) {
				t.Errorf("the omitted comparison is not among %v", report.NotChecked)
			}
		})
	}
}

// A LoopX that lists something else, and one that knows no stores, make the rehearsal fail, by
// arm and field.
func TestRehearsalNamesALoopXThatDiffers_Slow(t *testing.T) {
	t.Parallel()
	spoilt := filepath.Join(t.TempDir(), "loopx")
	script := "#!/bin/sh\n'" + installed.loopx + "' \"$@\" | sed 's/\"claimed_by\":\"agent-south\"/\"claimed_by\":\"agent-north\"/g'\n"
	clitest.Must(t, fixture.WriteExecutable(spoilt, []byte(script), 0o700))
	for name, loopx := range map[string]string{"another claim": spoilt, "LoopX 0.5.2": earlier("0.5.2")} {
		a, report := rehearse(t, fixture.Copy(t, "goal-file-v1"), goalID, loopx, "--arms", "sqlite")
		if name == "another claim" && (a.Exit != 4 || report == nil || report.First == nil || report.First.Field != "claimed_by") {
			t.Errorf("%s: %d %s", name, a.Exit, a.Text)
		}
		if name != "another claim" && a.Exit == 0 {
			t.Errorf("%s: %d %s", name, a.Exit, a.Text)
		}
	}
}

// LoopX's read commands run in the background. One that hangs must not outlive an interrupted rehearsal.
func TestRehearsalInterruptedWhileLoopXReads_Slow(t *testing.T) {
	t.Parallel()
	dir, tmp, scripts := fixture.Copy(t, "goal-file-v1"), t.TempDir(), t.TempDir()
	hanging, pids, out := filepath.Join(scripts, "loopx"), filepath.Join(scripts, "pids"), filepath.Join(scripts, "rehearsal.json")
	script := "#!/bin/sh\ncase \"$*\" in *--role=user*) echo $$ >>'" + pids + "'; exec sleep 900;; esac\nexec '" + installed.loopx + "' \"$@\"\n"
	clitest.Must(t, fixture.WriteExecutable(hanging, []byte(script), 0o700))
	before := fixture.TreeHash(t, dir)
	p := testHost(t).With("TMPDIR="+tmp).Start(program(t, built), "--goal-id", goalID, "--registry", filepath.Join(dir, "project", ".loopx", "registry.json"),
		"--loopx", hanging, "--output", "json", lockWait, "rehearse", "--operations", "1", "--arms", "sqlite", "--out", out)
	readers := func() []string {
		text, _ := os.ReadFile(pids)
		return strings.Fields(string(text))
	}
	clitest.Await(t, "a read command hangs", func() bool { return len(readers()) > 0 })
	p.Signal(os.Interrupt)
	if a := p.WaitJSON(); a.Exit != 130 || a.Reason() != "interrupted" {
		t.Errorf("%d %s", a.Exit, a.Text)
	}
	for _, reader := range readers() {
		if pid, _ := strconv.Atoi(reader); syscall.Kill(pid, 0) == nil {
			t.Errorf("the read command %d still runs", pid)
		}
	}
	if left, err := filepath.Glob(filepath.Join(tmp, "loopx-migrate-rehearsal-*")); err != nil || len(left) > 0 {
		t.Errorf("copies are left: %v, %v", left, err)
	}
	if _, err := os.Stat(out); !os.IsNotExist(err) {
		t.Errorf("a result was written: %v", err)
	}
	fixture.Unchanged(t, dir, before)
}
