//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func (u user) put(path, text string) {
	u.T.Helper()
	clitest.Must(u.T, os.WriteFile(filepath.Join(u.Dir, path), []byte(text), 0o600))
}

func (u user) text(path string) string {
	u.T.Helper()
	text, err := os.ReadFile(filepath.Join(u.Dir, path))
	clitest.Must(u.T, err)
	return string(text)
}

func (u user) addsTodo(id, text string, flags ...string) clitest.Result {
	u.T.Helper()
	return u.loopx(append([]string{"todo", "add", "--goal-id", id, "--role", "agent", "--text", text}, flags...)...).OK(u.T)
}

func (u user) exports(flags ...string) string {
	u.T.Helper()
	file := filepath.Join(u.T.TempDir(), "goal.tar.gz")
	u.migrate(append([]string{"export", "--to", "backup:" + file, "--yes"}, flags...)...).OK(u.T)
	return file
}

// takesTheOtherVersions runs the command that a restore has printed for that.
func (u user) takesTheOtherVersions(restored clitest.Result) {
	u.T.Helper()
	words, _ := restored.At("facts", "take_other_versions").([]any)
	var argv []string
	for _, word := range words {
		argv = append(argv, fmt.Sprint(word))
	}
	if argv == nil {
		u.T.Fatalf("no command takes the other versions: %s", restored.Text)
	}
	u.RunJSON(append(argv, "--yes")...).OK(u.T)
}

func says(t testing.TB, a clitest.Result, words ...string) {
	t.Helper()
	for _, word := range words {
		if word, absent := strings.CutPrefix(word, "!"); strings.Contains(a.Text, word) == absent {
			t.Errorf("%q: want %q present: %t\n%.3000s", a.Argv, word, !absent, a.Text)
		}
	}
}

const goalFolder = ".loopx/goals/" + goalID

// TestInteropRestoreAfterAnAgentWrote damages a Goal, and lets an agent write before the owner notices.
func TestInteropRestoreAfterAnAgentWrote(t *testing.T) {
	t.Parallel()
	c := newUser(t)
	c.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Lift containers").OK(t)
	c.editProse("## Non-Goals\n", "## Non-Goals\n\n- Never touch the brakes.\n")
	c.loopx("operator-gate", "--goal-id", goalID, "--decision", "reject", "--reason-summary", "Storm").OK(t)
	c.put(goalFolder+"/notes.md", "The rope is new.\n")
	file := c.exports()

	clitest.Must(t, os.Remove(c.stateFile()))
	clitest.Must(t, os.RemoveAll(filepath.Join(c.Home, ".loopx", "goals", goalID)))
	c.put(goalFolder+"/notes.md", "Overwritten.\n")
	c.addsTodo(goalID, "Written in between")
	if !strings.Contains(c.text(goalFolder+"/ACTIVE_GOAL_STATE.md"), "Recovered Todo projection") {
		t.Fatal("LoopX no longer writes a stub")
	}
	restored := c.migrate("restore", file, "--yes").OK(t)
	says(t, restored, "notes.md: this host's stays", "!lacks nothing")
	if state := c.text(goalFolder + "/ACTIVE_GOAL_STATE.md"); !strings.Contains(state, "brakes") || !strings.Contains(state, "Written in between") {
		t.Errorf("the state file is\n%s", state)
	}
	says(t, c.loopx("quota", "should-run", "--goal-id", goalID), "operator_gate_rejected")
	if c.takesTheOtherVersions(restored); c.text(goalFolder+"/notes.md") != "The rope is new.\n" {
		t.Errorf("the notes are %q", c.text(goalFolder+"/notes.md"))
	}
}

