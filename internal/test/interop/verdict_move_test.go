//go:build interop && linux

package interop

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// turnCondition is a script that runs in the project of a Goal, before a move. $state is the state file, $root the
// runtime root, and $old is LoopX 1.2.0. The Goal has one agent, ana.
type turnCondition struct {
	name, script string
	inMarkdown   bool // otherwise the Goal moves from SQLite to a journal
	stopsTurns   bool
	isRefused    bool   // the move does not take place
	previewSays  string // in its JSON
	moveSays     string
	project, env string // the project's folder and a variable afterwards, if they change
	isOfPackaged bool   // later releases no longer have this fault
	short        bool   // also runs without LOOPX_MIGRATE_LONG
}

const (
	registers      = " configure-goal --execute" + onShop + " --registered-agent ana"
	registersBen   = registers + " --registered-agent ben; "
	addsUserTodo   = " todo add --role user --text 'Call the bank'" + onShop + " --task-class "
	createsMill    = "mkdir ../mill; cd ../mill; $old bootstrap --project . --objective Grind --goal-id mill; "
	printsTodoID   = " | grep -o 'todo_[0-9a-f]\\{12,\\}' | head -n 1"
	emptiesFilesIn = `empty() { find "$1" -name '*.json' | grep . | xargs truncate -s 0; }; empty `
)

var turnConditions = []turnCondition{
	{name: "typed user Todo", inMarkdown: true, stopsTurns: true, short: true, previewSays: "Mend line ",
		script: `sed -i 's/^## User Todo.*/&\n\n- [ ] Call the bank/' $state`},
	{name: "archived Todo names a former agent", inMarkdown: true, stopsTurns: true, short: true, previewSays: `"code": "loopx_no_turn"`,
		isOfPackaged: true,
		script: "$old" + registersBen + "id=$($old " + addsTodo + "Review --excluded-agent ben" + printsTodoID + "); " +
			"$old todo complete --todo-id $id --agent-id ana --evidence Done --no-follow-up" + onShop + "; " +
			"$old todo archive-completed --max-active-done 0 --execute" + onShop + "; $old" + registers},
	{name: "user Todo names a removed agent", inMarkdown: true, stopsTurns: true, previewSays: "Mend line ",
		script: "$old" + registersBen + "$old" + addsUserTodo + "user_action --agent-id ben; $old" + registers},
	{name: "second agent beside an unbound user Todo", stopsTurns: true,
		script: "loopx configure-goal --clear-registered-agents --execute" + onShop + "; loopx" + addsUserTodo + "user_action; loopx" + registersBen},
	{name: "blank line after each heading", stopsTurns: true, script: `sed -i 's/^## .*/&\n/' $state`},
	{name: "deleted end marker", stopsTurns: true, script: `sed -i '/role=agent end/d' $state`},
	{name: "Latin-1 byte", stopsTurns: true, script: `printf 'caf\351\n' >>$state`},
	{name: "copied registry entry", stopsTurns: true, isRefused: true, script: `python -c 'import json; p = ".loopx/registry.json"; r = json.load(open(p))
r["goals"].append({**r["goals"][0], "id": "copy"}); json.dump(r, open(p, "w"))'`},
	{name: "renamed project", stopsTurns: true, project: "store", script: "mv ../shop ../store"},
	{name: "stale LOOPX_REGISTRY", stopsTurns: true, isRefused: true, env: "LOOPX_REGISTRY=/nowhere/registry.json"},
	{name: "tracked registry", stopsTurns: true, short: true, script: "git init -q; git add -f .loopx/registry.json"},

	{name: "gate that an agent is told to repair", moveSays: "first have an agent repair a Todo", inMarkdown: true, short: true, previewSays: "Mend line ",
		script: "$old configure-goal --clear-registered-agents --execute" + onShop + "; $old" + addsUserTodo + "user_gate; $old" + registersBen},
	{name: "CRLF", script: `sed -i 's/$/\r/' $state`},
	{name: "git worktree", project: "tree", script: "git init -q; git add $state; " + gitCommit + "; git worktree add -q ../tree"},
	{name: "linked runtime root", script: "mv $root ~/disk; ln -s ~/disk $root"},
	{name: "both default roots", script: "mkdir ~/.loopx; cp $root/registry.global.json ~/.loopx"},
	{name: "migrate-local-state", inMarkdown: true, script: `plan=$(loopx --format json migrate-local-state | python -c 'import json, sys; print(json.load(sys.stdin)["plan_id"])')
loopx migrate-local-state --expected-plan-id $plan --execute`},
	{name: "sibling in Markdown", script: createsMill},
	{name: "broken sibling", script: createsMill + "rm .codex/goals/mill/*.md"},
	{name: "deleted run files", script: "loopx refresh-state --agent-id ana" + onShop + "; rm $root/goals/shop/runs/*.json $root/goals/shop/runs/*.md"},
	{name: "emptied cadence file", script: "loopx automation-cadence --min-interval-minutes 45 --expected-revision 0 --owner-reference chat:1 --execute" + onShop + "; " +
		emptiesFilesIn + "$root/goals/*/scheduler-state"},
	{name: "emptied preferences", script: "loopx semantic-preference agent remember --agent-id ana --key loads --statement 'Lift slowly' --source-ref chat:1 " +
		"--source-quote slowly --operation-id lift --expected-revision none --execute" + onShop + "; " + emptiesFilesIn + "$root/agent-preferences"},
	{name: "ledger of 4,000 lines", script: `printf '\n## Progress Ledger\n\n' >>$state; seq -f '- Baked loaf %g.' 4000 >>$state`},
	{name: "password in Next Action", script: `sed -i 's/^## Next Action$/&\n\n- Log in with password=rye./' $state`},
}

