//go:build interop && linux

package interop

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// actionsInStore is how often an agent acts between the move and the rollback.
const actionsInStore = 20

// Values as agents write them. A store keeps many of them as they are, and Markdown does not.
var (
	untidyProse = []string{"Door first.\nThen the fan.", "Tried:\n- the fuse\n  - twice\n- the timer", "One.  Two.",
		"先关门\u3000再开风扇", "```sh\nmake\ttest\n```", "a=b, 50% --> <c> | d", "Windows\r\nlines "}
	untidyScopes   = []string{"src/*.{ts,tsx}", "a.py,b.py", "docs/**", "web/(a|b)/**"}
	untidyKeys     = []string{"oven  door ", "oven/door=", "烤箱 "}
	untidyCommands = [][]string{
		{"--validation-command", "sh -c 'echo checking\nexit 0'"},
		{"--validation-command-json", `["sh", "-c", "if true; then\n    echo ok\nfi"]`},
		{"--validation-command", "true", "--validation-label", "smoke\ntest"},
		{"--validation-command", "test 'a b' != c"},
	}
)

// say returns the value of a free-text flag. After the move it is mostly untidy.
func (u *usedGoal) say(tidy string) string {
	if u.drawsTriggers && u.chance(20) {
		return u.pick(triggerNotes...)
	}
	if !u.isMoved || u.chance(25) {
		return tidy
	}
	return u.pick(untidyProse...)
}

// actInStore does one random thing with LoopX's commands for Todos, leases, gates, monitors, archives and handoffs.
func (u *usedGoal) actInStore() {
	u.doOneOf([]weightedAction{
		{2, u.addTask}, {4, u.addUntidyTask}, {2, u.writePlan}, {2, u.pollMonitor}, {2, u.addUserTodo},
		{2, u.answerUserTodo}, {1, u.claim}, {2, u.update}, {2, u.revise}, {3, u.complete}, {1, u.completeWithReview},
		{1, u.supersede}, {2, u.archive}, {2, u.handOff}, {1, u.takeLease}, {1, u.letLeaseExpire},
		{1, u.maintainLease}, {1, u.takeTurn}, {7, u.giveTrigger},
	})
}

func (u *usedGoal) addUntidyTask() {
	flags := slices.Concat([]string{"--task-class", "advancement_task", "--note", u.say("A note")}, u.pickFlags(nil,
		[]string{"--required-write-scope", u.pick(untidyScopes...), "--required-write-scope", "README.md"},
		[]string{"--target-key", u.unique(u.pick(untidyKeys...)), "--required-capability", "File System"},
		u.pickFlags(untidyCommands...),
		u.pickFlags(untidyCommands...),
	), u.pickFlags(nil, nil, nil,
		[]string{"--status", "deferred", "--resume-when", "todo_done:" + u.pick(u.agentTodos...)},
	))
	if added := u.addAgentTodo(flags...); added.Exit == 0 && u.chance(50) {
		u.finish("complete", added.Str("todo_id"), "--evidence", u.say("Done"), "--no-follow-up")
	}
}

// writePlan adds steps of one priority, whose order is all that tells an agent what comes next.
func (u *usedGoal) writePlan() {
	priority := u.pick("[P0] ", "[P1] ")
	for range 3 {
		u.addAgentTodo("--text", u.unique(priority+"Step "), "--task-class", "advancement_task")
	}
}

func (u *usedGoal) readRevision() string {
	return u.ask("todo", "list", "--thin").Str("authority_read", "provider_revision")
}

// takeOver gets a Todo's claim and, where LoopX allows it, its lease. It returns the flags of the holder's commands.
func (u *usedGoal) takeOver(todo string) []string {
	agent := cmp.Or(u.leases[todo].owner, u.pick(u.agents...))
	if _, isHeld := u.leases[todo]; !isHeld {
		u.acquire(todo, agent, "3600")
	}
	u.ask("todo", "claim", "--todo-id", todo, "--claimed-by", agent, "--agent-id", agent)
	if _, isHeld := u.leases[todo]; isHeld {
		return u.asHolder("update", todo)[2:]
	}
	return []string{"--todo-id", todo, "--agent-id", agent}
}

