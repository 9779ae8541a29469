//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
)

func (c computer) put(path, text string) {
	c.t.Helper()
	must(c.t, os.WriteFile(filepath.Join(c.project, path), []byte(text), 0o600))
}

func (c computer) text(path string) string {
	c.t.Helper()
	text, err := os.ReadFile(filepath.Join(c.project, path))
	must(c.t, err)
	return string(text)
}

func (c computer) addsTodo(id, text string, flags ...string) answer {
	c.t.Helper()
	return c.loopx(append([]string{"todo", "add", "--goal-id", id, "--role", "agent", "--text", text}, flags...)...).done(c.t)
}

func (c computer) exports(flags ...string) string {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "goal.tar.gz")
	c.tool(append([]string{"export", "--to", "backup:" + file, "--yes"}, flags...)...).done(c.t)
	return file
}

// takesTheOtherVersions runs the command that a restore has printed for that.
func (c computer) takesTheOtherVersions(restored answer) {
	c.t.Helper()
	words, _ := restored.at("facts", "take_other_versions").([]any)
	var argv []string
	for _, word := range words {
		argv = append(argv, fmt.Sprint(word))
	}
	if argv == nil {
		c.t.Fatalf("no command takes the other versions: %s", restored.text)
	}
	c.run(append(argv, "--yes")...).done(c.t)
}

func says(t testing.TB, a answer, words ...string) {
	t.Helper()
	for _, word := range words {
		if word, absent := strings.CutPrefix(word, "!"); strings.Contains(a.text, word) == absent {
			t.Errorf("%q: want %q present: %t\n%.3000s", a.argv, word, !absent, a.text)
		}
	}
}

const goalFolder = ".loopx/goals/" + goalID

// TestInteropRestoreAfterAnAgentWrote damages a Goal, and lets an agent write before the owner notices.
func TestInteropRestoreAfterAnAgentWrote(t *testing.T) {
	t.Parallel()
	c := newComputer(t)
	c.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Lift containers").done(t)
	c.editProse("## Non-Goals\n", "## Non-Goals\n\n- Never touch the brakes.\n")
	c.loopx("operator-gate", "--goal-id", goalID, "--decision", "reject", "--reason-summary", "Storm").done(t)
	c.put(goalFolder+"/notes.md", "The rope is new.\n")
	file := c.exports()

	must(t, os.Remove(c.stateFile()))
	must(t, os.RemoveAll(filepath.Join(c.home, ".loopx", "goals", goalID)))
	c.put(goalFolder+"/notes.md", "Overwritten.\n")
	c.addsTodo(goalID, "Written in between")
	if !strings.Contains(c.text(goalFolder+"/ACTIVE_GOAL_STATE.md"), "Recovered Todo projection") {
		t.Fatal("LoopX no longer writes a stub")
	}
	restored := c.tool("restore", file, "--yes").done(t)
	says(t, restored, "notes.md: this host's stays", "!lacks nothing")
	if state := c.text(goalFolder + "/ACTIVE_GOAL_STATE.md"); !strings.Contains(state, "brakes") || !strings.Contains(state, "Written in between") {
		t.Errorf("the state file is\n%s", state)
	}
	says(t, c.loopx("quota", "should-run", "--goal-id", goalID), "operator_gate_rejected")
	if c.takesTheOtherVersions(restored); c.text(goalFolder+"/notes.md") != "The rope is new.\n" {
		t.Errorf("the notes are %q", c.text(goalFolder+"/notes.md"))
	}
}

