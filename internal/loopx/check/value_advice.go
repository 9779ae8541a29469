package check

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// The rules are those of todo_update_admission.ts and completion_validation_revision.ts in LoopX 2.1.1 and 1.4.2.

// valueRepair is a command that replaces one value of an unfinished Todo.
type valueRepair struct {
	command, flags string
	// In the mode hard_lease, LoopX 2 lets a Todo's owner change its prose and its requirements without a lease.
	// LoopX 1 needs one for prose, and changes no requirement.
	isProse, isRequirement bool
	needsOpenTodo          bool
	isWork                 bool // LoopX refuses it while the Todo waits
}

const updateCommand = "todo update"

// findValueRepairs returns the commands that replace a field, or nil if LoopX has none.
func findValueRepairs(field string) []valueRepair {
	flag := "--" + strings.ReplaceAll(field, "_", "-")
	switch field {
	case "note", "evidence", "reason":
		return []valueRepair{{command: updateCommand, flags: flag + "=TEXT", isProse: true}}
	case "text", "title", "priority":
		return []valueRepair{{command: updateCommand, flags: "--text=TEXT", isProse: true}}
	case "required_write_scopes":
		return []valueRepair{{command: updateCommand, flags: "--required-write-scope=SCOPE", isRequirement: true}}
	case "target_key", "cadence", "next_due_at", "expires_at":
		return []valueRepair{{command: updateCommand, flags: flag + "=VALUE"}}
	case "validation_command", "validation_command_argv", "validation_label", "completion_validation_sha256":
		const flags = "--validation-command=COMMAND --update-expected-provider-revision=REVISION"
		return []valueRepair{{command: updateCommand, flags: flags, needsOpenTodo: true}}
	case "result_hash": // LoopX polls only a monitor that is due
		return []valueRepair{
			{command: updateCommand, flags: "--next-due-at=2000-01-01T00:00:00Z"},
			{command: "quota monitor-poll", flags: "--result-hash=HASH --execute", needsOpenTodo: true, isWork: true},
		}
	}
	return nil
}

// ValueAdvice says how to replace values of one Todo.
type ValueAdvice struct {
	Commands []string // nil while the Todo's lease is running, since they would disturb its agent
	// Supersedes is set if LoopX cannot update the Todo, so that the commands finish it and add another.
	Supersedes bool
}

// DescribePlaceholders says how to fill in the commands of a ValueAdvice.
func DescribePlaceholders(commands []string) string {
	text := "Replace each word in capitals by a value on one line, without double spaces"
	all := strings.Join(commands, " ")
	for _, hint := range [][2]string{
		{"=SCOPE", "Repeat the flag for every scope that is to stay, without a comma, semicolon or bar"},
		{"=COMMAND", "Add a validation's label and timeout again, if it has them"},
		{"=CONDITION", "CONDITION is todo_done:TODO or resume_at:TIME, in whole seconds; it defers an open Todo"},
		{"=monitor_changed:", "Without its scope, a wait ends at any change of its monitor"},
		{"=SUCCESSOR", "SUCCESSOR is the id of an open Todo that does not wait"},
		{"=REVISION", "REVISION is the provider_revision that LoopX's todo list then prints in JSON"},
		{"monitor-poll", "LoopX refuses monitor-poll while a gate stops its agent, so answer such a gate first"},
		{"--next-agent-todo", "The successor of a superseded Todo lacks its note, scopes and validation; set them again"},
	} {
		if strings.Contains(all, hint[0]) {
			text += ". " + hint[1]
		}
	}
	return text
}

// NameForRepairs names the release whose commands AdviseOnValues gives. LoopX 2 cannot write a Goal in Markdown, so
// the owner of an earlier release is not sent there.
func (c Checker) NameForRepairs(projection authority.Canonical) string {
	switch {
	case needsLaterLoopX(projection):
		return "the LoopX that wrote the store"
	case c.hasLoopX1():
		return "LoopX 1.4.2"
	}
	return "LoopX 2.1"
}

