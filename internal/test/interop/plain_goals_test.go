//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// plainGoal is a Goal as an earlier LoopX leaves it after a day of ordinary use: in its default handoff mode,
// with Todos that have no task class, a claim, and one that is done.
type plainGoal struct {
	goal
	loopx05 string
	claimed string
}

// bootstrapped is a new Goal of that release, with two agents.
func bootstrapped(t testing.TB, loopx string, flags ...string) goal {
	t.Helper()
	root := clitest.TempDir(t)
	g := goal{t, filepath.Join(root, "goal"), fixture.SHA256([]byte(goalID))}
	clitest.Must(t, os.MkdirAll(filepath.Join(g.root, "project"), 0o700))
	clitest.Must(t, os.MkdirAll(g.runtime(), 0o700))
	runLoopX(t, append([]string{loopx, "--runtime-root", g.runtime(), "--format", "json", "bootstrap", "--project", filepath.Join(g.root, "project"),
		"--goal-id", goalID, "--objective", "Ship it", "--no-global-sync"}, flags...)).OK(t)
	runLoopX(t, g.releaseArgv(loopx, "configure-goal", "--registered-agent", "agent-north", "--registered-agent", "agent-south", "--execute")).OK(t)
	return g
}

// releaseArgv is a command line of some release for the Goal: its verbs, then its flags.
func (g goal) releaseArgv(loopx string, words ...string) []string {
	flags := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "--") })
	if flags < 0 {
		flags = len(words)
	}
	line := g.loopxArgv(slices.Insert(slices.Clone(words), flags, "--goal-id", goalID)...)
	line[0] = loopx
	return line
}

func newPlainGoal(t testing.TB, release string) plainGoal {
	t.Helper()
	g := plainGoal{goal: bootstrapped(t, earlier(release), "--no-onboarding-scan", "--codex-app-heartbeat", "no"), loopx05: earlier(release)}
	g.claimed = g.adds("[P1] Write the parser")
	g.adds("Only run the soak test after the owner approved")
	done := g.adds("Fix the lexer")
	for id, agent := range map[string]string{g.claimed: "agent-north", done: "agent-south"} {
		g.uses("todo", "claim", "--todo-id", id, "--claimed-by", agent, "--agent-id", agent)
	}
	g.uses("todo", "complete", "--todo-id", done, "--agent-id", "agent-south", "--evidence", "tests pass", "--no-follow-up")
	return g
}

// uses runs a command of the earlier release.
func (g plainGoal) uses(words ...string) clitest.Result {
	g.t.Helper()
	return runLoopX(g.t, g.releaseArgv(g.loopx05, words...)).OK(g.t)
}

func (g plainGoal) adds(text string) (id string) {
	g.t.Helper()
	return g.uses("todo", "add", "--role", "agent", "--text", text).Str("todo_id")
}

// loopxImports takes the Goal out of its files with LoopX's own import.
func (g goal) loopxImports(provider, mode string) {
	g.t.Helper()
	prepared := g.loopx("coordination-shadow", "prepare-import", "--operation-id", "theirs", "--provider", provider, "--target-handoff-mode", mode).OK(g.t)
	g.loopx("coordination-shadow", "apply-import", "--operation-id", "theirs", "--plan-sha256", prepared.Str("cold_import", "plan_sha256"),
		"--writers-stopped", "--execute").OK(g.t)
}

// proposed is the line that a refusal of this program prints when nobody said a mode.
func (g plainGoal) proposed(provider string) []string {
	g.t.Helper()
	said := g.migrate("cutover", "--to", provider+":", "--max-stall", "5m", "--writers-stopped")
	line := said.NextAccepted(g.t)
	if said.Exit != 3 || !slices.Contains(line, "soft_claim") {
		g.t.Fatalf("%q ended with %d: %s", said.Argv, said.Exit, said.Text)
	}
	return line
}