func (u *usedGoal) revise() {
	todo := u.pick(u.agentTodos...)
	update := append([]string{"todo", "update"}, u.takeOver(todo)...)
	if u.chance(40) {
		revision := []string{"--update-operation-id", u.unique("revise-"), "--update-expected-provider-revision", u.readRevision()}
		u.ask(slices.Concat(update, revision, u.pickFlags(untidyCommands...))...)
		return
	}
	u.ask(append(update, u.pickFlags(
		[]string{"--required-write-scope", u.pick(untidyScopes...)},
		[]string{"--evidence", u.say("Half of them rose"), "--note", u.say("Half done")},
		[]string{"--status", "deferred", "--resume-when", "todo_done:" + u.pick(u.agentTodos...), "--reason", u.say("Later")},
	)...)...)
	u.askAboutLease(todo, "inspect") // some of these updates end the lease
}

func (u *usedGoal) completeWithReview() {
	u.finish("complete", u.pick(u.agentTodos...), append([]string{"--evidence", u.say("Ready")}, u.pickFlags(
		[]string{"--next-agent-todo", u.todoText(), "--next-excluded-agent", u.pick(u.agents...)},
		[]string{"--next-user-todo", u.todoText(), "--next-user-task-class", u.pick("user_gate", "user_action")},
	)...)...)
}

func (u *usedGoal) pollMonitor() {
	u.addMonitor()
	todo := u.agentTodos[len(u.agentTodos)-1]
	poll := []string{"quota", "monitor-poll", "--execute", "--result-hash", u.pick("9f86d081", "9f86d081  menu.txt")}
	u.ask(slices.Concat(poll, u.takeOver(todo), u.pickFlags(nil, []string{"--material-change"}))...)
}

func (u *usedGoal) handOff() {
	holder := u.takeOver(u.pick(u.agentTodos...))
	step := func(verb string, flags ...string) clitest.Result {
		return u.ask(slices.Concat([]string{"handoff", verb, "--session-id", u.unique("session-"),
			"--operation-id", u.unique("handoff-"), "--expected-revision", u.readRevision()}, holder, flags)...)
	}
	if step("prepare", "--rationale", u.say("Ben knows the oven"), "--source-ref", "notes.md").Exit == 0 && u.chance(50) {
		step("adopt")
	}
}

// typeHeldRows adds rows with metadata that a move takes only under an accepted hold.
func (u *usedGoal) typeHeldRows() {
	var rows string
	for _, metadata := range []string{
		u.pick("status=in_review", "status=open excluded_agents=Not%20Me!"),
		u.pick("status=open owner=dana", "status=open claimed_by=Dana!", "status=open required_write_scopes=src/**,/etc"),
		u.pick("status=wip", "status=open resume_when=friday"),
	} {
		id := u.unique("todo_typed_")
		rows += "- [ ] " + u.unique("Call supplier ") + "\n  <!-- loopx:todo todo_id=" + id +
			" task_class=advancement_task " + metadata + " -->\n"
		u.heldTodos = append(u.heldTodos, id)
	}
	u.typeAt(agentHeading, "${1}"+rows)
}

// touchHeldRows finishes one of those rows and changes another. The third is left to chance.
func (u *usedGoal) touchHeldRows() {
	u.agentTodos = append(u.agentTodos, u.heldTodos...)
	order := u.random.Perm(len(u.heldTodos))
	u.finish("complete", u.heldTodos[order[0]], "--evidence", u.say("Called"), "--no-follow-up")
	u.ask(append([]string{"todo", "update", "--note", u.say("No answer")}, u.takeOver(u.heldTodos[order[1]])...)...)
}
