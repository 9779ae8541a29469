package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
				for n := effects(t, line...); n > 0; n -= stride {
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
		makeJournalGoal(t, dir, "cut-goal", 4)
		g = []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=cut-goal", "--loopx=none"}
	} else {
		dir = t.TempDir()
		writeFile(t, filepath.Join(dir, "STATE.md"), []byte("## Agent Todo\n\n- [ ] [P1] Bake\n  <!-- loopx:todo todo_id=todo_aaaaaaaaaaaa role=agent status=open -->\n"))
		if err := os.Mkdir(filepath.Join(dir, "runtime"), 0o700); err != nil {
			t.Fatal(err)
		}
		g = []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=cut-goal", "--loopx=none", "--state-file=" + filepath.Join(dir, "STATE.md")}
		words = append(words, "--writers-stopped", "--handoff-mode=soft_claim")
		back = append(back, "--accept=legacy_read_only_in_loopx_2_1", "--owner=ops", "--reason=a test")
	}
	if move == "rollback" {
		previewAndExecute(t, 0, withArgs(g, words...)...)
		words = back
	}
	return dir, g, runJSON(t, 0, withArgs(g, words...)...).Next.Argv[1:]
}

func interruptMove(t *testing.T, move, source string, n int) {
	dir, g, line := plannedMove(t, move, source)
	before := storeFiles(t, dir)
	gate := filepath.Join(t.TempDir(), "gate")
	p := startWithFaults(clitest.Local(t).With(fmt.Sprintf("LM_PAUSE=%d:%s", n, gate)), line...)
	p.AwaitPause(gate)
	p.Signal(os.Interrupt)
	writeFile(t, gate, nil)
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
	unfinished := runJSON(t, 0, withArgs(g, "status")...).Facts.State == "unfinished"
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
	writes := source == "Markdown" && !inSQLite || run(t, withArgs(g, "probe-writer")...).Exit == 0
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