func (c Checker) hasLoopX1() bool { return c.Release != "" && c.Release.WritesLegacy() }

func needsLaterLoopX(projection authority.Canonical) bool {
	return !CanUse("2.1.1", loopx.Layout{Kind: authority.KindSQLite}, projection)
}

// AdviseOnValues says, by id, how LoopX replaces some fields of each Todo. A Todo is absent if it is finished, or if
// LoopX has no command for one of its fields, or would refuse it.
func (c Checker) AdviseOnValues(
	ctx context.Context,
	head authority.Head,
	fields map[string][]string,
	now time.Time,
) map[string]ValueAdvice {
	a := c.newRepairAdvisor(head.Projection)
	a.location = cmdline.Location(ctx)
	leases := map[string]canonical.Map{}
	for _, lease := range a.leases {
		leases[lease.Text("todo_id")] = lease
	}
	isForLoopX1 := c.hasLoopX1() && !needsLaterLoopX(head.Projection)
	advice := map[string]ValueAdvice{}
	for _, todo := range a.todos {
		id := todo.Text("todo_id")
		if fields[id] == nil {
			continue
		}
		e := todoEdit{repairAdvisor: a, todo: todo, lease: leases[id], key: "repair-" + id + "-" + head.Cursor.String()}
		e.agent = e.chooseAgent()
		e.isForLoopX1 = isForLoopX1
		e.isWaiting = a.isWaiting(todo, now)
		commands := e.replaceFields(fields[id])
		if commands == nil || !e.isPossible(fields[id]) {
			continue
		}
		if e.isLeased(now) {
			commands = nil
		}
		advice[id] = ValueAdvice{Commands: commands, Supersedes: e.mustSupersede()}
	}
	return advice
}

// todoEdit spells the commands that change one Todo.
type todoEdit struct {
	repairAdvisor
	todo, lease canonical.Map // lease is nil if the Todo has never had one
	agent       string
	key         string // for a new lease or operation
	isForLoopX1 bool
	isWaiting   bool
}

// isWaiting reports whether an open Todo waits for another or for a time, so that LoopX lets nobody lease it or work on
// it. The other kinds of condition prevent neither.
func (a repairAdvisor) isWaiting(todo canonical.Map, now time.Time) bool {
	kind, target, _ := strings.Cut(todo.Text("resume_when"), ":")
	switch {
	case todo.Text("status") != "open": // whileOpen suspends its condition
		return false
	case kind == "todo_done":
		return !slices.ContainsFunc(a.todos, func(other canonical.Map) bool {
			return other.Text("todo_id") == target && other.Text("status") == "done"
		})
	case kind == "resume_at":
		at, unreadable := time.Parse(time.RFC3339, strings.ToUpper(target))
		return unreadable != nil || at.After(now)
	}
	return false
}

// chooseAgent returns an agent that may change the Todo, or "".
func (e todoEdit) chooseAgent() string {
	candidates := append([]string{e.lease.Text("owner")}, e.registered...)
	if owner := cmp.Or(e.todo.Text("claimed_by"), e.todo.Text("bound_agent"), e.todo.Text("blocks_agent")); owner != "" {
		candidates = []string{owner}
	}
	for _, agent := range candidates {
		if slices.Contains(e.registered, agent) && !slices.Contains(canonical.Texts(e.todo["excluded_agents"]), agent) {
			return agent
		}
	}
	return ""
}

func (e todoEdit) isLeased(now time.Time) bool {
	expiry, unreadable := time.Parse(time.RFC3339, e.lease.Text("expires_at"))
	return e.lease.Text("status") == "active" && (unreadable != nil || expiry.After(now))
}

// mustSupersede reports whether an update would need a lease that the mode forbids.
func (e todoEdit) mustSupersede() bool { return e.mode == "soft_claim" && e.lease != nil }