func TestLongRestoreAfterAnAgentWrote(t *testing.T) {
	t.Parallel()
	born := func(t *testing.T) computer {
		c := newComputer(t)
		c.git("init", "-q")
		c.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Lift containers").done(t)
		return c
	}
	for name, situation := range map[string]func(*testing.T){
		"git clean": func(t *testing.T) {
			c := born(t)
			want, file := c.loopx("quota", "should-run", "--goal-id", goalID).done(t), c.exports()
			c.git("clean", "-qxdf")
			c.addsTodo(goalID, "Written in between")
			c.tool("restore", file, "--yes").done(t)
			got := c.loopx("quota", "should-run", "--goal-id", goalID).done(t)
			says(t, got, "Written in between")
			if !strings.Contains(c.text(goalFolder+"/ACTIVE_GOAL_STATE.md"), "> Lift containers") || fmt.Sprint(got.at("goal_boundary", "guards")) != fmt.Sprint(want.at("goal_boundary", "guards")) {
				t.Errorf("the prose or the guards are lost: %s", got.text)
			}
		},
		// The same commands without the loss give the expected answers.
		"the run history is lost": func(t *testing.T) {
			for _, lane := range [][]string{nil, {"--agent-id", "ana"}} {
				var answers []string
				for _, lost := range []bool{false, true} {
					c := born(t)
					c.loopx("register-agent", "--goal-id", goalID, "--agent-id", "ana", "--execute").done(t)
					c.loopx("operator-gate", "--goal-id", goalID, "--decision", "reject", "--reason-summary", "Storm").done(t)
					file := c.exports()
					if lost {
						must(t, os.RemoveAll(filepath.Join(c.home, ".loopx", "goals", goalID)))
					}
					if c.loopx(append([]string{"refresh-state", "--goal-id", goalID}, lane...)...); lost {
						c.tool("restore", file, "--yes").done(t)
					}
					a := c.loopx("quota", "should-run", "--goal-id", goalID, "--agent-id", "ana")
					answers = append(answers, a.is("decision")+" "+a.is("state")+" "+a.is("status"))
				}
				if t.Logf("%q: %s", lane, answers[0]); answers[0] != answers[1] {
					t.Errorf("after refresh-state %q, LoopX answers %q, and without the loss %q", lane, answers[1], answers[0])
				}
			}
		},
		"a Markdown Goal is emptied": func(t *testing.T) {
			c := newComputer(t)
			old := func(words ...string) answer {
				return c.run(slices.Concat([]string{earlier("0.5.2"), "--format", "json"}, words, []string{"--goal-id", goalID})...).done(t)
			}
			old("bootstrap", "--project", ".", "--objective", "Lift containers", "--no-onboarding-scan", "--codex-app-heartbeat", "no")
			old("todo", "add", "--role", "agent", "--text", "Grease the winch")
			file := c.exports()
			c.put(".codex/goals/"+goalID+"/ACTIVE_GOAL_STATE.md", "")
			old("todo", "add", "--role", "agent", "--text", "Written in between")
			restored := c.tool("restore", file, "--yes").done(t)
			says(t, restored, "prose: this host's stays")
			says(t, old("todo", "list"), "Written in between")
			c.takesTheOtherVersions(restored)
			says(t, old("todo", "list"), "Grease the winch")
		},
		"bootstrap on the new laptop": func(t *testing.T) {
			desk := born(t)
			desk.editProse("> Lift containers", "> Lift them safely")
			desk.addsTodo(goalID, "Grease the winch")
			file := desk.exports()
			for _, worked := range []bool{false, true} {
				laptop := born(t)
				if worked {
					laptop.addsTodo(goalID, "Written in between")
					if a := laptop.tool("restore", file, "--yes"); a.reason() != "other_commits" {
						t.Fatalf("a store with work is not held: %s", a.text)
					}
					laptop.restores(file)
				} else {
					laptop.tool("restore", file, "--yes").done(t)
				}
				laptop.addsTodo(goalID, "Carry on")
				says(t, laptop.loopx("quota", "should-run", "--goal-id", goalID).done(t), "Grease the winch", "!Written in between")
				if !strings.Contains(laptop.text(goalFolder+"/ACTIVE_GOAL_STATE.md"), "> Lift them safely") {
					t.Error("the prose of the bootstrap has stayed")
				}
			}
		},
		"a registered project with a script is handed over and back": func(t *testing.T) {
			desk, laptop := newComputer(t), newComputer(t)
			desk.loopx("project", "register", "--project-id", "harbour", "--project-kind", "work", "--knowledge-root", ".", "--goal-id", goalID,
				"--objective", "Lift", "--acceptance", "It lifts", "--next-effect", "Lift", "--stop-condition", "Storm").done(t)
			desk.loopx("project", "bind-session", "--session-id", "one", "--goal-id", goalID).done(t)
			desk.loopx("configure-goal", "--goal-id", goalID, "--registered-agent", "ana", "--execute").done(t)
			must(t, os.WriteFile(filepath.Join(desk.project, goalFolder, "check.sh"), []byte("#!/bin/sh\n"), 0o700))
			desk.put(goalFolder+"/order.md", "- one\n- two\n")
			desk.put(goalFolder+"/old.md", "Old.\n")
			todo := desk.addsTodo(goalID, "Checked", "--validation-command", goalFolder+"/check.sh").is("todo_id")
			laptop.asPrinted("restore", desk.exports("--hand-over"))
			says(t, laptop.loopx("project", "resolve", "--session-id", "one").done(t), "harbour")
			laptop.loopx("project", "bind-session", "--session-id", "two", "--goal-id", goalID).done(t)
			laptop.loopx(acquireLease(todo, "ana", "--goal-id", goalID)...).done(t)
			laptop.loopx("todo", "complete", "--goal-id", goalID, "--todo-id", todo, "--agent-id", "ana", "--evidence", "It lifts", "--no-follow-up",
				"--task-lease-idempotency-key", "ana"+todo, "--task-lease-expected-version", "1").done(t)
			laptop.put(goalFolder+"/order.md", "- two\n- one\n")
			must(t, os.Remove(filepath.Join(laptop.project, goalFolder, "old.md")))
			says(t, desk.tool("restore", laptop.exports("--hand-over"), "--yes").done(t), "old.md: goes to the quarantine")
			says(t, desk.loopx("project", "resolve", "--session-id", "two").done(t), "harbour")
			if _, err := os.Stat(filepath.Join(desk.project, goalFolder, "old.md")); err == nil || desk.text(goalFolder+"/order.md") != "- two\n- one\n" {
				t.Error("the notes are not the laptop's")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			situation(t)
		})
	}
}

