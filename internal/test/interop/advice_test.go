//go:build interop && linux

package interop

import (
	"regexp"
	"strings"
	"testing"
)

const (
	asksForTurn     = "loopx --format json quota should-run --agent-id ana --runtime-profile generic_cli" + onShop
	typesUserTodo   = `sed -i 's/^## User Todo.*/&\n\n- [ ] Call the bank/' $state; `
	addsClaimedTodo = "id=$($old " + addsTodo + "Knead --claimed-by ana" + printsTodoID + "); "
	leaseOfAna      = " --todo-id $id --owner ana --idempotency-key run" + onShop
)

var (
	printedCommand = regexp.MustCompile("`(loopx(?:-migrate)? [^`\n]*)`")
	planDigest     = regexp.MustCompile("plan_sha256: `(\\w+)`")
)

// runPrintedCommands runs each command that a screen quotes, and requires that there is one.
func (u user) runPrintedCommands(screen string) {
	u.T.Helper()
	commands, digest := printedCommand.FindAllStringSubmatch(strings.Join(strings.Fields(screen), " "), -1), ""
	if commands == nil {
		u.T.Fatalf("want a command in\n%s", screen)
	}
	for _, command := range commands {
		if strings.Contains(command[1], "backup:FOLDER") { // every move from Markdown recommends it
			continue
		}
		output := u.Sh(strings.NewReplacer("DIGEST", digest, "--confirm", "--yes").Replace(command[1]))
		if found := planDigest.FindStringSubmatch(output); found != nil {
			digest = found[1]
		}
	}
}

func (u user) requireTurn() {
	u.T.Helper()
	u.Expect(asksForTurn, 0, `"should_run":true`)
}

func TestPrintedCommandsRepairATodoBesideAClaimedOne(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: addsClaimedTodo + typesUserTodo}.prepare(t)
	m.runPrintedCommands(m.Sh(strings.Replace(move, "soft_claim", "hard_lease", 1)))
	m.requireTurn()
	m.Expect("loopx handoff-mode show"+onShop, 0, "hard_lease")
}

func TestAbortIsNotCalledFreeIfLoopXCannotWriteAfterwards(t *testing.T) {
	t.Parallel()
	cost := "stay in the Markdown files, which LoopX " + newest + " cannot write"
	m, _ := turnCondition{inMarkdown: true}.prepare(t)

	frozen := m.Shell("loopx-migrate freeze --to sqlite --writers-stopped --handoff-mode soft_claim --yes")

	frozen.Want(t, 0, cost).WantAbsent(t, "loses nothing")
	m.Shell("loopx-migrate status").Want(t, 6, cost).WantAbsent(t, "loses nothing")
	m.Expect("loopx-migrate status --loopx $old", 6, "stay in the Markdown files, which loses nothing")
}

func TestPrintedCommandsGiveTheTurnBack_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode, before, after string
		rounds              int // how often status has advice
	}{
		"typed Todo and two agents": {"soft_claim", "$old" + registersBen + typesUserTodo, "", 1},
		"unbound Todo":              {"soft_claim", `sed -i 's/^## User Todo.*/&\n- [ ] Call\n  <!-- loopx:todo task_class=user_action -->/' $state; $old` + registersBen, "", 1},
		"agent Todo that blocks":    {"soft_claim", `sed -i 's/task_class=advancement_task/& blocks_agent=ana/' $state`, "", 1},
		"removed agent":             {"hard_lease", "$old" + registersBen + "$old" + addsUserTodo + "user_action --agent-id ben; $old" + registers, "", 1},
		"lease and removed claimant": {"hard_lease", "$old" + registersBen + "$old " + addsTodo + "Sweep --claimed-by ben; " + addsClaimedTodo + typesUserTodo + "echo $id >id",
			"loopx" + registers + "; id=$(cat id); loopx task-lease acquire --ttl-seconds 1" + leaseOfAna, 2},
		"deleted registry": {"soft_claim", "", "rm -r .loopx", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, move := turnCondition{inMarkdown: true, script: c.before}.prepare(t)
			m.Sh("set -e; " + strings.Replace(move, "soft_claim", c.mode, 1) + " --no-loopx-check; " + c.after)
			for range c.rounds {
				m.runPrintedCommands(m.Shell("loopx-migrate status").Want(t, 6).Text)
			}
			m.requireTurn()
		})
	}
}

