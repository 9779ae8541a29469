//go:build interop && linux

package interop

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

var usedAgents = []string{"ana", "ben", "cy"}

// act does one random thing. All commands are local: none installs, updates, starts a model or contacts a host.
func (u *usedGoal) act() {
	if u.isEdited() && u.chance(15) {
		u.editStateFile()
		return
	}
	if len(u.agentTodos) < 3 {
		u.addTask()
	}
	leasing := 0
	if u.takesLeases() {
		leasing = 2
	}
	u.doOneOf([]weightedAction{
		{7, u.addTask}, {1, u.addMonitor}, {2, u.addUserTodo}, {2, u.answerUserTodo},
		{2, u.claim}, {3, u.update}, {6, u.complete}, {1, u.supersede}, {3, u.archive},
		{leasing, u.takeLease}, {leasing, u.letLeaseExpire}, {leasing, u.maintainLease}, {leasing, u.forgetKey},
		{1, u.takeTurn}, {2, u.joinOrLeave}, {2, u.dieInCommand}, {8, u.giveTrigger},
	})
}

type weightedAction struct {
	weight int
	do     func()
}

func (u *usedGoal) doOneOf(choices []weightedAction) {
	var actions []func()
	for _, action := range choices {
		actions = append(actions, slices.Repeat([]func(){action.do}, action.weight)...)
	}
	actions[u.random.IntN(len(actions))]()
}

func (u *usedGoal) todoText() string {
	if u.awaitsPromotion {
		return withoutDocuments.Replace(u.drawText())
	}
	return u.drawText()
}

// withoutDocuments is for a Goal that LoopX is to promote, which it refuses if a Todo names a document.
var withoutDocuments = strings.NewReplacer(".md", ".txt", ".MD", ".TXT", ".markdown", ".text")

func (u *usedGoal) drawText() string {
	if u.drawsTriggers && u.chance(40) {
		label := u.pick("", "[P0] ", "[P1] ", u.pick(triggerLabels...))
		return label + u.unique("Step ") + ": " + u.pick(triggerTexts...)
	}
	return u.pick("", "", "[P0] ", "[P1] ", "[P2] ") + u.unique("Step ") + ": " + u.pick(u.say("fix the oven"), "order rye flour", "review the recipes",
		"检查烤箱温度", "price the `crème brûlée` at 5 € & 10% off", `say "it's <b>fresh</b>" | print`, strings.Repeat("knead and fold, ", 35)+"then rest")
}

func (u *usedGoal) addAgentTodo(flags ...string) clitest.Result {
	// LoopX promotes no Goal that waits for an archived Todo without a class.
	if u.awaitsPromotion && !slices.Contains(flags, "--task-class") {
		flags = append(flags, "--task-class", "advancement_task")
	}
	a := u.ask(append([]string{"todo", "add", "--role", "agent", "--text", u.todoText()}, flags...)...)
	if a.Exit == 0 {
		u.agentTodos = append(u.agentTodos, a.Str("todo_id"))
	}
	return a
}

func (u *usedGoal) pickFlags(choices ...[]string) []string {
	return choices[u.random.IntN(len(choices))]
}

func (u *usedGoal) addTask() {
	u.addAgentTodo(slices.Concat(u.pickFlags(nil, []string{"--task-class", "advancement_task"}, []string{"--task-class", "advancement_task"}), u.pickFlags(nil, nil,
		[]string{"--claimed-by", u.pick(u.agents...)},
		[]string{"--excluded-agent", u.pick(u.agents...)},
		[]string{"--validation-command", "true " + u.unique("check")},
		[]string{"--validation-command-json", `["true", "a b"]`, "--validation-label", "smoke test", "--validation-timeout-seconds", "20"},
		[]string{"--action-kind", "run_eval", "--required-capability", "shell", "--required-write-scope", "src/**"},
		[]string{"--status", "deferred", "--resume-when", "todo_done:" + u.pick(u.agentTodos...)},
		[]string{"--unblocks-todo-id", u.pick(u.agentTodos...)},
	))...)
}

