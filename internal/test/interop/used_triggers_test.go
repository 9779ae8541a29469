//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// A trigger is an input from which LoopX derives something. These come from the source of LoopX 2.1.1, which reads
// Markdown files and a store with different code. Only documents whose paths crash its reader of Markdown are left
// out; docs/loopx-releases.md has those.

// triggerLabels begin a Todo's text. Only the first label counts.
var triggerLabels = []string{"[p2-review] ", "[p1] ", "[P0] [P2] "}

// triggerTexts follow a colon in a Todo's text.
var triggerTexts = []string{
	// Documents, of which only the first exists.
	"update `README.md`",
	"follow [the plan](docs/plan%20b.markdown#ovens) and `NOTES.MD#top`",
	"compare `../other/menu.md`, `~/diary.md` and [the copy](file:///srv/menu.md)",
	"read the [spec](https://example.org/a.md)",
	// Words that give a Todo without a class its class.
	"poll the supplier",
	"厨房：watch the delivery page",
	"blocked on the owner",
	"implement the timer, but do not start until the meter is off",
	waitsAfterItsCut,
	// Words that only look as if they meant something.
	"sand the [P0] door, see #7 and todo_tiles by 2027-01-01",
	// LoopX leaves these out of its hints and summaries.
	"rotate token=abc",
	"tidy /home/me/x and /Users/me/Documents/x",
}

// waitsAfterItsCut has words about waiting only after the 500 characters that LoopX lists.
var waitsAfterItsCut = "rewire the hall, " + strings.Repeat("room by room, ", 36) +
	"do not start until the meter is off"

// triggerNotes are notes, reasons and evidence.
var triggerNotes = []string{
	"See `README.md` and [the plan](docs/plan.md)",
	"Blocked on the owner; wait for approval",
	"It needs token=abc from /home/me/x",
	"Over to ben: review the seams, then go on with todo_tiles",
	strings.Repeat("It rose and fell. ", 30) + "It is baked.",
}

// triggerNextActions are entries of the section Next Action.
var triggerNextActions = []string{
	"Run the tests, then fix the timer",
	"Wait for the owner's approval, then run the tests",
	"Go on with todo_tiles; see `README.md`",
	"等待用户确认，然后修复烤箱",
}

// triggerCommands are triggers that agents give to LoopX, in Markdown files and in a store.
var triggerCommands = []func(*usedGoal){
	func(u *usedGoal) { u.addAgentTodo("--text", u.unique("Watch the delivery page ")) },
	func(u *usedGoal) { u.addAgentTodo("--action-kind", u.pick("monitor", "fix")) },
	func(u *usedGoal) {
		u.addWork("--excluded-agent", u.pick(u.agents...), "--note", u.pick(triggerNotes...))
	},
	func(u *usedGoal) { u.addWork("--claimed-by", u.pick(u.agents...), "--note", u.pick(triggerNotes...)) },
	func(u *usedGoal) { u.addWork("--validation-command", "true") },
	func(u *usedGoal) { u.addWaiting("resume_at:" + u.pick("2020", "2099") + "-01-01T00:00:00Z") },
	func(u *usedGoal) { u.addWaiting("capacity_available:shell") },
	func(u *usedGoal) { u.addWaiting("pr_merged:o/r#8") },
	(*usedGoal).waitForMergedPullRequest,
	(*usedGoal).waitForArchivedTodo,
	(*usedGoal).addMonitor,
	(*usedGoal).decideForTheWholeGoal,
	(*usedGoal).nameWaitingTodoInVision,
	(*usedGoal).allowSubagents,
	(*usedGoal).recordNextAction,
	(*usedGoal).fillTheSummary,
}

func (u *usedGoal) giveTrigger() { triggerCommands[u.random.IntN(len(triggerCommands))](u) }

// addWork adds a Todo that an agent can be given, and returns its id.
func (u *usedGoal) addWork(flags ...string) string {
	return u.addAgentTodo(append([]string{"--task-class", "advancement_task"}, flags...)...).Str("todo_id")
}

func (u *usedGoal) addWaiting(condition string) string {
	return u.addWork("--status", "deferred", "--resume-when", condition)
}

// mergeScript logs a merge with LoopX's own code. Its command for that would ask GitHub.
const mergeScript = `import pathlib, sys
from loopx.rollout_event_log import *
root, goal = pathlib.Path(sys.argv[1]), sys.argv[2]
event = build_rollout_event(goal_id=goal, event_kind="pr_merge", pr_ref="o/r#7")
append_rollout_event(rollout_event_log_path(root, goal), event)`

func (u *usedGoal) waitForMergedPullRequest() {
	u.addWaiting("pr_merged:o/r#7")
	u.record("# LoopX logs that o/r#7 was merged")
	python := filepath.Join(filepath.Dir(u.loopx), "python")
	testHost(u.T).With(u.session().Env...).Run(python, "-c", mergeScript, u.runtime(), u.id).OK(u.T)
}

func (u *usedGoal) waitForArchivedTodo() {
	first := u.addWork()
	u.addWaiting("todo_done:" + first)
	u.finish("complete", first, "--evidence", u.say("Done"), "--no-follow-up")
	u.ask("todo", "archive-completed", "--max-active-done", "0", "--execute")
}

// decideForTheWholeGoal leaves a standing decision. A later one may revoke it.
func (u *usedGoal) decideForTheWholeGoal() {
	gate := u.ask("todo", "add", "--role", "user", "--text", u.todoText(), "--task-class", "user_gate",
		"--global-gate", "--goal-bound", "--decision-scope", "production:goal:release").Str("todo_id")
	u.ask("todo", "complete", "--todo-id", gate, "--agent-id", u.agents[0], "--evidence", u.say("Decided"),
		"--no-follow-up", "--decision-outcome", u.pick("approve", "reject"))
}

