//go:build interop && linux

package interop

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/parity"
)

// TestUsedGoals takes the Goal of each seed through its journey. USED_SEEDS is a list such as "1-40,57".
func TestUsedGoals(t *testing.T) {
	t.Parallel()
	runJourneys(t, cmp.Or(os.Getenv("USED_SEEDS"), "1,5"), newest, installed.loopx)
}

// TestUsedGoalsWithLaterLoopX_Slow takes the same journey with the imitation of LoopX 2.4.
func TestUsedGoalsWithLaterLoopX_Slow(t *testing.T) {
	t.Parallel()
	runJourneys(t, cmp.Or(os.Getenv("USED_SEEDS"), "101-110"), "2.4.1", laterLoopX(t))
}

func runJourneys(t *testing.T, seeds, release, path string) {
	for span := range strings.SplitSeq(seeds, ",") {
		from, to, _ := strings.Cut(span, "-")
		first, err := strconv.Atoi(from)
		clitest.Must(t, err)
		last, err := strconv.Atoi(cmp.Or(to, from))
		clitest.Must(t, err)
		for seed := first; seed <= last; seed++ {
			t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
				t.Parallel()
				j := &journey{usedGoal: newUsedGoal(newOwner(t, "desk"), shop, seed), judgeRelease: release, judge: path}
				j.travel()
			})
		}
	}
}

// journey judges this program on one used Goal. Every expected value is an answer of LoopX.
type journey struct {
	*usedGoal
	judgeRelease, judge string // the LoopX that the user has upgraded to
	server              *sharedServer
	announced           string // everything that previews have printed
	lastHeld            clitest.Result
	operations          []string
	rehearsalLostTurns  bool                // the first move must then really cost agents their turns
	namedChanges        []parity.Difference // by the last rehearsal
	inferredClasses     []change            // by the last move from Markdown
}

// countOpenTodos shows whether a seed has more than the 12 of a role that LoopX reads from Markdown.
func (j *journey) countOpenTodos() int {
	byRole := map[any]int{}
	todos, _ := j.ask("todo", "list").At("todos").([]any)
	for _, listed := range todos {
		if todo, _ := listed.(map[string]any); todo["status"] == "open" {
			byRole[todo["role"]]++
		}
	}
	return max(byRole["agent"], byRole["user"])
}

func (j *journey) travel() {
	j.typeTriggers()
	j.keepHome("used")
	j.T.Cleanup(func() {
		if j.T.Failed() {
			j.keepHome("failed")
		}
	})
	j.operations = j.sampleOperations()
	if j.goesToPostgreSQL() {
		j.server = newSharedServer(j.T, []string{"v0", "v1"}[j.seed%2])
		j.Env = append(j.Env, "PGPASSWORD="+j.server.Password())
	}
	j.T.Logf("open Todos: %d", j.countOpenTodos())
	j.install(j.judgeRelease, j.judge)
	if j.seed%2 == 0 && !j.isPromoted() {
		j.undoAfter(j.rehearseHiddenGate)
	}
	j.rehearse()
	if j.hasHeldRows() {
		j.typeHeldRows()
	}
	j.cutOver()
	j.work()
	j.checkStateFile()
	worked := j.observe()
	j.checkStatus(worked)
	j.editAfterTheMove(worked)
	if !worked.isHealthy { // mostly an agent has left, and without turns the rollback could take none away
		j.setAgents(usedAgents)
	}
	j.workAtRandom()
	j.rehearseThreeArms()
	j.checkStrictStatus()
	j.backUpAndRestore(j.observe())
	j.rollBack()
	j.cutOver()
	if isInStateFile(j.addAgentTodo().OK(j.T)) || !j.isPromoted() { // only a journal keeps untidy values
		j.checkStateFile()
	}
	if j.isPromoted() {
		j.exportToMarkdown()
	}
}

// keepHome copies the home to where go test -artifacts keeps it.
func (j *journey) keepHome(name string) {
	j.Sh(cmdline.Shell([]string{"cp", "-a", j.Home, filepath.Join(j.T.ArtifactDir(), name)}))
}

// undoAfter runs a function on a copy of the home, and then puts the original back.
func (j *journey) undoAfter(try func()) {
	original := j.Home + ".original"
	clitest.Must(j.T, os.Rename(j.Home, original))
	copyTree(j.T, original, j.Home)
	try()
	clitest.Must(j.T, os.RemoveAll(j.Home))
	clitest.Must(j.T, os.Rename(original, j.Home))
}