func (u *usedGoal) addMonitor() {
	u.addAgentTodo("--task-class", "continuous_monitor", "--target-key", u.unique("oven-"), "--cadence", "1d",
		"--next-due-at", u.pick("2026-01-01T00:00:00Z", "2099-01-01T00:00:00Z"), "--expires-at", "2099-06-01T00:00:00Z")
}

func (u *usedGoal) addUserTodo() {
	add := []string{"todo", "add", "--role", "user", "--text", u.todoText()}
	if u.isMoved {
		add = append(add, "--note", u.say("Please decide"))
	}
	a := u.ask(append(add, u.pickFlags(
		[]string{"--task-class", "user_action"},
		[]string{"--task-class", "user_action", "--goal-bound"},
		[]string{"--task-class", "user_action", "--agent-id", u.pick(u.agents...)},
		[]string{"--task-class", "user_gate", "--agent-id", u.pick(u.agents...)},
		[]string{"--task-class", "user_gate", "--global-gate", "--goal-bound", "--decision-scope", "direction:action:menu"},
	)...)...)
	if a.Exit == 0 {
		u.userTodos = append(u.userTodos, a.Str("todo_id"))
	}
}

func (u *usedGoal) answerUserTodo() {
	if len(u.userTodos) == 0 {
		u.addUserTodo()
	}
	todo := u.pick(u.userTodos...)
	words := []string{"todo", "complete", "--todo-id", todo, "--agent-id", u.pick(u.agents...), "--evidence", u.say("The owner has answered."), "--no-follow-up"}
	if u.ask(append(words, "--decision-outcome", u.pick("approve", "reject", "cancel"))...).Exit == 0 || u.ask(words...).Exit == 0 {
		u.userTodos = slices.DeleteFunc(u.userTodos, func(id string) bool { return id == todo })
	}
}

// asHolder returns a command on a Todo by the agent that holds its lease, or else by any agent.
func (u *usedGoal) asHolder(verb, todo string, flags ...string) []string {
	words := append([]string{"todo", verb, "--todo-id", todo}, flags...)
	lease, held := u.leases[todo]
	if !held {
		return append(words, "--agent-id", u.pick(u.agents...))
	}
	return append(words, "--agent-id", lease.owner, "--task-lease-idempotency-key", lease.key, "--task-lease-expected-version", lease.version)
}

func (u *usedGoal) claim() {
	agent := u.pick(u.agents...)
	u.ask("todo", "claim", "--todo-id", u.pick(u.agentTodos...), "--claimed-by", agent, "--agent-id", agent)
}

func (u *usedGoal) update() {
	u.ask(u.asHolder("update", u.pick(u.agentTodos...), u.pickFlags(
		[]string{"--note", u.say("Half done; see notes/a=b.md")},
		[]string{"--text", u.todoText()},
		[]string{"--status", "blocked", "--reason", u.say("The flour is late.")},
		[]string{"--status", "open"},
		[]string{"--priority", "P1"},
		[]string{"--clear-claim"},
	)...)...)
}

func (u *usedGoal) complete() {
	u.finish("complete", u.pick(u.agentTodos...), append([]string{"--evidence", u.say("12 of 12 loaves rose")}, u.pickFlags(nil,
		[]string{"--no-follow-up", "--note", u.say("Nothing follows.")},
		[]string{"--next-agent-todo", u.todoText()},
		[]string{"--successor-todo-id", u.pick(u.agentTodos...)},
	)...)...)
}

func (u *usedGoal) supersede() {
	u.finish("supersede", u.pick(u.agentTodos...), "--reason", u.say("The plan has changed."), "--next-agent-todo", u.todoText())
}

// finish ends a Todo. Like an agent, it takes the lease only when LoopX asks for one.
func (u *usedGoal) finish(verb, todo string, flags ...string) {
	a := u.ask(u.asHolder(verb, todo, flags...)...)
	if a.Reason() == "handoff_mode_requires_lease" {
		u.acquire(todo, u.pick(u.agents...), "3600")
		a = u.ask(u.asHolder(verb, todo, flags...)...)
	}
	if a.Exit == 0 {
		u.agentTodos = slices.DeleteFunc(u.agentTodos, func(id string) bool { return id == todo })
	}
}

