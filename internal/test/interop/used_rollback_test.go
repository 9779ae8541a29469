//go:build interop && linux

package interop

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// workAtRandom has the agents use the Goal in its store.
func (j *journey) workAtRandom() {
	j.isMoved = true
	if j.heldTodos != nil {
		j.touchHeldRows()
	}
	for range actionsInStore {
		j.actInStore()
	}
	j.isMoved = false
}

var printedRepair = regexp.MustCompile(`loopx (task-lease|todo|quota) [a-z-]+ --goal-id=[^"` + "`]*")

// runRepairs runs the commands of LoopX in a text, with tidy values for their placeholders, and returns their number.
func (u *usedGoal) runRepairs(text string) int {
	u.T.Helper()
	values := strings.NewReplacer("=SCOPE", "=src/**", "=COMMAND", "=true", "=HASH", "=9f86")
	var done []string
	for _, repair := range printedRepair.FindAllString(text, -1) {
		if slices.Contains(done, repair) {
			continue
		}
		done = append(done, repair)
		if strings.Contains(repair, "=REVISION") {
			repair = strings.Replace(repair, "REVISION", u.readRevision(), 1)
		}
		repair = regexp.MustCompile(`=(TEXT|VALUE)`).ReplaceAllString(repair, u.unique("=tidy-"))
		words := strings.Fields(values.Replace(repair))[1:]
		a := u.ask(words...)
		if a.Exit != 0 && a.Str("before", "state") == "operator_gate" {
			require.Contains(u.T, strings.Join(strings.Fields(text), " "), "answer such a gate first")
			u.answerGates()
			a = u.ask(words...)
		}
		a.OK(u.T)
	}
	return len(done)
}

// answerGates approves each open gate, as whichever agent LoopX allows to.
func (u *usedGoal) answerGates() {
	for _, listed := range u.ask("todo", "list").OK(u.T).At("todos").([]any) {
		gate := clitest.Result{Fields: listed.(map[string]any)}
		if gate.Str("task_class") != "user_gate" || gate.Str("status") == "done" {
			continue
		}
		for _, agent := range u.agents {
			if u.ask("todo", "complete", "--todo-id", gate.Str("todo_id"), "--agent-id", agent, "--evidence", "Decided",
				"--decision-outcome", "approve", "--no-follow-up").Exit == 0 {
				break
			}
		}
	}
}

// checkStrictStatus requires that the commands which status prints make a healthy Goal pass --strict. They are undone,
// so that the rollback meets the values too. A server cannot be copied, so there they stay.
func (j *journey) checkStrictStatus() {
	follow := func() {
		for range actionsInStore {
			a := j.migrate("status", "--strict", "--no-loopx-check")
			if a.Exit == 0 || a.Str("facts", "health", "agents_can_work") != "yes" {
				return
			}
			if strings.Contains(a.Text, "the agent that holds its lease") {
				j.releaseAllLeases()
			} else if j.runRepairs(a.Text) == 0 {
				j.T.Fatalf("status --strict fails, and prints no command of LoopX\n%s", a)
			}
		}
		j.T.Fatal("the commands that status prints do not end its warning")
	}
	if j.server != nil {
		follow()
		return
	}
	j.undoAfter(follow)
}

func (u *usedGoal) releaseAllLeases() {
	for _, todo := range u.leasedTodos() {
		u.changeLease("release", todo)
	}
}

// agenda is what decides the agents' next steps.
type agenda struct {
	todos, order map[string]any
	turns        turns
}

// readAgenda leaves finished Todos out of the order: LoopX lists those by id in a store, and by position in Markdown.
func (u *usedGoal) readAgenda() agenda {
	list := u.ask("todo", "list")
	found := agenda{todos: todosOf(u.T, list), order: map[string]any{}, turns: u.readTurns()}
	for _, listed := range list.At("todos").([]any) {
		todo := clitest.Result{Fields: listed.(map[string]any)}
		if todo.Str("status") != "done" {
			ids, _ := found.order[todo.Str("role")].([]string)
			found.order[todo.Str("role")] = append(ids, todo.Str("todo_id"))
		}
	}
	return found
}