func (j *journey) migrate(words ...string) clitest.Result {
	j.T.Helper()
	j.record("loopx-migrate %s", cmdline.Shell(words))
	return j.RunJSON(append([]string{"loopx-migrate", "--output=json", lockWait}, words...)...)
}

// retiredModeNote has commands for after the move.
var retiredModeNote = regexp.MustCompile(`the mode stays legacy.*`)

// followPreview does only what a preview prints, until it prints the command to execute.
func (j *journey) followPreview(words ...string) (execute []string) {
	j.T.Helper()
	j.lastHeld = clitest.Result{}
	a := j.migrate(words...)
	for range 6 {
		j.announced += a.Text
		if a.Exit == 0 {
			return a.NextAccepted(j.T)
		}
		j.lastHeld = a
		next := a.Argv
		if j.runRepairs(retiredModeNote.ReplaceAllString(a.Text, "")) == 0 {
			next = a.NextAccepted(j.T)
		}
		if !slices.Contains(next, words[0]) {
			break
		}
		j.record("%s", cmdline.Shell(next))
		a = j.RunJSON(next...)
	}
	j.T.Fatalf("the printed commands do not lead to a plan for %s\n%s", words[0], a)
	return nil
}

func (j *journey) rehearse() {
	arms := "file,sqlite" // as in README
	if j.server != nil {
		arms += ",postgresql"
	}
	if j.isPromoted() {
		arms = "legacy," + arms
	}
	a, result := j.runRehearsal("rehearsal", "--arms", arms, "--operations", "24")
	j.rehearsalLostTurns = a.Exit == 4 && differsOnlyInTurns(result)
	if a.Exit != 0 && !j.rehearsalLostTurns {
		j.T.Errorf("the rehearsal ended with %d\n%s", a.Exit, a)
	}
	j.checkHoldsWereRehearsed(a)
}

// differsOnlyInTurns reports whether a rehearsal failed only for LoopX's health and turns after leaving Markdown.
func differsOnlyInTurns(result *evidence.Rehearsal) bool {
	explained := 0
	for _, v := range result.Verdicts {
		isAboutTurns := v.Check == "loopx_status" || v.Check == "loopx_quota"
		if v.Total > 0 && isAboutTurns && v.Arms[0] == "legacy" {
			explained++
		}
	}
	return explained == len(result.Reasons)
}

func (j *journey) cutOver() {
	words := cutoverTo("sqlite")
	if j.server != nil {
		words = cutoverTo(j.server.operator, "--tenant=acme")
	}
	if !j.isPromoted() { // as the manual's script does
		words = withAccepted(append(words, "--writers-stopped", "--handoff-mode=auto"), "loopx_0_5_1_seen")
	}
	j.install(j.judgeRelease, j.judge)
	isFirst := j.announced == ""
	execute := j.followPreview(words...)
	var before observation
	if !j.isPromoted() {
		j.install(packaged, earlier(packaged)) // later releases cannot read Markdown
	}
	j.undoAfter(func() {
		if j.isPromoted() {
			j.upgradeJournal()
		}
		before = j.observe()
		if isFirst && !j.isPromoted() {
			j.T.Log("LoopX's own import:", j.tryOwnImport())
		}
	})
	j.install(j.judgeRelease, j.judge)
	rehearseAgain := j.saveForRehearsal(earlier(packaged))
	result := j.RunJSON(execute...).OK(j.T)
	if j.server != nil {
		j.underExec = j.startExec()
	}
	after := j.observe()
	hadTurnsWhenRehearsed := before.isHealthy || j.hasHeldRows()
	if lostTurns := hadTurnsWhenRehearsed && !after.isHealthy; isFirst && j.rehearsalLostTurns && !lostTurns {
		j.T.Errorf("the rehearsal failed, but LoopX decides %v before the move and %v after it", before.turns, after.turns)
	}
	if strings.Contains(strings.Join(execute, " "), "loopx_no_turn") {
		if reflect.DeepEqual(before.turns, after.turns) {
			j.T.Errorf("the preview held the move, and LoopX decides %v as before", after.turns)
		}
		before.turns = after.turns
	}
	if !j.isPromoted() {
		j.inferredClasses = takeInferredClasses(before.todos, after.todos)
		changes := append(listChangedTurns(before.turns, after.turns), j.inferredClasses...)
		j.checkChangesAreNamed(changes, rehearseAgain)
		before.turns = after.turns
	}
	j.compare("the migration", before, after)
	if says := result.Str("facts", "health", "agents_can_work"); (says == "yes") != after.isHealthy {
		j.T.Errorf("the move answers %q, and LoopX decides %v: %v", says, after.turns, result.At("facts", "health"))
	}
}