func (u *usedGoal) archive() {
	u.ask("todo", "archive-completed", "--role", u.pick("agent", "agent", "user"), "--max-active-done", u.pick("0", "0", "1"), "--execute")
}

// repeatTodo adds a Todo again after it was archived. Older releases derive an id from text and position, so both
// rows get the same one.
func (u *usedGoal) repeatTodo() {
	add := []string{"todo", "add", "--role", "agent", "--text", "Run the tests", "--task-class", "advancement_task"}
	archiveAll := []string{"todo", "archive-completed", "--max-active-done", "0", "--execute"}
	u.ask(archiveAll...)
	u.finish("complete", u.ask(add...).Str("todo_id"), "--evidence", "All pass", "--no-follow-up")
	u.ask(archiveAll...)
	u.ask(add...)
}

// stall reports twice that nothing has changed, which leaves an agent due to replan whatever its Todos are.
func (u *usedGoal) stall() {
	for range 2 {
		u.ask("refresh-state", "--agent-id", u.agents[0], "--classification", "progress", "--progress-result-class", "unchanged",
			"--progress-surface-id", "oven", "--progress-hypothesis-id", "fuse", "--progress-probe-kind", "look")
	}
}

func (u *usedGoal) acquire(todo, owner, seconds string) clitest.Result {
	return u.askAboutLease(todo, "acquire", "--owner", owner, "--idempotency-key", u.unique("key-"), "--ttl-seconds", seconds)
}

// askAboutLease runs a task-lease command, and remembers the lease that LoopX returns.
func (u *usedGoal) askAboutLease(todo string, words ...string) clitest.Result {
	a := u.ask(slices.Concat([]string{"task-lease"}, words, []string{"--todo-id", todo})...)
	switch {
	case a.Exit != 0:
	case a.Str("lease", "status") == "active":
		u.leases[todo] = heldLease{a.Str("lease", "owner"), a.Str("lease", "idempotency_key"), fmt.Sprint(a.At("lease", "version"))}
	default:
		delete(u.leases, todo)
	}
	return a
}

func (u *usedGoal) changeLease(verb, todo string, flags ...string) {
	lease := u.leases[todo]
	u.askAboutLease(todo, append([]string{verb, "--owner", lease.owner, "--idempotency-key", lease.key, "--expected-version", lease.version}, flags...)...)
}

// leasedTodos is sorted by the leases' keys, because the ids of Todos need not follow from the seed.
func (u *usedGoal) leasedTodos() []string {
	return slices.SortedFunc(maps.Keys(u.leases), func(a, b string) int { return strings.Compare(u.leases[a].key, u.leases[b].key) })
}

func (u *usedGoal) takeLease() { u.acquire(u.pick(u.agentTodos...), u.pick(u.agents...), "3600") }

func (u *usedGoal) letLeaseExpire() {
	todo := u.pick(u.agentTodos...)
	if u.acquire(todo, u.pick(u.agents...), "1").Exit != 0 {
		return
	}
	time.Sleep(1100 * time.Millisecond)
	if u.chance(50) {
		delete(u.leases, todo)
		u.finish("complete", todo, "--evidence", u.say("Late, but done"), "--no-follow-up")
	}
}

func (u *usedGoal) maintainLease() {
	if len(u.leases) == 0 {
		u.takeLease()
		return
	}
	words := u.pickFlags([]string{"renew"}, []string{"release"}, []string{"transfer", "--new-owner", u.pick(u.agents...), "--new-idempotency-key", u.unique("key-")})
	u.changeLease(words[0], u.pick(u.leasedTodos()...), words[1:]...)
}

func (u *usedGoal) forgetKey() {
	todo, agent := u.pick(u.agentTodos...), u.pick(u.agents...)
	u.acquire(todo, agent, "3600")
	u.ask("todo", "complete", "--todo-id", todo, "--agent-id", agent, "--evidence", "Done", "--no-follow-up")
	u.finish("complete", todo, "--evidence", "Done", "--no-follow-up")
}

func (u *usedGoal) askForTurn(agent string) clitest.Result {
	return u.ask("quota", "should-run", "--agent-id", agent, "--runtime-profile", "generic_cli")
}