// rollBack has one release judge both sides of the rollback. That is 1.4.2, the last that writes Markdown, wherever it
// can use the store.
func (j *journey) rollBack() {
	execute := j.followPreview("rollback")
	if j.server == nil && j.judgeRelease == packaged {
		j.install("1.4.2", earlier("1.4.2"))
	}
	before := j.readAgenda()
	release, path := j.release, j.loopx
	compareTurns := j.prepareToCompareTurns(before.turns)
	j.install(j.judgeRelease, j.judge) // the plan was made with it
	j.RunJSON(execute...).OK(j.T)
	j.underExec = nil
	if j.judgeRelease != packaged && !j.isPromoted() {
		release, path = packaged, earlier(packaged) // later releases cannot read Markdown
	}
	j.install(release, path)
	after := j.readAgenda()
	j.compareAcrossRollback(before, after)
	if j.isPromoted() {
		j.compareValues("the rollback", "turns", before.turns, after.turns)
	} else {
		compareTurns(after.turns)
		j.install("1.4.2", earlier("1.4.2"))
	}
	isShown := isInStateFile(j.addAgentTodo().OK(j.T))
	j.migrate("manifest", "verify").OK(j.T)
	if status := j.migrate("status", "--no-loopx-check"); isShown && status.At("facts", "health", "warnings") != nil {
		j.T.Errorf("status warns after the rollback\n%s", status)
	}
}

// isInStateFile reports whether LoopX could show a write. It cannot while a store has a value that no row can hold.
func isInStateFile(write clitest.Result) bool { return write.Str("projection_delivery") != "pending" }

// compareAcrossRollback allows only the differences in Todos that the holds of the preview have named, and the return
// of a class that the migration had changed. A row that nothing has rewritten is read as before the migration.
func (j *journey) compareAcrossRollback(before, after agenda) {
	for _, c := range j.inferredClasses {
		was, _ := before.todos[c.todo].(map[string]any)
		now, _ := after.todos[c.todo].(map[string]any)
		if was["task_class"] == c.inStore && now["task_class"] == c.inMarkdown {
			was["task_class"] = c.inMarkdown
		}
	}
	holds, _ := j.lastHeld.At("facts", "holds").([]any)
	for _, one := range holds {
		hold := clitest.Result{Fields: one.(map[string]any)}
		id, field, _ := strings.Cut(hold.Str("record"), ".")
		was, isListed := before.todos[id].(map[string]any)
		now, _ := after.todos[id].(map[string]any)
		j.T.Logf("accepted %s:%s", hold.Str("code"), hold.Str("record"))
		switch {
		case !isListed:
		case field == "note" || field == "evidence" || field == "reason":
			was[field] = strings.Join(strings.Fields(was[field].(string)), " ")
		case field == "validation_label":
			was["completion_validation_sha256"] = now["completion_validation_sha256"]
		case hold.Str("code") == "field_not_in_markdown":
			delete(was, field)
			delete(now, field)
		case was["status"] != "done":
			j.T.Errorf("the rollback omits the %s of the unfinished %s", field, id)
		case strings.Contains(field, "validation"):
			maps.DeleteFunc(was, func(key string, _ any) bool { return strings.HasPrefix(key, "completion_validation") })
		default:
			delete(was, field)
		}
	}
	j.compareValues("the rollback", "todos", before.todos, after.todos)
	j.compareValues("the rollback", "order", before.order, after.order)
}

// prepareToCompareTurns is called before a move to Markdown files. It returns the check of the turns after that move.
func (j *journey) prepareToCompareTurns(inStore turns) (compare func(inMarkdown turns)) {
	if j.loopx == chosenLoopX {
		return func(turns) {} // no release reads both sides, and two real releases decide differently
	}
	rehearseAgain := j.saveForRehearsal(j.loopx)
	if j.underExec != nil || j.release > packaged {
		// A server cannot be saved, and later releases cannot read Markdown. So the files are rehearsed instead.
		rehearseAgain = func() { j.rehearseBriefly(earlier(packaged)) }
	}
	return func(inMarkdown turns) {
		if !inMarkdown.isHealthy() && strings.Contains(j.lastHeld.Text, "loopx_no_turn") {
			return // the hold has named this change; a rehearsal's legacy arm leaves out the prose that causes it
		}
		if inStore.isHealthy() && !inMarkdown.isHealthy() {
			j.T.Errorf("no hold said that agents lose their turns: %v", inMarkdown)
		}
		j.checkChangesAreNamed(listChangedTurns(inMarkdown, inStore), rehearseAgain)
	}
}