// runAsPrinted runs a line with a name and a reason filled in, and the line that its preview prints.
func (g goal) runAsPrinted(line []string) {
	g.t.Helper()
	for i, word := range line {
		line[i] = strings.NewReplacer("YOUR NAME", "ops", "THE REASON", "known").Replace(word)
	}
	testHost(g.t).RunJSON(testHost(g.t).RunJSON(line...).OK(g.t).Next(g.t)...).OK(g.t)
}

// delivered has LoopX write to every kind of Todo, and fails unless each write shows in the state file.
func (g plainGoal) delivered() {
	g.t.Helper()
	for _, write := range []clitest.Result{
		g.loopx("todo", "add", "--role", "agent", "--text", "More work"),
		g.loopx("todo", "update", "--todo-id", g.claimed, "--agent-id", "agent-north", "--note", "half done"),
		g.loopx("todo", "complete", "--todo-id", g.claimed, "--agent-id", "agent-north", "--evidence", "it was done", "--no-follow-up"),
	} {
		if write.OK(g.t); !regexp.MustCompile(`"projection_delivery": ?"delivered"`).MatchString(write.Text) {
			g.t.Errorf("%q does not show: %s", write.Argv, write.Text)
		}
	}
}

// thereAgain takes the Goal back to its files, where the earlier LoopX goes on, and into a store again.
func (g plainGoal) thereAgain(provider string) {
	g.t.Helper()
	first, there := g.addsOnce("on-the-first-leg"), g.list()
	g.runAsPrinted(g.migrate("rollback").Next(g.t))
	between := g.adds("Work between two stores")
	files := g.list()
	if listed := todosOf(g.t, files); listed[between] == nil || len(listed) != len(todosOf(g.t, there))+1 {
		g.t.Errorf("the files list %d Todos, the store had %d", len(listed), len(todosOf(g.t, there)))
	}
	g.runAsPrinted(g.proposed(provider))
	sameTodos(g.t, files, g.list())
	g.replays(first)
	g.addsOnce("on-the-last-leg")
	g.verifyAll(provider + ":")
}

// TestInteropPlainGoals_Slow: what this program stores first of a Goal is what LoopX's own import stores of it, in
// every field; and an archive, which that import refuses, gets in as well. All that LoopX writes then shows. Each Goal
// goes back and there again by the lines that are printed.
func TestInteropPlainGoals_Slow(t *testing.T) {
	t.Parallel()
	for release, provider := range map[string]string{"0.5.1": "sqlite", "0.5.2": "file"} {
		t.Run(release+" to "+provider, func(t *testing.T) {
			t.Parallel()
			g := newPlainGoal(t, release)
			before := g.save()
			g.loopxImports(provider, "soft_claim")
			theirs := g.export().transactions[0]
			g.restore(before)
			g.runAsPrinted(g.proposed(provider))
			ours := g.export().transactions[0]
			if theirs.Delta == nil || !reflect.DeepEqual(ours.Delta, theirs.Delta) {
				t.Errorf("first stored is\n%v\nLoopX stores\n%v", ours.Delta, theirs.Delta)
			}
			g.delivered()
			g.thereAgain(provider)
			g.restore(before)
			if moved := g.uses("todo", "archive-completed", "--role", "agent", "--max-active-done", "0"); moved.At("moved_count") != 1.0 {
				t.Fatalf("nothing was archived: %s", moved.Text)
			}
			g.runAsPrinted(g.proposed(provider))
			g.delivered()
			g.thereAgain(provider)
		})
	}
	t.Run("2.1.1 to file", func(t *testing.T) { // its Goals are born in SQLite, and no files are to go back to
		t.Parallel()
		g := plainGoal{goal: bootstrapped(t, installed.loopx), loopx05: installed.loopx}
		var answered []clitest.Result
		for i, way := range [][]string{{"cutover", "--to", "file:", "--max-stall", "5m"}, {"rollback"}, {"cutover", "--to", "file:", "--max-stall", "5m"}} {
			answered = append(answered, g.addsOnce(fmt.Sprintf("on-leg-%d", i)))
			before := g.list()
			g.previewAndExecute(way...)
			sameTodos(t, before, g.list())
			for _, first := range answered {
				g.replays(first)
			}
		}
		g.verifyAll("file:")
	})
}
