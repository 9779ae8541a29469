//go:build interop && linux

package interop

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// TestUsedGoals takes the Goal of each seed through its journey. USED_SEEDS is a list such as "1-40,57".
func TestUsedGoals(t *testing.T) {
	t.Parallel()
	runJourneys(t, cmp.Or(os.Getenv("USED_SEEDS"), "1,5"), newest, installed.loopx)
}

// TestLongUsedGoalsWithLaterLoopX takes the same journey with the imitation of LoopX 2.4.
func TestLongUsedGoalsWithLaterLoopX(t *testing.T) {
	t.Parallel()
	runJourneys(t, cmp.Or(os.Getenv("USED_SEEDS"), "101-110"), "2.4.1", laterLoopX(t))
}

func runJourneys(t *testing.T, seeds, release, path string) {
	for span := range strings.SplitSeq(seeds, ",") {
		from, to, _ := strings.Cut(span, "-")
		first, err := strconv.Atoi(from)
		must(t, err)
		last, err := strconv.Atoi(cmp.Or(to, from))
		must(t, err)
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
	operations          []string
}

func (j *journey) travel() {
	j.keepHome("used")
	j.t.Cleanup(func() {
		if j.t.Failed() {
			j.keepHome("failed")
		}
	})
	j.operations = j.sampleOperations()
	if j.goesToPostgreSQL() {
		j.server = newSharedServer(j.t, "v0")
		j.env = append(j.env, "PGPASSWORD="+j.server.Password())
	}
	j.install(j.judgeRelease, j.judge)
	j.rehearse()
	j.migrate()
	j.work()
	j.checkStateFile()
	worked := j.observe()
	j.checkStatus(worked)
	j.backUpAndRestore(worked)
	j.rollBack(worked)
	j.migrate()
	j.addAgentTodo().done(j.t)
	j.checkStateFile()
}

// keepHome copies the home to where go test -artifacts keeps it.
func (j *journey) keepHome(name string) {
	j.run(screen.Shell([]string{"cp", "-a", j.home, filepath.Join(j.t.ArtifactDir(), name)}))
}

// undoAfter runs a function on a copy of the home, and then puts the original back.
func (j *journey) undoAfter(try func()) {
	original := j.home + ".original"
	must(j.t, os.Rename(j.home, original))
	must(j.t, exec.Command("cp", "-a", original, j.home).Run())
	try()
	must(j.t, os.RemoveAll(j.home))
	must(j.t, os.Rename(original, j.home))
}

func (j *journey) tool(words ...string) answer {
	j.t.Helper()
	j.record("loopx-migrate %s", screen.Shell(words))
	return j.inProject(append([]string{"loopx-migrate", "--output=json", lockWait, "--loopx-timeout=3m"}, words...)...)
}

var releaseCommand = regexp.MustCompile(`loopx task-lease release [^"]*`)

// followPreview does only what a preview prints, until it prints the command to execute.
func (j *journey) followPreview(words ...string) (execute []string) {
	j.t.Helper()
	a := j.tool(words...)
	for range 6 {
		j.announced += a.text
		if a.exit == 0 {
			return a.signed(j.t)
		}
		repairs := releaseCommand.FindAllString(a.text, -1)
		for _, repair := range slices.Compact(slices.Sorted(slices.Values(repairs))) {
			j.ask(strings.Fields(repair)[1:]...).done(j.t)
		}
		next := a.argv
		if len(repairs) == 0 {
			next = a.signed(j.t)
		}
		if !slices.Contains(next, words[0]) {
			break
		}
		j.record("%s", screen.Shell(next))
		a = j.inProject(next...)
	}
	j.t.Fatalf("the printed commands do not lead to a plan for %s: %s", words[0], a.text)
	return nil
}

func (j *journey) rehearse() {
	arms := "sqlite"
	if j.server != nil {
		arms = "postgresql"
	}
	if a := j.tool("rehearse", "--arms", arms, "--operations", "1", "--out", filepath.Join(j.t.ArtifactDir(), "rehearsal.json")); a.exit != 0 {
		j.t.Errorf("the rehearsal ended with %d: %s", a.exit, a.text)
	}
}

func (j *journey) migrate() {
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
	j.install(newest, installed.loopx) // later releases cannot read Markdown
	j.undoAfter(func() {
		if j.isPromoted() {
			j.upgradeJournal()
		}
		before = j.observe()
		if isFirst && !j.isPromoted() {
			j.t.Log("LoopX's own import:", j.tryOwnImport())
		}
	})
	j.install(j.judgeRelease, j.judge)
	result := j.inProject(execute...).done(j.t)
	if j.server != nil {
		j.underExec = j.startExec()
	}
	after := j.observe()
	if strings.Contains(strings.Join(execute, " "), "loopx_no_turn") {
		if reflect.DeepEqual(before.turns, after.turns) {
			j.t.Errorf("the preview held the move, and LoopX decides %v as before", after.turns)
		}
		before.turns = after.turns
	}
	j.compare("the migration", before, after)
	if says := result.is("facts", "health", "agents_can_work"); (says == "yes") != after.isHealthy {
		j.t.Errorf("the move answers %q, and LoopX decides %v: %v", says, after.turns, result.at("facts", "health"))
	}
}

// startExec returns a session in the environment of an agent that runs under exec.
func (j *journey) startExec() *loopx.Session {
	file := filepath.Join(j.t.TempDir(), "environment")
	agent := exec.Command(program(j.t, built), "--postgres", j.server.agents, "exec", "--", "sh", "-c", `env -0 >"$0.new" && mv "$0.new" "$0" && cat`, file)
	agent.Dir, agent.Env = j.project, slices.Concat(os.Environ(), j.env, []string{"TMPDIR=" + publicDir(j.t)})
	input, err := agent.StdinPipe()
	must(j.t, errors.Join(err, agent.Start()))
	var environment []byte
	awaitThat(j.t, "exec has started the agent", func() bool {
		environment, err = os.ReadFile(file)
		return err == nil
	})
	s := j.newSession(strings.Split(strings.TrimSuffix(string(environment), "\x00"), "\x00")...)
	j.t.Cleanup(func() { must(j.t, errors.Join(s.Close(), input.Close(), agent.Wait())) })
	return s
}

func (j *journey) tryOwnImport() string {
	a := j.ask("coordination-shadow", "prepare-import", "--operation-id", "import", "--provider", "file", "--target-handoff-mode", "hard_lease")
	if a.exit == 0 {
		a = j.ask("coordination-shadow", "apply-import", "--operation-id", "import", "--plan-sha256", a.is("cold_import", "plan_sha256"), "--execute", "--writers-stopped")
	}
	if a.exit != 0 {
		return "refuses: " + cmp.Or(a.is("cold_import", "reason_code"), a.is("error"), a.reason())
	}
	return "moves the Goal"
}

// sampleOperations returns the first, a middle and the last operation of the journal, if there is one.
func (j *journey) sampleOperations() []string {
	if !j.isPromoted() {
		return nil
	}
	text, err := os.ReadFile(j.location().Place.Journal())
	must(j.t, err)
	var journal struct {
		Committed []struct {
			Operation string `json:"operation_id"`
		}
	}
	must(j.t, json.Unmarshal(text, &journal))
	all := journal.Committed
	return []string{all[0].Operation, all[len(all)/2].Operation, all[len(all)-1].Operation}
}

// observation is what LoopX says about a Goal.
type observation struct {
	todos, leases, receipts, turns map[string]any
	isHealthy                      bool
}

func (j *journey) observe() observation {
	o := observation{todos: todosOf(j.t, j.ask("todo", "list")), leases: map[string]any{}, receipts: map[string]any{}, turns: map[string]any{}}
	history := strings.Join(j.history, "\n")
	for todo := range o.todos {
		if regexp.MustCompile(`task-lease acquire .*` + todo).MatchString(history) {
			lease, _ := j.ask("task-lease", "inspect", "--todo-id", todo).done(j.t).at("lease").(map[string]any)
			o.leases[todo] = lease
		}
	}
	for _, operation := range j.operations {
		a := j.ask("todo", "receipt", "--operation-id", operation).done(j.t)
		if a.is("status") != "found" {
			j.t.Errorf("want the receipt of %s: %s", operation, a.text)
		}
		o.receipts[operation] = map[string]any{"cursor": a.at("cursor"), "receipts": a.at("receipts")}
	}
	for _, agent := range j.agents {
		a := j.askForTurn(agent)
		o.turns[agent] = map[string]any{"ok": a.at("ok"), "should_run": a.at("should_run"), "decision": a.at("decision"), "health": a.at("status_health_ok")}
		o.isHealthy = o.isHealthy || a.exit == 0
	}
	return o
}

func (j *journey) compare(step string, want, got observation) {
	j.t.Helper()
	j.compareValues(step, "todos", want.todos, got.todos)
	j.compareValues(step, "leases", want.leases, got.leases)
	j.compareValues(step, "receipts", want.receipts, got.receipts)
	j.compareValues(step, "turns", want.turns, got.turns)
}

func (j *journey) compareValues(step, path string, want, got any) {
	j.t.Helper()
	wantObject, _ := want.(map[string]any)
	gotObject, _ := got.(map[string]any)
	if wantObject == nil || gotObject == nil {
		if !reflect.DeepEqual(want, got) {
			j.t.Errorf("after %s, %s is %v, want %v", step, path, got, want)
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
	listed := answer{fields: todosOf(j.t, j.ask("todo", "list"))}
	old := slices.DeleteFunc(slices.Clone(j.agentTodos), func(id string) bool {
		return listed.is(id, "status") != "open" || listed.is(id, "task_class") != "advancement_task" || listed.at(id, "excluded_agents") != nil ||
			!slices.Contains(j.agents, cmp.Or(listed.is(id, "claimed_by"), j.agents[0]))
	})
	validated := slices.IndexFunc(old, func(id string) bool { return listed.at(id, "completion_validation_required") == true })
	j.leaveRetiredMode()
	needsLease := j.ask("handoff-mode", "show").done(j.t).is("handoff_mode") == "hard_lease"
	for _, todo := range []string{old[max(validated, 0)], j.addAgentTodo("--task-class", "advancement_task").done(j.t).is("todo_id")} {
		j.workOn(todo, cmp.Or(listed.is(todo, "claimed_by"), j.agents[0]), needsLease)
	}
}

// leaveRetiredMode runs the commands that a preview prints for a journal in the handoff mode legacy. LoopX 2 refuses
// claims in that mode in any store, and a move between stores does not change the Goal's state.
func (j *journey) leaveRetiredMode() {
	digest := ""
	for _, printed := range regexp.MustCompile("`loopx (handoff-mode (?:plan-migration|migrate) [^`]*)`").FindAllStringSubmatch(j.announced, 2) {
		digest = j.ask(strings.Fields(strings.Replace(printed[1], "DIGEST", digest, 1))...).done(j.t).is("plan_sha256")
	}
}

func (j *journey) workOn(todo, agent string, needsLease bool) {
	j.askAboutLease(todo, "inspect").done(j.t)
	if _, held := j.leases[todo]; held {
		j.changeLease("release", todo)
	}
	completion := []string{"todo", "complete", "--todo-id", todo, "--agent-id", agent}
	if needsLease {
		j.acquire(todo, agent, "3600").done(j.t)
		completion = j.asHolder("complete", todo)
	}
	j.ask("todo", "claim", "--todo-id", todo, "--claimed-by", agent, "--agent-id", agent).done(j.t)
	j.ask(append(completion, "--evidence", "Baked", "--no-follow-up")...).done(j.t)
}

func (j *journey) checkStateFile() {
	text, rows := j.readStateFile(), map[string]int{}
	for _, row := range regexp.MustCompile(`(?m)^- \[.\] (?:\[P\d\] )?((?:Step|Call supplier) \d+)`).FindAllStringSubmatch(text, -1) {
		rows[row[1]]++
	}
	maps.DeleteFunc(rows, func(_ string, count int) bool { return count == 1 })
	if len(rows) > 0 {
		j.t.Errorf("the state file repeats Todos: %v", rows)
	}
	for _, wanted := range append([]string{"Open the bakery", j.agentTodos[len(j.agentTodos)-1]}, j.prose...) {
		if !strings.Contains(text, wanted) {
			j.t.Errorf("the state file lacks %q", wanted)
		}
	}
}

func (j *journey) checkStatus(judged observation) {
	a := j.tool("status")
	health := a.at("facts", "health")
	if (a.exit == 0) != judged.isHealthy {
		j.t.Errorf("status exits with %d, and LoopX decides %v: %v", a.exit, judged.turns, health)
	}
	// A journal that has no turn is as easy to mend after the move, so its preview does not ask.
	if !judged.isHealthy && !j.isPromoted() && !strings.Contains(j.announced, "no turn") {
		j.t.Errorf("no preview announced that agents get no turn: %v", health)
	}
	warnings, _ := a.at("facts", "health", "warnings").([]any)
	for _, warning := range warnings {
		fields, _ := warning.(map[string]any)
		if code := (answer{fields: fields}).reason(); code == "" || !strings.Contains(j.announced, code) {
			j.t.Errorf("no preview announced the warning %v", warning)
		}
	}
}

func (j *journey) backUpAndRestore(want observation) {
	file := filepath.Join(j.t.TempDir(), "backup.tar.gz")
	j.tool("export", "--to", "backup:"+file, "--yes").done(j.t)
	desk, underExec := j.teammate, j.underExec
	j.teammate, j.underExec = newOwner(j.t, "laptop"), nil
	j.run("mkdir " + shop)
	j.inProject(j.followPreview("restore", file, "--loopx", j.judge)...).done(j.t)
	j.compare("the restore", want, j.observe())
	j.teammate, j.underExec = desk, underExec
}

func (j *journey) rollBack(want observation) {
	j.inProject(j.followPreview("rollback")...).done(j.t)
	j.underExec = nil
	if !j.isPromoted() {
		j.install("1.4.2", earlier("1.4.2")) // the last release that writes Markdown
	}
	j.compareValues("the rollback", "todos", want.todos, todosOf(j.t, j.ask("todo", "list")))
	j.addAgentTodo().done(j.t)
}
