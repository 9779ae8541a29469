package check

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The rules for updates and modes are those of todo_update_admission.ts and handoff_policy_migration.ts in LoopX 2.1.1.

// maxCommands limits the commands of one kind in a remedy. The next status prints the rest.
const maxCommands = 3

// adviseOnTodo says how to repair the Todo of which LoopX complains, or returns "" if the Goal cannot be read.
func (c Checker) adviseOnTodo(ctx context.Context, live manifest.Binding, fault noTurnError) string {
	id := findTodoID(fault.cause)
	if live.Kind == authority.KindLegacy {
		if line := c.FindTodoLines()[id]; line != "" {
			return "correct line " + line + " of the state file, or the metadata below it"
		}
		return ""
	}
	if c.Installation.InFleet { // a lease's key must not leave its host
		return "run " + cmdline.PortableGoalCommand(c.Goal.Place.GoalID(), "status") + " on the Goal's host, which prints the repair"
	}
	head, err := readLiveStore(ctx, c.Goal, live, authority.History.Load)
	if err != nil {
		return ""
	}
	return c.newRepairAdvisor(head.Projection).repairTodo(id, fault, head.Cursor)
}

// FindTodoLines returns the line of the state file in which each Todo begins, by id. It is empty if the file cannot
// be read.
func (c Checker) FindTodoLines() map[string]string {
	state, err := markdown.ReadState(c.Goal.Registration.StateFile)
	if err != nil {
		return nil
	}
	listing, err := markdown.Parse(state).Read(markdown.Later)
	if err != nil {
		return nil
	}
	lines := map[string]string{}
	for _, row := range listing.Rows {
		if !row.Archived || lines[row.TodoID] == "" && row.TodoID != "" {
			lines[row.TodoID] = strconv.Itoa(row.Line)
		}
	}
	return lines
}

// adviseOnLostEntry says how a project gets its registry entry back. A backup takes it from the machine's registry.
func (c Checker) adviseOnLostEntry() string {
	id := c.Goal.Place.GoalID()
	file := "goal-" + id + ".tar.gz"
	export := cmdline.Shell([]string{"loopx-migrate", "export", "--to", "backup:" + file,
		"--goal-id", id, "--registry", c.Goal.Registration.Path, "--confirm"})
	restore := cmdline.Shell([]string{"loopx-migrate", "restore", file, "--goal-id", id, "--confirm"})
	return "restore a backup in the project's folder. Without one, take the entry from the machine's registry: in that folder, run `" + export + "`, `" + restore + "`"
}

// AdviseOnRetiredMode returns the commands that take a store out of the handoff mode legacy.
func (c Checker) AdviseOnRetiredMode(projection authority.Canonical) string {
	a := c.newRepairAdvisor(projection)
	a.leases = slices.DeleteFunc(a.leases, a.coversRequiredScopes)
	advice, commands := "run ", a.registerClaimants()
	if releases := a.releaseLeases(); releases != nil && !c.Installation.InFleet { // a key must not leave its host
		advice = "stop the agents whose leases lack a scope of their Todo, and run "
		commands = append(commands, releases...)
	}
	return advice + strings.Join(append(commands, a.changeMode("hard_lease", "mode.json")...), ", ") + digestHint
}

// coversRequiredScopes reports whether a lease has each write scope of its Todo, as the mode hard_lease requires.
func (a repairAdvisor) coversRequiredScopes(lease canonical.Map) bool {
	isLacking := func(scope string) bool { return !slices.Contains(canonical.Texts(lease["write_scopes"]), scope) }
	return lease.Text("status") != "active" || !slices.ContainsFunc(a.todos, func(todo canonical.Map) bool {
		return todo.Text("todo_id") == lease.Text("todo_id") &&
			slices.ContainsFunc(canonical.Texts(todo["required_write_scopes"]), isLacking)
	})
}

const digestHint = ". DIGEST is the plan_sha256 that plan-migration prints"

// repairAdvisor spells commands that LoopX accepts on a Goal in a store.
type repairAdvisor struct {
	goal, mode    string
	registered    []string
	location      []string // global flags that say where the Goal is
	todos, leases []canonical.Map
}

func (c Checker) newRepairAdvisor(projection authority.Canonical) repairAdvisor {
	head := canonical.MapOf(projection)
	a := repairAdvisor{goal: c.Goal.Place.GoalID(), mode: head.Text("handoff_mode"), registered: c.Goal.Registration.Agents}
	for todo := range canonical.Elements(head["todos"]) {
		a.todos = append(a.todos, canonical.MapOf(todo))
	}
	for lease := range canonical.Elements(head["leases"]) {
		a.leases = append(a.leases, canonical.MapOf(lease))
	}
	return a
}

func (a repairAdvisor) spell(command string, flags ...string) string {
	return "`" + a.spellBare(command, flags...) + "`"
}