// startExec returns a session in the environment of an agent that runs under exec.
func (j *journey) startExec() *loopx.Session {
	file := filepath.Join(j.T.TempDir(), "environment")
	shell := j.With("TMPDIR="+publicDir(j.T), "PGPASSWORD="+agentsPassword)
	agent := shell.Command(program(j.T, built), "--postgres", j.server.agents, "exec", "--",
		"sh", "-c", `env -0 >"$0.new" && mv "$0.new" "$0" && cat`, file)
	input, err := agent.StdinPipe()
	clitest.Must(j.T, errors.Join(err, agent.Start()))
	var environment []byte
	clitest.Await(j.T, "exec has started the agent", func() bool {
		environment, err = os.ReadFile(file)
		return err == nil
	})
	s := newSession(j.T, j.loopx, strings.Split(strings.TrimSuffix(string(environment), "\x00"), "\x00")...)
	j.T.Cleanup(func() { clitest.Must(j.T, errors.Join(s.Close(), input.Close(), agent.Wait())) })
	return s
}

func (j *journey) tryOwnImport() string {
	a := j.ask("coordination-shadow", "prepare-import", "--operation-id", "import", "--provider", "file", "--target-handoff-mode", "hard_lease")
	if a.Exit == 0 {
		a = j.ask("coordination-shadow", "apply-import", "--operation-id", "import", "--plan-sha256", a.Str("cold_import", "plan_sha256"), "--execute", "--writers-stopped")
	}
	if a.Exit != 0 {
		return "refuses: " + cmp.Or(a.Str("cold_import", "reason_code"), a.Str("error"), a.Reason())
	}
	return "moves the Goal"
}

// sampleOperations returns the first, a middle and the last operation of the journal, if there is one.
func (j *journey) sampleOperations() []string {
	if !j.isPromoted() {
		return nil
	}
	text, err := os.ReadFile(j.location().Place.Journal())
	clitest.Must(j.T, err)
	var journal struct {
		Committed []struct {
			Operation string `json:"operation_id"`
		}
	}
	clitest.Must(j.T, json.Unmarshal(text, &journal))
	all := journal.Committed
	return []string{all[0].Operation, all[len(all)/2].Operation, all[len(all)-1].Operation}
}

// observation is what LoopX says about a Goal.
type observation struct {
	todos, leases, receipts map[string]any
	turns                   turns
	isHealthy               bool
}

func (j *journey) observe() observation {
	o := observation{todos: todosOf(j.T, j.ask("todo", "list")), leases: map[string]any{}, receipts: map[string]any{}}
	history := strings.Join(j.history, "\n")
	for todo := range o.todos {
		if regexp.MustCompile(`task-lease acquire .*` + todo).MatchString(history) {
			lease, _ := j.ask("task-lease", "inspect", "--todo-id", todo).OK(j.T).At("lease").(map[string]any)
			o.leases[todo] = lease
		}
	}
	for _, operation := range j.operations {
		a := j.ask("todo", "receipt", "--operation-id", operation).OK(j.T)
		if a.Str("status") != "found" {
			j.T.Errorf("want the receipt of %s\n%s", operation, a)
		}
		o.receipts[operation] = map[string]any{"cursor": a.At("cursor"), "receipts": a.At("receipts")}
	}
	o.turns = j.readTurns()
	o.isHealthy = o.turns.isHealthy()
	return o
}

func (j *journey) compare(step string, want, got observation) {
	j.T.Helper()
	j.compareValues(step, "todos", want.todos, got.todos)
	j.compareValues(step, "leases", want.leases, got.leases)
	j.compareValues(step, "receipts", want.receipts, got.receipts)
	j.compareValues(step, "turns", want.turns, got.turns)
}

func (j *journey) compareValues(step, path string, want, got any) {
	j.T.Helper()
	wantObject, _ := want.(map[string]any)
	gotObject, _ := got.(map[string]any)
	if wantObject == nil || gotObject == nil {
		if !reflect.DeepEqual(want, got) {
			j.T.Errorf("after %s, %s is %v, want %v", step, path, got, want)
		}
		return
	}
	both := maps.Clone(wantObject)
	maps.Copy(both, gotObject)
	for key := range both {
		j.compareValues(step, path+"."+key, wantObject[key], gotObject[key])
	}
}