func TestPrintedCommandsRestoreACleanedProject_Slow(t *testing.T) {
	t.Parallel()
	m, _ := turnCondition{script: "git init -q; git clean -qfdx"}.prepare(t)
	m.Expect("loopx-migrate status", 6, "files.json", "loopx-migrate project")
	m.Sh(`loopx-migrate project --yes && mkdir .loopx && echo '{"schema_version": "0.1", "goals": []}' >.loopx/registry.json`)
	m.runPrintedCommands(m.Shell("cd && loopx-migrate status").Want(t, 6, "no longer lists it").Text)
	m.requireTurn()
}

func TestAnUninstalledGoalIsNotCalledWorkable(t *testing.T) {
	t.Parallel()
	const status = "loopx-migrate status --runtime-root $root" + onShop
	m, _ := turnCondition{script: "loopx uninstall-project --archive-state --execute"}.prepare(t)
	advice := m.Shell(status).Want(t, 0, "it is unknown whether agents can work", "project-uninstall-backup-*", "archived-project-state")
	m.Sh("cp .loopx/registry.json.project-uninstall-backup-* .loopx/registry.json && cp -r .loopx/archived-project-state/*/goals .codex")
	m.Expect(status, 0, ": agents can work") // the project's entry is enough
	m.runPrintedCommands(advice.Text)
	m.requireTurn()
	m.Expect("rm .loopx/registry.json $root/registry.global.json && "+status, 0, ": agents can work")
}

func TestPrintedCommandRegistersALoneStateFile(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: "rm -r .loopx $root"}.prepare(t)
	m.Expect("loopx-migrate", 0, "loopx connect")
	m.Expect(move+" --all", 2, "loopx connect")
	m.Sh(`PATH=$(dirname $old):$PATH; ` + printedCommand.FindStringSubmatch(m.Shell(move).Want(t, 2, "LoopX 1.2.0").Text)[1])
	m.Expect(move+" --no-loopx-check && loopx todo list"+onShop, 0, "Fix the oven")
	m.Expect("loopx-migrate project --yes && rm -r .loopx $root && "+move, 2, "only displays a store")
}

func TestPrintedCommandEndsAnOldShadowWithAPendingEntry_Slow(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: startsShadow + "; " + earlier("1.4.2") + " " + addsTodo + "Sweep"}.prepare(t)
	preview := m.Expect(move, 3, "shadow_outbox_pending", "install 1.2.0 for the command below")
	m.Sh(`PATH=$(dirname $old):$PATH; ` + regexp.MustCompile(`(?m)^ +loopx \S+-shadow .*`).FindString(preview))
	m.Expect(move, 0, "Agents can work")
}

func TestPreviewNamesWhatSoftClaimRefusesAfterALease_Slow(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: addsClaimedTodo + "echo $id >id; $old task-lease acquire" + leaseOfAna +
		"; $old task-lease release --expected-version 1" + leaseOfAna}.prepare(t)
	id := strings.TrimSpace(m.Sh("cat id"))
	asAna := " --agent-id ana --todo-id " + id + onShop
	m.Expect(move+" --no-loopx-check", 0, id+": it has had a lease")
	m.Expect("loopx --format json todo update --status blocked --reason 'No flour'"+asAna, 1, "handoff_mode_requires_lease")
	m.Expect("loopx --format json todo update --clear-claim"+asAna, 1, "ownership_transition_unsupported")
	m.Sh("loopx todo complete --evidence Done --no-follow-up" + asAna)
}

func TestPrintedCommandRegistersAClaimant_Slow(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: "$old" + registersBen + "$old " + addsTodo + "Sweep --claimed-by ben; $old" + registers}.prepare(t)
	move += " --no-loopx-check"
	m.Sh(regexp.MustCompile(`loopx configure-goal .*`).FindString(m.Expect(move, 3, "claim_owner_not_registered")))
	m.Sh(move)
}