func (a repairAdvisor) spellBare(command string, flags ...string) string {
	words := slices.Concat([]string{"loopx"}, a.location, strings.Fields(command), []string{"--goal-id=" + a.goal})
	return cmdline.Shell(append(words, flags...))
}

func (a repairAdvisor) repairTodo(id string, fault noTurnError, cursor authority.Cursor) string {
	hasID := func(record canonical.Map) bool { return record.Text("todo_id") == id }
	at := slices.IndexFunc(a.todos, hasID)
	if at < 0 {
		return ""
	}
	todo := a.todos[at]
	registrations := a.register(append(canonical.Texts(todo["excluded_agents"]), todo.Text("bound_agent"), todo.Text("blocks_agent")))
	switch {
	case registrations != nil && (Fault{Message: fault.cause}).IsAboutRegistration():
		return "run " + strings.Join(registrations, ", ")
	case todo.Text("status") == "done" || todo.Text("archive_state") == "archive" || slices.ContainsFunc(a.leases, hasID):
		return "roll back to the Markdown files, if the Goal came from there, and correct the row of " + id +
			". In a store, LoopX cannot correct a Todo that is finished or has had a lease"
	case a.mode == "soft_claim":
		return "run " + a.updateTodo(todo, fault)
	}
	if releases := a.releaseLeases(); releases != nil {
		return "stop the agents that hold leases, since the repair needs the mode soft_claim, and run " + strings.Join(releases, ", ")
	}
	plan := "-" + cursor.String() + ".json" // LoopX never overwrites a plan
	commands := slices.Concat(a.registerClaimants(), a.changeMode("soft_claim", "soft"+plan), []string{a.updateTodo(todo, fault)}, a.changeMode("hard_lease", "hard"+plan))
	return "correct the Todo in the mode soft_claim: with LoopX 1.2.4 or later, run " + strings.Join(commands, ", ") + digestHint
}

// repairFlags has the flag of todo update for each complaint of LoopX that has a usual repair.
var repairFlags = []struct{ complaint, flag string }{
	{"requires task_class", "--task-class=user_action"},
	{"requires bound_agent", "--goal-bound"},
	{"blocks_agent is reserved", "--clear-blocks-agent"},
}

func (a repairAdvisor) updateTodo(todo canonical.Map, fault noTurnError) string {
	id := todo.Text("todo_id")
	flags := []string{"--todo-id=" + id}
	boundAgent := cmp.Or(todo.Text("bound_agent"), todo.Text("blocks_agent"))
	if len(a.registered) > 0 {
		flags = append(flags, "--agent-id="+cmp.Or(todo.Text("claimed_by"), boundAgent, a.registered[0]))
	}
	remark := " with the flag that corrects this"
	for _, repair := range repairFlags {
		if strings.Contains(fault.cause, repair.complaint) {
			flags, remark = append(flags, repair.flag), ""
		}
	}
	agents := len(a.registered) + len(a.registerClaimants())
	if strings.Contains(fault.cause, "requires task_class") && agents > 1 && boundAgent == "" {
		flags = append(flags, "--goal-bound") // it would be LoopX's next complaint
	}
	if slices.ContainsFunc(fault.further, func(message string) bool { return cmp.Or(findTodoID(message), id) != id }) {
		remark += " (likewise for the other Todos that LoopX's status names)"
	}
	return a.spell("todo update", flags...) + remark
}

// changeMode avoids handoff-mode set, which LoopX refuses while any Todo is claimed.
func (a repairAdvisor) changeMode(mode, planFile string) []string {
	return []string{a.spell("handoff-mode plan-migration", "--plan="+planFile, "--mode="+mode),
		a.spell("handoff-mode migrate", "--plan="+planFile, "--plan-sha256=DIGEST", "--execute")}
}

// registerClaimants precedes a change of mode, which LoopX refuses while an unregistered agent has a claim.
func (a repairAdvisor) registerClaimants() []string {
	var claimants []string
	for _, todo := range a.todos {
		if string(todo["done"]) != "true" {
			claimants = append(claimants, todo.Text("claimed_by"))
		}
	}
	return a.register(claimants)
}

func (a repairAdvisor) register(agents []string) (commands []string) {
	slices.Sort(agents)
	for _, agent := range slices.Compact(agents) {
		if agent != "" && !slices.Contains(a.registered, agent) {
			commands = append(commands, a.spell("register-agent", "--agent-id="+agent, "--execute"))
		}
	}
	return commands
}

// releaseLeases includes the expired leases, which also keep a Goal out of the mode soft_claim.
func (a repairAdvisor) releaseLeases() (commands []string) {
	for _, lease := range a.leases {
		if lease.Text("status") == "active" && len(commands) < maxCommands {
			commands = append(commands, a.spell("task-lease release", "--todo-id="+lease.Text("todo_id"), "--owner="+lease.Text("owner"),
				"--idempotency-key="+lease.Text("idempotency_key"), "--expected-version="+cmp.Or(string(lease["version"]), "0")))
		}
	}
	return commands
}
