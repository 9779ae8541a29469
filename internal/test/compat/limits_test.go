//go:build compat

package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// unlimited is the last release without the file limits.
const unlimited = "1e0fbee"

// oversize puts a legacy Goal beyond today's limits of check boxes and of a lease file, and if it
// is to be huge also beyond those of bytes and lines. It returns the state file.
func oversize(g *goal, huge bool) string {
	prose := "\n## Attachments\n\n" + strings.Repeat("[x]", 400_000) + "\n"
	if huge {
		prose += strings.Repeat("\n", 1_000_000) + strings.Repeat("A", 16<<20) + "\n"
	}
	state := read(g.t, g.data) + prose
	check(g.t, os.WriteFile(onlyMatch(g.t, g.data), []byte(state), 0o600))
	leases := g.dir + "/runtime/goals/demo-complex/task-leases"
	check(g.t, os.MkdirAll(leases, 0o700))
	lease := `{"goal_id":"demo-complex","todo_id":"todo_long_gone","status":"released"}` + strings.Repeat(" ", 1<<20)
	check(g.t, os.WriteFile(leases+"/todo_long_gone.json", []byte(lease), 0o600))
	return state
}

// readManifest reads the manifest without either program.
func (g *goal) readManifest() (m struct {
	Phase  string
	Intent *struct{}
}) {
	sealed := struct{ Body any }{&m}
	check(g.t, json.Unmarshal([]byte(read(g.t, g.dir+"/runtime/authority-transition/loopx-migrate/*/manifest.json")), &sealed))
	return m
}

// finishAndRollBack continues with today's program, until the Goal is in its files again.
func (g *goal) finishAndRollBack(now, state string) {
	g.program = fixture.Program(g.t, "loopx-migrate")
	if a := g.run("status", "status"); a.Exit != 0 && a.Reason != "migration_frozen" && a.Reason != "step_unfinished" {
		g.t.Errorf("status:\n%s", a.text)
	}
	if g.steps(now); g.readManifest().Phase == "promoted" {
		g.succeed("status", "status")
		g.steps("project rollback")
	}
	g.succeed("status", "status")
	g.succeed("verify", "manifest", "verify")
	if read(g.t, g.data) != state {
		g.t.Error("the state file is not what it was")
	}
	if a := g.run("again", slices.Concat([]string{"cutover"}, g.to)...); a.Reason != "file_too_large" {
		g.t.Errorf("a new migration:\n%s", a.text)
	}
}

func TestGoalsBeyondTheLimitsLeftInEachPhase(t *testing.T) {
	t.Parallel()
	for _, h := range handovers {
		short := h.name == "frozen/finish"
		if h.then == "ahead" || h.now == "cutover" || !short && !fixture.Long() {
			continue // legacy files are not copied ahead, and no new migration begins beyond the limits
		}
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			g := newGoal(t, released.Program(t, unlimited, "loopx-migrate"), route{"legacy", "sqlite"})
			state := oversize(g, short && fixture.Long())
			g.steps(h.then)
			g.finishAndRollBack(h.now, state)
		})
	}
}

// The other phases last only while a command runs: the release is killed after each write of its manifest.
func TestGoalsBeyondTheLimitsLeftInTheMiddleOfACommand(t *testing.T) {
	if !fixture.Long() {
		return
	}
	t.Parallel()
	seen := map[string]bool{}
	for command, before := range map[string]string{"cutover": "", "rollback": "cutover"} {
		run := func(fault string) (g *goal, state string, err error) {
			g = newGoal(t, released.Program(t, unlimited, "loopx-migrate", "faultinject"), route{"legacy", "sqlite"})
			state = oversize(g, false)
			g.steps(before)
			var flags []string
			if command == "cutover" {
				flags = slices.Concat(g.to, []string{"--max-stall", "1h"})
			}
			process := exec.Command(g.program, g.previewOnly(command, flags...)...)
			process.Dir, process.Env = g.dir, slices.Concat(g.env, []string{fault, "LM_FAULT_OP=rename"})
			return g, state, process.Run()
		}
		trace := filepath.Join(t.TempDir(), "renames")
		_, _, err := run("LM_FAULT_TRACE=" + trace)
		check(t, err)
		for rename := range strings.Lines(read(t, trace)) {
			if !strings.Contains(rename, "manifest.json") {
				continue
			}
			g, state, err := run("LM_FAULT=kill-after:" + strings.Fields(rename)[0])
			if err == nil {
				t.Fatalf("%s was not killed after %s", command, rename)
			}
			seen[g.readManifest().Phase] = true
			now := ""
			if g.readManifest().Intent != nil {
				now = "resume"
			}
			g.finishAndRollBack(now, state)
		}
	}
	for _, phase := range []string{"planned", "promoted", "target_fenced", "exported", "rolled_back"} {
		if !seen[phase] {
			t.Errorf("no command was killed in phase %s, only in %v", phase, seen)
		}
	}
}
