package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// Ctrl-C comes before each durable effect of a move in turn. The last words are held against the
// files, and against a writer.
func TestInterruptAtEveryEffect_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, move := range []string{"cutover", "rollback"} {
		for _, source := range []string{"journal", "Markdown"} {
			stride := 1
			if !fixture.Long() {
				if stride = 41; source == "Markdown" {
					continue
				}
			}
			t.Run(move+"/"+source, func(t *testing.T) {
				t.Parallel()
				_, _, line := plannedMove(t, move, source)
				for n := e2e.Effects(t, line...); n > 0; n -= stride {
					interruptMove(t, move, source, n)
				}
			})
		}
	}
}

func plannedMove(t *testing.T, move, source string) (dir string, g, line []string) {
	words := []string{"cutover", "--to=sqlite:", "--max-stall=5m"}
	back := []string{"rollback"}
	if source == "journal" {
		dir = fixture.Case(t, "67-promote-gives-up-cleanly")
		e2e.MakeJournalGoal(t, dir, "cut-goal", 4)
		g = []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=cut-goal", "--loopx=none"}
	} else {
		dir = t.TempDir()
		e2e.WriteFile(t, filepath.Join(dir, "STATE.md"), []byte("## Agent Todo\n\n- [ ] [P1] Bake\n  <!-- loopx:todo todo_id=todo_aaaaaaaaaaaa role=agent status=open -->\n"))
		if err := os.Mkdir(filepath.Join(dir, "runtime"), 0o700); err != nil {
			t.Fatal(err)
		}
		g = []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=cut-goal", "--loopx=none", "--state-file=" + filepath.Join(dir, "STATE.md")}
		words = append(words, "--writers-stopped", "--handoff-mode=soft_claim")
		back = append(back, "--accept=legacy_read_only_in_loopx_2_1", "--owner=ops", "--reason=a test")
	}
	if move == "rollback" {
		e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, words...)...)
		words = back
	}
	return dir, g, e2e.RunJSON(t, 0, e2e.WithArgs(g, words...)...).Next.Argv[1:]
}

func interruptMove(t *testing.T, move, source string, n int) {
	dir, g, line := plannedMove(t, move, source)
	before := storeFiles(t, dir)
	gate := filepath.Join(t.TempDir(), "gate")
	p := e2e.StartWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_PAUSE=%d:%s", n, gate)), line...)
	p.AwaitPause(gate)
	p.Signal(os.Interrupt)
	e2e.WriteFile(t, gate, nil)
	ended := p.Wait()
	var got struct {
		Sentence string
		Exit     int
		Facts    struct {
			Health struct {
				Answer string `json:"agents_can_work"`
			}
		}
	}
	ended.Decode(t, &got)
	if got.Exit != 0 && got.Exit != 130 {
		t.Fatalf("effect %d: want exit status 0 or 130\n%s", n, ended)
	}
	selectors, _ := filepath.Glob(filepath.Join(dir, "runtime", "authority", "provider-*.json"))
	inSQLite := false
	for _, selector := range selectors {
		var named struct{ Provider string }
		text, _ := os.ReadFile(selector)
		inSQLite = json.Unmarshal(text, &named) == nil && named.Provider == "sqlite"
	}
	moved := inSQLite == (move == "cutover")
	unfinished := e2e.RunJSON(t, 0, e2e.WithArgs(g, "status")...).Facts.State == "unfinished"
	var truthful bool
	switch said := got.Sentence; {
	case got.Exit == 0, strings.HasSuffix(said, " is done"):
		truthful = moved && !unfinished
	case strings.Contains(said, "has moved"):
		truthful = moved && unfinished
	case strings.Contains(said, "is unfinished"):
		truthful = !moved && unfinished
	case strings.Contains(said, "was undone"):
		truthful = !moved && !unfinished
	case strings.Contains(said, "nothing was changed"):
		truthful = !moved && !unfinished && storeFiles(t, dir) == before
	}
	writes := source == "Markdown" && !inSQLite || e2e.Run(t, e2e.WithArgs(g, "probe-writer")...).Exit == 0
	if !truthful || writes != (got.Facts.Health.Answer == "yes") {
		t.Errorf("effect %d: moved %v, unfinished %v, writable %v, but it says %q and %q", n, moved, unfinished, writes, got.Sentence, got.Facts.Health.Answer)
	}
}

// storeFiles lists the stores, selectors and state files below a directory, copies included, with their sizes.
func storeFiles(t *testing.T, dir string) (list string) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if name := entry.Name(); err == nil && !strings.Contains(name, "lock") && (strings.HasPrefix(name, "authority-") || strings.HasPrefix(name, "provider-") || name == "STATE.md") {
			list += fmt.Sprintln(path, info.Size())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// Whatever asks a command on disposable copies to stop, a terminal that went away too: it
// ends with 130 and removes what it made.
func TestStoppedOnCopies(t *testing.T) {
	// A signal that the tests themselves were started to ignore, as by nohup, a program they
	// start would ignore too; one that they handle it gets with its default.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGINT, syscall.SIGHUP)
	defer signal.Stop(handled)
	for name, c := range map[string]struct {
		asked syscall.Signal
		begun string // below the folder for temporary files, once the command is at work
		line  []string
	}{
		"demo by INT":     {syscall.SIGINT, "loopx-migrate-demo-*/runtime/authority-transition", []string{"demo"}},
		"demo by HUP":     {syscall.SIGHUP, "loopx-migrate-demo-*/runtime/authority-transition", []string{"demo"}},
		"canary by INT":   {syscall.SIGINT, "loopx-migrate-*/canary-*.jsonl", []string{"canary", "--store=file", "--todos=2"}},
		"rehearse by HUP": {syscall.SIGHUP, "loopx-migrate-rehearsal-*/sqlite", nil},
	} {
		t.Run(name, func(t *testing.T) {
			if c.line == nil {
				root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
				c.line = []string{"--runtime-root=" + root, "--goal-id=harbour-crane", "rehearse"}
			}
			if exit, said := askedToStop(t, c.asked, c.begun, c.line); exit != 130 {
				t.Errorf("exit %d\n%s", exit, said)
			}
		})
	}
}

// A command that was started to outlive its terminal, as by nohup, is not stopped by its end.
func TestNotStoppedUnderNohup_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	signal.Ignore(syscall.SIGHUP)
	defer signal.Reset(syscall.SIGHUP)
	if exit, said := askedToStop(t, syscall.SIGHUP, "loopx-migrate-demo-*/runtime/authority-transition", []string{"demo"}); exit != 0 {
		t.Errorf("exit %d\n%s", exit, said)
	}
}

// askedToStop sends a signal to a command once a name appears below its folder for temporary
// files, and returns how it ended and what it complained of. Nothing may be left in the folder.
func askedToStop(t *testing.T, asked syscall.Signal, begun string, line []string) (exit int, said string) {
	t.Helper()
	dir := t.TempDir()
	p := e2e.StartOn(clitest.Local(t).With("TMPDIR="+dir), line...)
	clitest.Await(t, begun+" appears", func() bool {
		found, err := filepath.Glob(filepath.Join(dir, begun))
		return err == nil && len(found) > 0
	})
	p.Signal(asked)
	ended := p.Wait()
	if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	return ended.Exit, ended.Stderr
}