func (u *usedGoal) takeTurn() {
	agent := u.pick(u.agents...)
	u.askForTurn(agent)
	u.ask("refresh-state", "--agent-id", agent, "--classification", "progress", "--delivery-batch-scale", "single_surface",
		"--delivery-outcome", u.pick("outcome_progress", "surface_only"))
	u.ask("quota", "spend-slot", "--agent-id", agent, "--slots", "1", "--source", "heartbeat", "--execute")
}

func (u *usedGoal) joinOrLeave() {
	agent := u.pick(usedAgents...)
	others := slices.DeleteFunc(slices.Clone(u.agents), func(other string) bool { return other == agent })
	if len(others) == len(u.agents) || len(others) == 0 {
		others = append(others, agent)
	}
	u.setAgents(others)
}

// killScript runs LoopX, and kills it at its Nth lock, rename or request after it has opened its first lock file.
const killScript = `import os, runpy, sys
left, begun = int(sys.argv[1]), False
def count(event, args):
    global left, begun
    begun = begun or event == "open" and ".lock" in str(args[0])
    if begun and event in ("fcntl.flock", "os.rename", "socket.connect"):
        left -= 1
        if left == 0:
            os.kill(os.getpid(), 9)
sys.addaudithook(count)
sys.argv = sys.argv[2:]
runpy.run_path(sys.argv[0], run_name="__main__")`

func (u *usedGoal) dieInCommand() {
	words := u.pickFlags(todoAddWords(u.todoText()), u.asHolder("complete", u.pick(u.agentTodos...), "--evidence", "Done", "--no-follow-up"))
	step := fmt.Sprint(1 + u.random.IntN(6))
	python := filepath.Join(filepath.Dir(u.loopx), "python")
	a := testHost(u.T).With(u.session().Env...).RunJSON(slices.Concat([]string{"env", "-C", u.Dir, python, "-c", killScript, step, u.loopx}, u.location().Args(words...))...)
	u.record("loopx %s  # killed at step %s: %t", cmdline.Shell(words), step, a.Killed())
}

// editStateFile ticks a box, or types a row, a subheading or a sentence above a row.
func (u *usedGoal) editStateFile() {
	text := u.readStateFile()
	rows := regexp.MustCompile(`(?m)^- \[ \] `).FindAllStringIndex(text, -1)
	if len(rows) == 0 {
		return
	}
	at := rows[u.random.IntN(len(rows))][0]
	before, after := text[:at], text[at:]
	edit := u.pick("tick", "row", "subheading", "sentence")
	switch edit {
	case "tick":
		after = strings.Replace(after, "[ ]", "[x]", 1)
	case "row":
		before += u.unique("- [ ] Call supplier ") + "\n"
	default:
		line := u.unique(map[string]string{"subheading": "### Phase ", "sentence": "Do these before week "}[edit])
		u.prose = append(u.prose, line)
		before += "\n" + line + "\n\n"
	}
	u.record("# a person's edit at line %d: %s", 1+strings.Count(text[:at], "\n"), edit)
	clitest.Must(u.T, os.WriteFile(u.stateFile(), []byte(before+after), 0o600))
}

// sectionHeadings has, for each section, the heading that LoopX writes and then the others in
// docs/reference/legacy-format.md.
var sectionHeadings = [][]string{
	{"User Todo / Owner Review Reading Queue", "User Todo", "Owner Review Reading Queue"},
	{"Agent Todo", "Codex Todo"},
	{"Completed Work Archive", "Completed Work"},
}

// renameHeadings gives each section one of its headings. Any nine consecutive seeds use them all.
func (u *usedGoal) renameHeadings() {
	text := u.readStateFile()
	for _, headings := range sectionHeadings {
		heading := headings[(u.seed+2)/3%len(headings)]
		text = strings.Replace(text, "\n## "+headings[0]+"\n", "\n## "+heading+"\n", 1)
		u.record("# a person's heading: %s", heading)
	}
	clitest.Must(u.T, os.WriteFile(u.stateFile(), []byte(text), 0o600))
}