// work runs an agent's loop on a Todo from before, if possible one with a validation command, and on a new one.
func (j *journey) work() {
	listed := clitest.Result{Fields: todosOf(j.T, j.ask("todo", "list"))}
	old := slices.DeleteFunc(slices.Clone(j.agentTodos), func(id string) bool {
		return listed.Str(id, "status") != "open" || listed.Str(id, "task_class") != "advancement_task" || listed.At(id, "excluded_agents") != nil ||
			!slices.Contains(j.agents, cmp.Or(listed.Str(id, "claimed_by"), j.agents[0]))
	})
	validated := slices.IndexFunc(old, func(id string) bool { return listed.At(id, "completion_validation_required") == true })
	j.leaveRetiredMode()
	needsLease := j.ask("handoff-mode", "show").OK(j.T).Str("handoff_mode") == "hard_lease"
	for _, todo := range []string{old[max(validated, 0)], j.addAgentTodo("--task-class", "advancement_task").OK(j.T).Str("todo_id")} {
		j.workOn(todo, cmp.Or(listed.Str(todo, "claimed_by"), j.agents[0]), needsLease)
	}
}

// leaveRetiredMode runs the commands that a preview prints for a journal in the handoff mode legacy. LoopX 2 refuses
// claims in that mode in any store, and a move between stores does not change the Goal's state.
func (j *journey) leaveRetiredMode() {
	digest, note := "", retiredModeNote.FindString(j.announced)
	for _, printed := range regexp.MustCompile("`loopx ([^`]*)`").FindAllStringSubmatch(note, -1) {
		digest = j.ask(strings.Fields(strings.Replace(printed[1], "DIGEST", digest, 1))...).OK(j.T).Str("plan_sha256")
	}
}

func (j *journey) workOn(todo, agent string, needsLease bool) {
	j.askAboutLease(todo, "inspect").OK(j.T)
	if _, held := j.leases[todo]; held {
		j.changeLease("release", todo)
	}
	completion := []string{"todo", "complete", "--todo-id", todo, "--agent-id", agent}
	if needsLease {
		j.acquire(todo, agent, "3600").OK(j.T)
		completion = j.asHolder("complete", todo)
	}
	j.ask("todo", "claim", "--todo-id", todo, "--claimed-by", agent, "--agent-id", agent).OK(j.T)
	j.ask(append(completion, "--evidence", "Baked", "--no-follow-up")...).OK(j.T)
}

var numberedRow = regexp.MustCompile(`(?m)^[-*] \[.\] (?:\[[Pp]\d[^]]*\] )*((?:Step|Call supplier) \d+)`)

func (j *journey) checkStateFile() {
	text, rows := j.readStateFile(), map[string]int{}
	for _, row := range numberedRow.FindAllStringSubmatch(text, -1) {
		rows[row[1]]++
	}
	maps.DeleteFunc(rows, func(_ string, count int) bool { return count == 1 })
	if len(rows) > 0 {
		j.T.Errorf("the state file repeats Todos: %v", rows)
	}
	for _, wanted := range append([]string{"Open the bakery", j.agentTodos[len(j.agentTodos)-1]}, j.prose...) {
		if !strings.Contains(text, wanted) {
			j.T.Errorf("the state file lacks %q", wanted)
		}
	}
}

func (j *journey) checkStatus(judged observation) {
	a := j.migrate("status")
	health := a.At("facts", "health")
	if (a.Exit == 0) != judged.isHealthy {
		j.T.Errorf("status exits with %d, and LoopX decides %v: %v", a.Exit, judged.turns, health)
	}
	// A journal that has no turn is as easy to mend after the move, so its preview does not ask.
	if !judged.isHealthy && !j.isPromoted() && !strings.Contains(j.announced, "no turn") {
		j.T.Errorf("no preview announced that agents get no turn: %v", health)
	}
	warnings, _ := a.At("facts", "health", "warnings").([]any)
	for _, warning := range warnings {
		fields, _ := warning.(map[string]any)
		if code := (clitest.Result{Fields: fields}).Reason(); code == "" || !strings.Contains(j.announced, code) {
			j.T.Errorf("no preview announced the warning %v", warning)
		}
	}
}

func (j *journey) backUpAndRestore(want observation) {
	file := filepath.Join(j.T.TempDir(), "backup.tar.gz")
	j.migrate("export", "--to", "backup:"+file, "--yes").OK(j.T)
	desk, underExec := j.user, j.underExec
	j.user, j.underExec = newOwner(j.T, "laptop"), nil
	j.Sh("mkdir " + shop)
	j.RunJSON(j.followPreview("restore", file, "--loopx", j.judge)...).OK(j.T)
	j.compare("the restore", want, j.observe())
	j.user, j.underExec = desk, underExec
}