func (e todoEdit) isPossible(fields []string) bool {
	text := e.todo.Text
	switch {
	case text("status") == "done" || text("archive_state") == "archive":
		return false
	case e.agent == "":
		needsAgent := len(e.registered) > 0 || text("claimed_by") != "" || text("completion_validation_sha256") != ""
		return e.mode == "soft_claim" && !needsAgent
	case e.mode == "hard_lease" && text("role") == "user": // no agent can lease it
		isOwnReminder := text("task_class") == "user_action" && text("bound_agent") == e.agent
		return isOwnReminder && text("status") == "open" && slices.Equal(fields, []string{"note"})
	}
	return e.mode == "soft_claim" || e.mode == "hard_lease"
}

func (e todoEdit) replaceFields(fields []string) []string {
	if i := slices.Index(fields, "resume_when"); i >= 0 && e.removeScope() == nil {
		return e.replaceConditionAfter(slices.Concat(fields[:i], fields[i+1:]))
	}
	var repairs []valueRepair
	for _, field := range fields {
		found := findValueRepairs(field)
		if field == "resume_when" {
			found = e.removeScope()
		}
		if found == nil {
			return nil
		}
		if !slices.Contains(repairs, found[0]) {
			repairs = append(repairs, found...)
		}
	}
	if e.mustSupersede() {
		return []string{e.spellOnTodo("todo supersede", "--reason=replaced", "--next-agent-todo=TEXT")}
	}
	if slices.ContainsFunc(repairs, e.isRefused) {
		return nil
	}
	if slices.ContainsFunc(repairs, e.needsLease) {
		return e.whileOpen(e.repairUnderLease(repairs))
	}
	var commands []string
	for _, r := range repairs {
		commands = append(commands, e.spellRepair(r))
	}
	if slices.ContainsFunc(repairs, func(r valueRepair) bool { return r.needsOpenTodo }) {
		return e.whileOpen(commands)
	}
	return commands
}

// removeScope returns the command that makes an open Todo wait for its whole monitor, or nil if it has no scoped wait
// that LoopX would set again. LoopX demands successors on which agents can work meanwhile.
func (e todoEdit) removeScope() []valueRepair {
	condition, _, isScoped := strings.Cut(e.todo.Text("resume_when"), "@")
	monitor, isOnMonitor := strings.CutPrefix(condition, "monitor_changed:")
	isOpen := func(todo canonical.Map, class string) bool {
		return todo.Text("status") == "open" && todo.Text("task_class") == class
	}
	canWait := isOpen(e.todo, "advancement_task") && isOpen(e.findTodo(monitor), "continuous_monitor")
	if !isScoped || !isOnMonitor || !canWait {
		return nil
	}
	flags := "--resume-when=" + condition
	successors := canonical.Texts(e.todo["successor_todo_ids"])
	if len(successors) == 0 || slices.ContainsFunc(successors, func(id string) bool {
		successor := e.findTodo(id)
		return !isOpen(successor, "advancement_task") || successor.Text("resume_when") != ""
	}) {
		flags += " --successor-todo-id=SUCCESSOR"
	}
	return []valueRepair{{command: updateCommand, flags: flags}}
}

func (a repairAdvisor) findTodo(id string) canonical.Map {
	if i := slices.IndexFunc(a.todos, func(todo canonical.Map) bool { return todo.Text("todo_id") == id }); i >= 0 {
		return a.todos[i]
	}
	return nil
}