// The result of a move, status, and the list after either must agree with a real quota should-run.
func TestVerdictAfterAMove(t *testing.T) {
	t.Parallel()
	for _, c := range turnConditions {
		if !c.short && !fixture.Long() {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m, move := c.prepare(t)
			if c.previewSays != "" {
				if out := m.Shell(strings.Replace(move, "--yes", "--output=json", 1)).Text; !strings.Contains(out, c.previewSays) {
					t.Errorf("want %s in the preview:\n%s", c.previewSays, out)
				}
			}
			moved := m.Shell(move)
			reports := map[string]string{"the move": moved.Text}
			if (moved.Exit != 0) != c.isRefused || !strings.Contains(moved.Unwrapped(), c.moveSays) {
				t.Errorf("want refused=%t and %q\n%s", c.isRefused, c.moveSays, moved)
			}
			if !c.isRefused {
				reports["the list after the move"] = m.Shell("loopx-migrate").Text
			}
			m.Sh("find ~ -name loopx-no-turn.json -delete")
			reports["status"] = m.Shell("loopx-migrate status" + onShop).Text
			reports["the list after status"] = m.Shell("loopx-migrate").Text

			judged := m.Shell("loopx quota should-run --agent-id ana --runtime-profile generic_cli" + onShop + " && loopx " + addsTodo + "Judge")
			if (judged.Exit != 0) != c.stopsTurns {
				t.Fatalf("want LoopX to refuse: %t\n%s", c.stopsTurns, judged)
			}
			for reporter, text := range reports {
				if saysYes := regexp.MustCompile(`gents can work on shop|(?m:^shop .* yes\b)`).MatchString(text); saysYes == c.stopsTurns {
					t.Errorf("%s contradicts LoopX:\n%s", reporter, text)
				}
			}
		})
	}
}

func TestAMoveNamesAGate(t *testing.T) {
	t.Parallel()
	m, move := turnCondition{inMarkdown: true, script: "$old" + addsUserTodo + "user_gate --global-gate"}.prepare(t)
	m.Expect(move+" --all", 0, "Turns a gate is open, so some agents may get no turn")
	m.Expect("loopx-migrate cutover --to file --max-stall 5m --yes", 0, "a gate is open")
	m.Expect("loopx --format json quota should-run --agent-id ana --runtime-profile generic_cli"+onShop, 0, `"should_run":false`)
}

// prepare returns the owner of a Goal in this condition, and the command that moves it.
func (c turnCondition) prepare(t *testing.T) (m user, move string) {
	m = newOwner(t, "desk")
	if c.isOfPackaged {
		m = m.withPackagedLoopX()
	}
	m.Env = append(m.Env, "old="+earlier("1.2.0"), "state="+oldStateFile, "root="+filepath.Join(m.Home, ".codex", "loopx"))
	prepareOnce(t, "shop", m.Home, func() {
		m.Sh("mkdir shop && cd shop && $old bootstrap --project . --objective Bake" + onShop + " && $old" + registers + " && $old " + addsTodo + "'Fix the oven'")
	})
	move = migrates + " --accept loopx_no_turn --owner ops --reason test"
	if !c.inMarkdown {
		m.Sh(migrates + " --no-loopx-check && loopx " + addsTodo + "'Buy flour'")
		move = "loopx-migrate cutover --to file --max-stall 5m --yes" + onShop
	}
	m.Sh("set -e; " + c.script)
	m.Dir = filepath.Join(m.Home, cmp.Or(c.project, shop))
	if c.env != "" {
		m.Env = append(m.Env, c.env)
	}
	return m, move
}
