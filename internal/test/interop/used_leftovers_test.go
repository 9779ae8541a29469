//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// pauseScript runs LoopX, and waits before it replaces the state file until the file that it creates is removed.
const pauseScript = `import os, runpy, sys, time
gate = sys.argv[1]
def pause(event, args):
    if event == "os.rename" and str(args[1]).endswith("ACTIVE_GOAL_STATE.md"):
        open(gate, "w").close()
        while os.path.exists(gate):
            time.sleep(0.05)
sys.addaudithook(pause)
sys.argv = sys.argv[2:]
runpy.run_path(sys.argv[0], run_name="__main__")`

func TestARefusedCommandBlocksNothingAndAWriterStillDoes(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, "1.2.0")
	todo := d.addTodo().OK(t).Str("todo_id")
	d.takeLease(todo).OK(t)
	complete := []string{"todo", "complete", "--todo-id", todo, "--agent-id", "agent-north", "--evidence", "done", "--no-follow-up"}
	d.ask(complete...).WantRefusal(t, 1, "lease_fence_required")

	gate := filepath.Join(t.TempDir(), "gate")
	complete = append(complete, "--task-lease-idempotency-key", "key-"+todo, "--task-lease-expected-version", "1")
	writer := testHost(t).Start(append([]string{filepath.Join(filepath.Dir(d.path), "python"), "-c", pauseScript, gate}, d.releaseArgv(d.path, complete...)...)...)
	clitest.Await(t, "the writer is inside its change", func() bool { _, err := os.Stat(gate); return err == nil })
	// With an expired lease and an accepted hold, only the writer's locks are left to stop the move.
	undo := replaceIn(t, filepath.Join(d.runtime(), "goals", goalID, "task-leases", todo+".json"), `"expires_at": "20`, `"expires_at": "19`)
	move := cutoverTo("sqlite", "--writers-stopped", "--yes")
	impatient := []string{program(t, built), "--registry", d.registry(), "--output=json", "--lock-timeout=1s", "--no-loopx-check"}
	if a := d.run(append(impatient, withAccepted(move, "state_writer_died")...)...); a.Exit == 0 || !strings.HasPrefix(a.Reason(), "lock_") {
		t.Fatalf("want the move to fail on the writer's lock\n%s", a)
	}
	undo()
	clitest.Must(t, os.Remove(gate))
	writer.WaitJSON().OK(t)

	d.todos[todo] = "done"
	d.install(newest)
	d.migrate(move...).OK(t)
	d.works("sqlite_v0")
}

const startsShadow = "$old configure-goal --coordination-runtime-shadow-file --execute" + onShop +
	"; $old coordination-shadow bootstrap --execute" + onShop + "; $old " + addsTodo + "Knead; $old authority-shadow drain" + onShop

func TestPrintedCommandEndsAShadowCapture(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: startsShadow}.prepare(t)
	preview := m.Expect(move, 3, "shadow_capture_active", "install 1.2.0 for the command below")
	m.Sh(`PATH=$(dirname $old):$PATH; ` + regexp.MustCompile(`(?m)^ +loopx coordination-shadow rollback .*`).FindString(preview))
	m.Expect(move, 0, "Agents can work")
}

func TestValidationCommandOutlivesTheStateFile(t *testing.T) {
	t.Parallel()
	for name, migrator := range map[string]string{"this release": program(t, built), "0.6.0": released.Program(t, "d93e460b", "loopx-migrate")} {
		t.Run(name, func(t *testing.T) {
			m, _ := turnCondition{inMarkdown: true}.prepare(t)
			todo := strings.TrimSpace(m.Sh("$old " + addsTodo + "Bake --validation-command 'touch validated'" + printsTodoID))
			m.Sh(strings.Replace(migrates, "loopx-migrate", migrator, 1) + " --no-loopx-check && rm $state")
			if name == "0.6.0" {
				m.Expect("loopx-migrate project --yes", 0, "recover 1 validation command")
				m.Sh("rm $state")
			}
			m.Sh("loopx todo complete --agent-id ana --evidence Done --no-follow-up --todo-id " + todo + onShop + " && test -e validated")
		})
	}
}

// README's command, typed into a terminal, on a home with ten used Goals and a deleted project.
func TestAllUsedGoalsOfAHome_Slow(t *testing.T) {
	t.Parallel()
	owner := newOwner(t, "desk")
	var all []*usedGoal
	for i, id := range strings.Fields("api blog cafe docs farm mill oven shop site wiki") {
		u := newUsedGoal(owner, id, 201+i)
		for _, todo := range u.leasedTodos() { // the command would wait an hour for them
			u.changeLease("release", todo)
		}
		u.install(newest, installed.loopx)
		all = append(all, u)
	}
	owner.Sh("mkdir ~/gone && cd ~/gone && " + earlier("1.2.0") + " bootstrap --project . --objective Bake --goal-id gone && rm -r ~/gone")
	if first := owner.Expect("cd && loopx-migrate", 6, "loopx-migrate cutover --all --to sqlite"); strings.Contains(first, "state_file_edited") {
		t.Errorf("nobody has edited the display of a journal:\n%s", first)
	}

	term := openTerminal(owner.In(owner.Home))
	term.tmux("resize-window", "-y", "300")
	screen := term.await("$")
	for keys := "loopx-migrate cutover --all --to sqlite --confirm"; !strings.HasSuffix(screen, "\n$"); {
		term.tmux("send", keys, "Enter")
		screen = term.awaitMatch(func(now, before string) bool {
			return now != before && regexp.MustCompile(`(\[y/N\]|Enter: [a-z_ ]+\]|\n\$)$`).MatchString(now)
		}, screen)
		keys = map[bool]string{true: "y"}[strings.HasSuffix(screen, "[y/N]")]
	}
	t.Log(screen)
	for _, u := range all {
		u.addAgentTodo().OK(t)
		if store := u.ask("todo", "list").Str("authority_read", "source_authority"); store != "sqlite_v0" {
			t.Errorf("LoopX reads %s from %q, want SQLite", u.id, store)
		}
	}
	owner.Sh("cd && " + regexp.MustCompile(`loopx retire-global-goal .*`).FindString(screen))
	owner.Expect("cd && loopx-migrate cutover --all --to sqlite --yes", 0, "10 Goals: 10 skipped")
}

func TestPreviewNamesARetiredHandoffMode(t *testing.T) {
	t.Parallel()
	m, _ := turnCondition{inMarkdown: true, script: startsShadow +
		"; $old coordination-shadow promote --minimum-operations 1 --handoff-mode-migration preserve --execute" + onShop}.prepare(t)
	m.Expect("loopx-migrate cutover --to sqlite", 0, "LoopX 2 refuses claims", "handoff-mode plan-migration")
	m.Sh("$old" + registersBen + "$old " + addsTodo + "Review --claimed-by ben && $old" + registers)
	m.Expect("loopx-migrate cutover --to sqlite", 0, "register-agent --goal-id=shop --agent-id=ben")
	m.Sh("id=$($old " + addsTodo + "Bake --required-write-scope 'src/**'" + printsTodoID + "); " +
		"$old task-lease acquire --todo-id $id --owner ana --idempotency-key unscoped" + onShop)
	m.Expect("loopx-migrate cutover --to sqlite", 0, "task-lease release", "--idempotency-key=unscoped")
}