func (u *usedGoal) nameWaitingTodoInVision() {
	agent := u.pick(u.agents...)
	waiting := u.addWork("--claimed-by", agent, "--status", "deferred", "--resume-when", "pr_merged:o/r#9")
	u.ask("refresh-state", "--agent-id", agent, "--classification", "progress", "--vision-state", "active",
		"--vision-summary", "Lay the tiles", "--vision-acceptance", "The floor is level",
		"--vision-todo-delta", "activate:"+waiting)
}

// allowSubagents only changes the registry.
func (u *usedGoal) allowSubagents() {
	u.ask("configure-goal", "--orchestration-mode", "multi_subagent", "--spawn-allowed", "--max-children", "2",
		"--execute")
	u.addWork("--task-domain", "code", "--required-write-scope", "src/**")
}

func (u *usedGoal) recordNextAction() {
	u.ask("refresh-state", "--agent-id", u.agents[0], "--classification", "progress",
		"--next-action", u.pick(triggerNextActions...))
}

// fillTheSummary adds Todos until there are more than the 12 that LoopX's summary of Markdown files has.
func (u *usedGoal) fillTheSummary() {
	for range 13 - min(13, len(u.agentTodos)) {
		u.addWork()
	}
}

// triggerSections are prose that a person adds to the state file.
var triggerSections = []string{
	"## Operating Lessons\n\n- follow-up: seal the sink\n- [P1] 检查烤箱\n",
	"## Issue Meta Surface\n\n- issue=#3 repo=o/r owner=ana validation=tests promotion=main labels=oven,bug\n",
	"## Shopping\n\n- [ ] flour, see `README.md`\n- [x] salt\n",
}

// unhealthySections have no Todo, but LoopX's health check of Markdown files finds a faulty one in each. It has its own
// rule for headings, and does not know code fences.
var unhealthySections = []string{
	"## Notes from the owner review\n\n- [ ] ask about the grout\n",
	"## How to ask\n\n```md\n## User Todo\n\n- [ ] your question\n```\n",
}

// triggerRows follow the label and the number in a row that a person types without a class.
var triggerRows = []string{
	waitsAfterItsCut,
	"read the notes\n  in `README.md`, and do not run it until Friday",
	"update [the menu](README.md)",
}

// typeTriggers has a person add prose, and rows if the Goal is in Markdown files.
func (u *usedGoal) typeTriggers() {
	for _, section := range triggerSections {
		if u.chance(50) {
			u.typeSection(section)
		}
	}
	if u.chance(25) {
		u.typeSection(u.pick(unhealthySections...))
	}
	for _, row := range triggerRows {
		if !u.isPromoted() && u.chance(50) {
			u.typeRow(row)
		}
	}
	switch entry := u.pick(triggerNextActions...); u.pick("keep", "prose", "bind", "bind", "bind one of two") {
	case "prose":
		u.typeNextAction(entry)
	case "bind":
		u.typeNextAction(entry + bindingTo(u.pick(u.agentTodos...)))
	case "bind one of two": // LoopX ignores this binding
		u.typeNextAction(entry + bindingTo(u.pick(u.agentTodos...)) + "\n- Sweep the floor")
	}
}

// bindingTo returns the line with which LoopX binds Next Action to a Todo.
func bindingTo(todo string) string {
	return "\n<!-- loopx:next-action schema=loopx_next_action_binding_v0 todo_id=" + todo + " -->"
}

// typeAt replaces the first match of a pattern in the state file. ${1} keeps the pattern's group.
func (u *usedGoal) typeAt(pattern, typed string) {
	text, place := u.readStateFile(), regexp.MustCompile(pattern)
	at := place.FindStringSubmatchIndex(text)
	if at == nil {
		u.T.Fatalf("the state file has no %s\n%s", pattern, text)
	}
	u.record("# a person types %q", strings.ReplaceAll(typed, "${1}", ""))
	edited := slices.Concat([]byte(text[:at[0]]), place.ExpandString(nil, typed, text, at), []byte(text[at[1]:]))
	clitest.Must(u.T, os.WriteFile(u.stateFile(), edited, 0o600))
}

func (u *usedGoal) typeSection(section string) {
	u.typeAt(`(?m)^(## Recent User Feedback)$`, section+"\n${1}")
	u.prose = append(u.prose, section)
}

const agentHeading = `(\n## (?:Agent|Codex) Todo\n\n?)`

func (u *usedGoal) typeRow(text string) {
	u.typeAt(agentHeading, "${1}"+u.pick("- [ ] ", "* [ ] ")+u.unique("[P1] Step ")+": "+text+"\n")
}

// typeHiddenGate adds a gate behind the 12 most urgent of the user's Todos, which are all that LoopX decides from in
// Markdown files.
func (u *usedGoal) typeHiddenGate() (gate string) {
	const row = "- [ ] %s\n  <!-- loopx:todo todo_id=%s status=open task_class=%s=%s -->\n"
	rows := fmt.Sprintf(row, "[P4] Approve the menu", "todo_hidden", "user_gate blocks_agent", u.agents[0])
	for range 12 {
		rows += fmt.Sprintf(row, u.unique("[P0] Taste "), u.unique("todo_taste"), "user_action bound_agent", u.agents[0])
	}
	u.typeAt(`(\n## (?:User Todo|Owner Review Reading Queue).*\n\n?)`, "${1}"+rows)
	return "todo_hidden"
}

func (u *usedGoal) typeNextAction(entry string) {
	u.typeAt(`(?s)\n## Next Action\n.*?(\n## )`, "\n## Next Action\n\n- "+entry+"\n${1}")
}