// replaceConditionAfter replaces some other fields, and then the resume condition. It defers an open Todo, since that
// needs neither a successor nor a lease, which LoopX may refuse while the Todo waits.
func (e todoEdit) replaceConditionAfter(others []string) []string {
	var commands []string
	if len(others) > 0 || e.mustSupersede() {
		commands = e.replaceFields(others)
	}
	hasOtherHolder := e.lease != nil && e.lease.Text("owner") != e.agent
	switch {
	case e.mustSupersede():
		return commands
	case len(others) > 0 && commands == nil, e.mode == "hard_lease" && (hasOtherHolder || e.isForLoopX1):
		return nil
	}
	status := e.todo.Text("status")
	if status == "open" {
		status = "deferred"
	} else {
		commands = append(commands, e.spellOnTodo(updateCommand, "--status=open", "--clear-resume-when", reasonFlag))
	}
	return append(commands, e.spellOnTodo(updateCommand, "--status="+status, "--resume-when=CONDITION", reasonFlag))
}

const reasonFlag = "--reason=TEXT" // the stored one is private, and advice ends up in logs

func (e todoEdit) isRefused(r valueRepair) bool {
	if e.isWaiting && (r.isWork || e.needsLease(r)) {
		return true
	}
	return r.isRequirement && e.isForLoopX1 && e.mode == "hard_lease"
}

func (e todoEdit) needsLease(r valueRepair) bool {
	wasLastHolder := e.lease.Text("owner") == e.agent
	switch {
	case e.mode != "hard_lease":
		return false
	case e.isForLoopX1:
		return true
	case r.isProse:
		return e.lease != nil && !wasLastHolder
	case r.isRequirement:
		return e.lease != nil && (!wasLastHolder || e.todo.Text("claimed_by") == "")
	}
	return true
}

// repairUnderLease changes the requirements last, because that would end the lease.
func (e todoEdit) repairUnderLease(repairs []valueRepair) []string {
	last, _ := canonical.Integer(e.lease["version"])
	version := strconv.FormatInt(last+1, 10)
	holder := []string{"--todo-id=" + e.todo.Text("todo_id"), "--owner=" + e.agent, "--idempotency-key=" + e.key}
	commands := []string{e.spellBare("task-lease acquire", holder...)}
	if e.todo.Text("claimed_by") == "" {
		commands = append(commands, e.spellOnTodo("todo claim", "--claimed-by="+e.agent))
	}
	final := []string{e.spellBare("task-lease release", append(holder, "--expected-version="+version)...)}
	for _, r := range repairs {
		if r.isRequirement {
			final = append(final, e.spellRepair(r))
			continue
		}
		proof := []string{"--task-lease-idempotency-key=" + e.key, "--task-lease-expected-version=" + version}
		commands = append(commands, e.spellRepair(r, proof...))
	}
	return append(commands, final...)
}

// whileOpen opens a blocked or deferred Todo before the commands, and restores its status and condition after them.
func (e todoEdit) whileOpen(commands []string) []string {
	status := e.todo.Text("status")
	if status == "open" {
		return commands
	}
	condition := "--clear-resume-when"
	if when := e.todo.Text("resume_when"); strings.HasPrefix(when, "monitor_changed:") {
		return nil // LoopX sets such a condition only on an open Todo, so the wait would be lost
	} else if when != "" {
		condition = "--resume-when=" + when
	}
	return slices.Concat(
		[]string{e.spellOnTodo(updateCommand, "--status=open", "--clear-resume-when", reasonFlag)},
		commands,
		[]string{e.spellOnTodo(updateCommand, "--status="+status, condition, reasonFlag)},
	)
}

func (e todoEdit) spellRepair(r valueRepair, proof ...string) string {
	flags := strings.Fields(r.flags)
	if strings.Contains(r.flags, "=REVISION") {
		flags = append(flags, "--update-operation-id="+e.key)
	}
	return e.spellOnTodo(r.command, append(flags, proof...)...)
}

func (e todoEdit) spellOnTodo(command string, flags ...string) string {
	subject := []string{"--todo-id=" + e.todo.Text("todo_id")}
	if e.agent != "" {
		subject = append(subject, "--agent-id="+e.agent)
	}
	return e.spellBare(command, append(subject, flags...)...)
}