func TestRestoreAfterAnAgentWrote_Slow(t *testing.T) {
	t.Parallel()
	born := func(t *testing.T) user {
		c := newUser(t)
		c.git("init", "-q")
		c.loopx("bootstrap", "--project", ".", "--goal-id", goalID, "--objective", "Lift containers").OK(t)
		return c
	}
	for name, situation := range map[string]func(*testing.T){
		"git clean": func(t *testing.T) {
			c := born(t)
			want, file := c.loopx("quota", "should-run", "--goal-id", goalID).OK(t), c.exports()
			c.git("clean", "-qxdf")
			c.addsTodo(goalID, "Written in between")
			c.migrate("restore", file, "--yes").OK(t)
			got := c.loopx("quota", "should-run", "--goal-id", goalID).OK(t)
			says(t, got, "Written in between")
			if !strings.Contains(c.text(goalFolder+"/ACTIVE_GOAL_STATE.md"), "> Lift containers") || fmt.Sprint(got.At("goal_boundary", "guards")) != fmt.Sprint(want.At("goal_boundary", "guards")) {
				t.Errorf("the prose or the guards are lost: %s", got.Text)
			}
		},
		// The same commands without the loss give the expected answers.
		"the run history is lost": func(t *testing.T) {
			for _, lane := range [][]string{nil, {"--agent-id", "ana"}} {
				var answers []string
				for _, lost := range []bool{false, true} {
					c := born(t)
					c.loopx("register-agent", "--goal-id", goalID, "--agent-id", "ana", "--execute").OK(t)
					c.loopx("operator-gate", "--goal-id", goalID, "--decision", "reject", "--reason-summary", "Storm").OK(t)
					file := c.exports()
					if lost {
						clitest.Must(t, os.RemoveAll(filepath.Join(c.Home, ".loopx", "goals", goalID)))
					}
					if c.loopx(append([]string{"refresh-state", "--goal-id", goalID}, lane...)...); lost {
						c.migrate("restore", file, "--yes").OK(t)
					}
					a := c.loopx("quota", "should-run", "--goal-id", goalID, "--agent-id", "ana")
					answers = append(answers, a.Str("decision")+" "+a.Str("state")+" "+a.Str("status"))
				}
				if t.Logf("%q: %s", lane, answers[0]); answers[0] != answers[1] {
					t.Errorf("after refresh-state %q, LoopX answers %q, and without the loss %q", lane, answers[1], answers[0])
				}
			}
		},
		"a Markdown Goal is emptied": func(t *testing.T) {
			c := newUser(t)
			old := func(words ...string) clitest.Result {
				return c.RunJSON(slices.Concat([]string{earlier("0.5.2"), "--format", "json"}, words, []string{"--goal-id", goalID})...).OK(t)
			}
			old("bootstrap", "--project", ".", "--objective", "Lift containers", "--no-onboarding-scan", "--codex-app-heartbeat", "no")
			old("todo", "add", "--role", "agent", "--text", "Grease the winch")
			file := c.exports()
			c.put(".codex/goals/"+goalID+"/ACTIVE_GOAL_STATE.md", "")
			old("todo", "add", "--role", "agent", "--text", "Written in between")
			restored := c.migrate("restore", file, "--yes").OK(t)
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
					if a := laptop.migrate("restore", file, "--yes"); a.Reason() != "other_commits" {
						t.Fatalf("a store with work is not held\n%s", a)
					}
					laptop.restores(file)
				} else {
					laptop.migrate("restore", file, "--yes").OK(t)
				}
				laptop.addsTodo(goalID, "Carry on")
				says(t, laptop.loopx("quota", "should-run", "--goal-id", goalID).OK(t), "Grease the winch", "!Written in between")
				if !strings.Contains(laptop.text(goalFolder+"/ACTIVE_GOAL_STATE.md"), "> Lift them safely") {
					t.Error("the prose of the bootstrap has stayed")
				}
			}
		},
		"a registered project with a script is handed over and back": func(t *testing.T) {
			desk, laptop := newUser(t), newUser(t)
			desk.loopx("project", "register", "--project-id", "harbour", "--project-kind", "work", "--knowledge-root", ".", "--goal-id", goalID,
				"--objective", "Lift", "--acceptance", "It lifts", "--next-effect", "Lift", "--stop-condition", "Storm").OK(t)
			desk.loopx("project", "bind-session", "--session-id", "one", "--goal-id", goalID).OK(t)
			desk.loopx("configure-goal", "--goal-id", goalID, "--registered-agent", "ana", "--execute").OK(t)
			clitest.Must(t, os.WriteFile(filepath.Join(desk.Dir, goalFolder, "check.sh"), []byte("#!/bin/sh\n"), 0o700))
			desk.put(goalFolder+"/order.md", "- one\n- two\n")
			desk.put(goalFolder+"/old.md", "Old.\n")
			todo := desk.addsTodo(goalID, "Checked", "--validation-command", goalFolder+"/check.sh").Str("todo_id")
			laptop.asPrinted("restore", desk.exports("--hand-over"))
			says(t, laptop.loopx("project", "resolve", "--session-id", "one").OK(t), "harbour")
			laptop.loopx("project", "bind-session", "--session-id", "two", "--goal-id", goalID).OK(t)
			laptop.loopx(acquireLease(todo, "ana", "--goal-id", goalID)...).OK(t)
			laptop.loopx("todo", "complete", "--goal-id", goalID, "--todo-id", todo, "--agent-id", "ana", "--evidence", "It lifts", "--no-follow-up",
				"--task-lease-idempotency-key", "ana"+todo, "--task-lease-expected-version", "1").OK(t)
			laptop.put(goalFolder+"/order.md", "- two\n- one\n")
			clitest.Must(t, os.Remove(filepath.Join(laptop.Dir, goalFolder, "old.md")))
			says(t, desk.migrate("restore", laptop.exports("--hand-over"), "--yes").OK(t), "old.md: goes to the quarantine")
			says(t, desk.loopx("project", "resolve", "--session-id", "two").OK(t), "harbour")
			if _, err := os.Stat(filepath.Join(desk.Dir, goalFolder, "old.md")); err == nil || desk.text(goalFolder+"/order.md") != "- two\n- one\n" {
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

// TestAWeekOfNightlyBackups_Slow loses a laptop with five Goals. One is in PostgreSQL, and one in no machine's registry.
func TestAWeekOfNightlyBackups_Slow(t *testing.T) {
	t.Parallel()
	server, drive := newSharedServer(t, "v0"), t.TempDir()
	ids := []string{"shop", "blog", "diary", "garden", "served"}
	connected := func(c user, url string, words ...string) clitest.Result {
		shell := c.With("PGPASSWORD=" + server.passwordFor(url))
		return shell.RunJSON(append([]string{program(t, built), "--output=json", "--postgres", url}, words...)...)
	}
	asPrinted := func(c user, url string, a clitest.Result) clitest.Result {
		password := []string{"env", "PGPASSWORD=" + server.passwordFor(url)}
		if a.Exit == 3 {
			a = c.RunJSON(append(password, a.NextAccepted(t)...)...)
		}
		return c.RunJSON(append(password, a.OK(t).Next(t)...)...).OK(t)
	}
	agent := func(c user, id string, words ...string) clitest.Result {
		if words = append(words, "--goal-id", id); id != "served" {
			return c.at(id).loopx(words...)
		}
		return connected(c.at(id), server.agents, append([]string{"exec", "--", installed.loopx, "--format", "json"}, words...)...)
	}
	dead := newUser(t)
	for _, id := range ids {
		if id == "garden" {
			agent(dead, id, "project", "register", "--project-id", "p", "--project-kind", "personal", "--knowledge-root", ".",
				"--objective", "Run the garden", "--acceptance", "It grows", "--next-effect", "Dig", "--stop-condition", "Frost").OK(t)
		} else {
			dead.at(id).loopx("bootstrap", "--project", ".", "--goal-id", id, "--objective", "Run the "+id).OK(t)
		}
	}
	served := dead.at("served")
	asPrinted(served, server.operator,
		connected(served, server.operator, "--tenant=acme", "cutover", "--to", server.operator, "--max-stall=5m"))
	for day := 1; day <= 7; day++ {
		for _, id := range ids {
			agent(dead, id, "todo", "add", "--role", "agent", "--text", fmt.Sprint("Day ", day)).OK(t)
		}
		dead.at(".").RunJSON("env", "PGPASSWORD="+server.Password(), program(t, built), "--output=json", "export", "--all", "--to", "backup:"+drive, "--yes").OK(t)
	}
	if files, err := os.ReadDir(drive); err != nil || len(files) != 35 {
		t.Fatalf("the drive has %d files: %v", len(files), err)
	}
	agent(dead, "served", "todo", "add", "--role", "agent", "--text", "After the last backup").OK(t)
	clitest.Must(t, os.RemoveAll(dead.Home))

	laptop := newUser(t)
	for _, id := range ids {
		laptop.at(id).git("init", "-q")
	}
	laptop.migrate("verify", drive).OK(t)
	all := laptop.at(".").migrate("restore", drive, "--all", "--yes")
	if says(t, all, "goal_in_server", "docs/backup.md"); all.Exit != 3 || all.At("facts", "counts", "done") != 4.0 {
		t.Fatalf("restore --all: %s", all.Text)
	}

	project := laptop.at("served")
	restored := connected(project, server.operator, "restore", drive, "--goal-id", "served", "--yes").OK(t)
	if project.loopx("todo", "add", "--goal-id", "served", "--role", "agent", "--text", "Into a second Goal").Exit == 0 {
		t.Error("the laptop takes writes without the server")
	}
	asPrinted(project, server.operator,
		project.RunJSON(append([]string{"env", "PGPASSWORD=" + server.Password()}, restored.Next(t)...)...))
	asPrinted(project, server.owner, connected(project, server.owner, "adopt", "--take-the-lead"))
	for _, id := range ids {
		agent(laptop, id, "todo", "add", "--role", "agent", "--text", "Carry on").OK(t)
		says(t, agent(laptop, id, "todo", "list").OK(t), "Day 1", "Day 7", "Carry on")
		if !strings.Contains(laptop.at(id).text(".loopx/goals/"+id+"/ACTIVE_GOAL_STATE.md"), "Run the "+id) {
			t.Errorf("%s has lost its objective", id)
		}
	}
	says(t, agent(laptop, "served", "todo", "list"), "After the last backup")
	if stores, _ := filepath.Glob(filepath.Join(laptop.Home, ".loopx", "authority", "sqlite-v0", "*.sqlite")); len(stores) != 4 {
		t.Errorf("the laptop has the stores %q", stores)
	}
	connected(project, server.operator, "status").OK(t)
}