// TestLongAWeekOfNightlyBackups loses a laptop with five Goals. One is in PostgreSQL, and one in no machine's registry.
func TestLongAWeekOfNightlyBackups(t *testing.T) {
	t.Parallel()
	server, drive := newSharedServer(t, "v0"), t.TempDir()
	ids := []string{"shop", "blog", "diary", "garden", "served"}
	connected := func(c computer, url string, words ...string) answer {
		return c.run(append([]string{"env", "PGPASSWORD=" + server.Password(), program(t, built), "--output=json", "--postgres", url}, words...)...)
	}
	asPrinted := func(c computer, a answer) answer {
		password := []string{"env", "PGPASSWORD=" + server.Password()}
		if a.exit == 3 {
			a = c.run(append(password, a.signed(t)...)...)
		}
		return c.run(append(password, a.done(t).next(t)...)...).done(t)
	}
	agent := func(c computer, id string, words ...string) answer {
		if words = append(words, "--goal-id", id); id != "served" {
			return c.at(id).loopx(words...)
		}
		return connected(c.at(id), server.agents, append([]string{"exec", "--", installed.loopx, "--format", "json"}, words...)...)
	}
	dead := newComputer(t)
	for _, id := range ids {
		if id == "garden" {
			agent(dead, id, "project", "register", "--project-id", "p", "--project-kind", "personal", "--knowledge-root", ".",
				"--objective", "Run the garden", "--acceptance", "It grows", "--next-effect", "Dig", "--stop-condition", "Frost").done(t)
		} else {
			dead.at(id).loopx("bootstrap", "--project", ".", "--goal-id", id, "--objective", "Run the "+id).done(t)
		}
	}
	asPrinted(dead.at("served"), connected(dead.at("served"), server.operator, "--tenant=acme", "cutover", "--to", server.operator, "--max-stall=5m"))
	for day := 1; day <= 7; day++ {
		for _, id := range ids {
			agent(dead, id, "todo", "add", "--role", "agent", "--text", fmt.Sprint("Day ", day)).done(t)
		}
		dead.at(".").run("env", "PGPASSWORD="+server.Password(), program(t, built), "--output=json", "export", "--all", "--to", "backup:"+drive, "--yes").done(t)
	}
	if files, err := os.ReadDir(drive); err != nil || len(files) != 35 {
		t.Fatalf("the drive has %d files: %v", len(files), err)
	}
	agent(dead, "served", "todo", "add", "--role", "agent", "--text", "After the last backup").done(t)
	must(t, os.RemoveAll(dead.home))

	laptop := newComputer(t)
	for _, id := range ids {
		laptop.at(id).git("init", "-q")
	}
	laptop.tool("verify", drive).done(t)
	all := laptop.at(".").tool("restore", drive, "--all", "--yes")
	if says(t, all, "goal_in_server", "docs/backup.md"); all.exit != 3 || all.at("facts", "counts", "done") != 4.0 {
		t.Fatalf("restore --all: %s", all.text)
	}

	project := laptop.at("served")
	restored := connected(project, server.operator, "restore", drive, "--goal-id", "served", "--yes").done(t)
	if project.loopx("todo", "add", "--goal-id", "served", "--role", "agent", "--text", "Into a second Goal").exit == 0 {
		t.Error("the laptop takes writes without the server")
	}
	asPrinted(project, project.run(append([]string{"env", "PGPASSWORD=" + server.Password()}, restored.next(t)...)...))
	owner := strings.Replace(server.operator, strings.SplitN(server.operator, "@", 2)[0], "postgres://"+pgtest.Admin, 1)
	asPrinted(project, connected(project, owner, "adopt", "--take-the-lead"))
	for _, id := range ids {
		agent(laptop, id, "todo", "add", "--role", "agent", "--text", "Carry on").done(t)
		says(t, agent(laptop, id, "todo", "list").done(t), "Day 1", "Day 7", "Carry on")
		if !strings.Contains(laptop.at(id).text(".loopx/goals/"+id+"/ACTIVE_GOAL_STATE.md"), "Run the "+id) {
			t.Errorf("%s has lost its objective", id)
		}
	}
	says(t, agent(laptop, "served", "todo", "list"), "After the last backup")
	if stores, _ := filepath.Glob(filepath.Join(laptop.home, ".loopx", "authority", "sqlite-v0", "*.sqlite")); len(stores) != 4 {
		t.Errorf("the laptop has the stores %q", stores)
	}
	connected(project, server.operator, "status").done(t)
}
