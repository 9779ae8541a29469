package crashtest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// mended are the Goals that must not pass as they are: what is said against them, and what a person then
// does. In each of them LoopX itself would lose a Todo.
var mended = map[string]struct{ hold, from, to string }{
	"edited-dup": {"todo_id_twice", "- [ ] DUP same explicit id as the importer\n  <!-- loopx:todo todo_id=todo_f8aa14168fa8 status=blocked -->\n" +
		"- [ ] DUP same id in another case\n  <!-- loopx:todo todo_id=todo_F5D18422761B status=open -->\n", ""},
	"fencetrap": {"todo_hidden", "- [ ] EXAMPLE-B a checkbox in a narrative section (no todo heading)\n", "## Agent Todo\n\n"},
}

// TestEveryGoalThereAndBack_Slow: LoopX 0.5.1's own Goals, none of them made for this tool, and one of 2,000 Todos go out of
// their files, back, and out again by the lines that are printed, with a name and a reason filled in.
func TestEveryGoalThereAndBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	states, err := filepath.Glob(fixture.Path(t, "legacy", "*", "project", ".codex", "goals", "*", "ACTIVE_GOAL_STATE.md"))
	if err != nil || len(states) != 10 {
		t.Fatal(states, err)
	}
	for _, path := range states {
		name := strings.Split(path, string(filepath.Separator)+"legacy"+string(filepath.Separator))[1]
		name, _, _ = strings.Cut(name, string(filepath.Separator))
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newTraveller(t, filepath.Join("legacy", name), filepath.Base(filepath.Dir(path)))
			if wrong, is := mended[name]; is {
				g.mustNotPass(wrong.hold)
				g.edits(wrong.from, wrong.to)
			}
			g.thereAndBack()
		})
	}
	t.Run("of many Todos", func(t *testing.T) {
		t.Parallel()
		g := newTraveller(t, filepath.Join("legacy", "small"), "demo-small")
		var many strings.Builder
		for i := range fixture.Scale(200, 2000) {
			fmt.Fprintf(&many, "- [ ] %s\n  <!-- loopx:todo todo_id=todo_%012x status=open task_class=advancement_task -->\n", strings.Repeat("x", 40+i%8*66), i) // each eighth is longer than LoopX's views show
		}
		g.edits("- [ ] [P0] Implement the parser", many.String()+"- [ ] [P0] Implement the parser")
		g.thereAndBack()
	})
}

// traveller is a Goal whose operator pastes what is printed.
type traveller struct {
	operator
	id, state string
	place     authority.Place
	agents    *coordination.Authority // on the store that the Goal is in
	asked     []coordination.Envelope
	answered  []authority.Canonical // the receipts
	made      []string              // Todos
	epochs    map[string]int64      // of the last lease of each
}

func newTraveller(t *testing.T, name, id string) *traveller {
	t.Helper()
	root := fixture.Copy(t, name)
	place, err := authority.NewPlace(filepath.Join(root, "runtime"), id)
	if err != nil {
		t.Fatal(err)
	}
	return &traveller{operator: operator{t: t, world: observer{root: root}}, id: id, place: place, epochs: map[string]int64{},
		state: filepath.Join(root, "project", ".codex", "goals", id, "ACTIVE_GOAL_STATE.md")}
}

func (g *traveller) asks(command string) e2e.JSONResult {
	g.t.Helper()
	return g.runCommand(append([]string{"loopx-migrate", "--output=json"}, append(e2e.GoalFlags(g.world.root, g.id), command)...))
}

// edits changes the state file as an editor does.
func (g *traveller) edits(from, to string) {
	g.t.Helper()
	text := g.reads()
	if !strings.Contains(text, from) {
		g.t.Fatalf("the state file has no %q", from)
	}
	e2e.WriteFile(g.t, g.state, []byte(strings.Replace(text, from, to, 1)))
}

func (g *traveller) reads() string {
	g.t.Helper()
	text, err := os.ReadFile(g.state)
	if err != nil {
		g.t.Fatal(err)
	}
	return string(text)
}

// mustNotPass fails unless the Goal is held for a reason that only a person can end, and is told of it.
func (g *traveller) mustNotPass(code string) {
	g.t.Helper()
	seen := g.asks("inspect")
	if seen.Exit != 3 || !slices.ContainsFunc(seen.Facts.Holds, func(h hold.Hold) bool { return h.Code == code && !h.Acceptable && h.Detail != "" }) {
		g.t.Fatalf("it is held by %+v", seen.Facts.Holds)
	}
	if len(seen.Ways) == 0 || seen.Ways[0].Need == "" {
		g.t.Errorf("nothing says what a person has to do: %+v", seen.Ways)
	}
}

// goes takes the Goal all the way, by the line that inspect prints for it and the one that its preview prints.
func (g *traveller) goes(command string) {
	g.t.Helper()
	seen := g.asks("inspect")
	i := slices.IndexFunc(seen.Ways, func(way e2e.NextCommand) bool { return way.Need == "" && e2e.CommandIn(way.Argv) == command })
	if i < 0 {
		g.t.Fatalf("inspect exits %d, and prints no %s that works: %+v", seen.Exit, command, seen.Ways)
	}
	answer := g.runCommand(seen.Ways[i].Argv)
	if answer.Exit != 0 {
		g.t.Fatalf("the preview of the line that inspect prints ends with %d %s", answer.Exit, answer.ReasonCode)
	}
	answer = g.runCommand(answer.Next.Argv)
	if answer.Exit != 0 || answer.Status != "done" {
		g.t.Fatalf("%s: %s %s", command, answer.ReasonCode, answer.Sentence)
	}
	if _, err := os.Stat(g.place.Database()); errors.Is(err, fs.ErrNotExist) != (command == "rollback") {
		g.t.Errorf("after %s the database: %v", command, err)
	}
}

// thereAndBack works on the Goal wherever it is, and fails unless all that nobody touched comes back byte for byte.
func (g *traveller) thereAndBack() {
	g.t.Helper()
	before := g.reads()
	g.goes("cutover")
	g.replayAndWork("todo_made_there")
	if shown := g.asks("project"); shown.ReasonCode != "section_repeated" { // LoopX shows nothing in such a file either
		if g.runCommand(shown.Next.Argv); g.reads() == before {
			g.t.Error("nothing is displayed")
		}
	}
	g.goes("rollback")
	made := regexp.MustCompile(`(?m)^- \[ \] Made there\r?\n.*todo_id=todo_made_there .*\n`).FindString(g.reads())
	after := strings.Replace(g.reads(), made, "", 1)
	if made == "" || after != before && strings.Replace(g.reads(), "\n"+made, "", 1) != before { // the first one of a section has a blank line before it
		g.t.Errorf("without what was made there the state file is\n%s\nwas\n%s", after, before)
	}
	g.worksOnFiles("todo_made_there")
	g.goes("cutover")
	g.replayAndWork("todo_made_later")
}

// atWork opens the database for agents, until the function that it returns is called.
func (g *traveller) atWork() (leave func()) {
	g.t.Helper()
	ref := driver.Ref{Kind: authority.KindSQLite, Goal: g.id, Path: g.place.Database(), Access: driver.AccessWrite}
	store, err := stores.Remembering().Open(g.t.Context(), ref)
	if err != nil {
		g.t.Fatal(err)
	}
	g.agents = &coordination.Authority{Store: store, Clock: time.Now}
	return func() {
		if err := store.Close(); err != nil {
			g.t.Error(err)
		}
	}
}

// replayAndWork asks again for all that was ever done, and has an agent make a Todo, and take and give back each one made so.
func (g *traveller) replayAndWork(id string) {
	g.t.Helper()
	defer g.atWork()()
	for i, e := range g.asked {
		if again := g.agents.Apply(g.t.Context(), e); again.Outcome != coordination.AlreadyApplied || !bytes.Equal(again.ReceiptText, g.answered[i]) {
			g.t.Errorf("%s was answered with %s, and is with %s %v", e.OperationID, g.answered[i], again.ReceiptText, again.Refusal)
		}
	}
	g.applyCommand(coordination.Command{Type: coordination.CreateTodo, TodoID: id, Set: canonical.Map{"role": []byte(`"agent"`), "text": []byte(`"Made there"`)}})
	g.made = append(g.made, id)
	for _, id := range g.made {
		todo, err := g.agents.Look(g.t.Context(), id)
		if err != nil {
			g.t.Fatal(err)
		}
		lease := g.applyCommand(coordination.Command{Type: coordination.ClaimWork, TodoID: id, ExpectedRevision: &todo.Revision, Preconditions: canonical.Map{}, TTLSeconds: 60})
		if lease.LeaseID != "" && lease.LeaseEpoch <= g.epochs[id] {
			g.t.Errorf("%s had a lease of epoch %d, and gets one of %d", id, g.epochs[id], lease.LeaseEpoch)
		}
		g.epochs[id] = lease.LeaseEpoch
		if lease.TodoID == "" {
			continue // an open gate of the Goal stood before it
		}
		g.applyCommand(coordination.Command{Type: coordination.ReleaseWork, TodoID: id, LeaseID: lease.LeaseID, LeaseEpoch: lease.LeaseEpoch})
	}
}

// applyCommand applies a command and remembers its receipt.
func (g *traveller) applyCommand(c coordination.Command) coordination.Receipt {
	g.t.Helper()
	e := coordination.Envelope{OperationID: fmt.Sprintf("op-%d", len(g.asked)), GoalID: g.id, Command: c,
		Actor: coordination.Actor{AgentID: "carol", DeviceID: "host-1"}}
	done := g.agents.Apply(g.t.Context(), e)
	if done.Refusal != nil && done.Refusal.Reason == coordination.ReasonGate {
		return coordination.Receipt{}
	}
	if done.Refusal != nil {
		g.t.Fatalf("%s: %v", c.Type, done.Refusal)
	}
	g.asked, g.answered = append(g.asked, e), append(g.answered, done.ReceiptText)
	return done.Receipt
}

// worksOnFiles does what LoopX 0.5.1 does: the file of a lease that ended goes, and a Todo comes behind another one.
func (g *traveller) worksOnFiles(leased string) {
	g.t.Helper()
	err := os.Remove(filepath.Join(g.place.LeaseDir(), leased+".json"))
	if (err == nil) != (g.epochs[leased] > 0) {
		g.t.Errorf("the file of a lease with epoch %d: %v", g.epochs[leased], err)
	}
	g.edits("- [ ] Made there", "- [ ] Made between\n  <!-- loopx:todo todo_id=todo_made_between status=open task_class=advancement_task -->\n- [ ] Made there")
	g.made = append(g.made, "todo_made_between")
}

// TestRehearseAfterAWayBack_Slow: the copies that stay in files count their leases as the migrated ones do.
func TestRehearseAfterAWayBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	g := newTraveller(t, filepath.Join("legacy", "small"), "demo-small")
	g.goes("cutover")
	g.replayAndWork("todo_made_there")
	g.goes("rollback")
	g.worksOnFiles("todo_made_there")
	line := append([]string{"loopx-migrate", "--output=json"}, e2e.WithArgs(e2e.GoalFlags(g.world.root, g.id), "rehearse", "--arms=sqlite", "--operations=20")...)
	if answer := g.runCommand(line); answer.Exit != 0 {
		t.Errorf("%s: %s", answer.ReasonCode, answer.Sentence)
	}
}

// A rollback to the legacy files waits in the same way, for a lease that an agent took in the store. One
// whose time is over changes nothing.
func TestRollbackWaitsForLeases_Slow(t *testing.T) {
	g := newTraveller(t, filepath.Join("legacy", "small"), "demo-small")
	g.goes("cutover")
	leave := g.atWork()
	g.applyCommand(coordination.Command{Type: coordination.CreateTodo, TodoID: "todo_held", Set: canonical.Map{"role": []byte(`"agent"`), "text": []byte(`"Held"`)}})
	revision := int64(0)
	lease := g.applyCommand(coordination.Command{Type: coordination.ClaimWork, TodoID: "todo_held", ExpectedRevision: &revision, Preconditions: canonical.Map{}, TTLSeconds: 86400})
	leave()
	g.edits("## Next Action\n", "## Next Action\n\nAsk the crane driver.\n") // prose goes on being written, and is kept

	before := fixture.TreeHash(t, g.world.root)
	line := append([]string{"loopx-migrate", "--output=json", "--progress=plain"}, e2e.WithArgs(e2e.GoalFlags(g.world.root, g.id), "rollback", "--wait=1ms")...)
	gaveUp := g.runCommand(line)
	if gaveUp.Exit != 3 || gaveUp.ReasonCode != hold.LeaseActive || !slices.Contains(gaveUp.Next.Argv, "--wait") {
		t.Fatalf("it gave up with %d %s, next %q", gaveUp.Exit, gaveUp.ReasonCode, gaveUp.Next.Argv)
	}
	fixture.Unchanged(t, g.world.root, before)

	line = e2e.AllFilledIn(gaveUp.Next.Argv)
	line[slices.Index(line, "--wait")+1] = "5m"
	waiting := clitest.Local(t).Start(line...)
	waiting.AwaitText("todo_held")
	assert.Regexp(t, `waiting for leases to end.*\n.*todo_held.*carol`, waiting.Stderr())
	leave = g.atWork()
	g.applyCommand(coordination.Command{Type: coordination.ReleaseWork, TodoID: "todo_held", LeaseID: lease.LeaseID, LeaseEpoch: lease.LeaseEpoch})
	leave()
	waiting.Wait().Want(t, 0, `"plan_digest"`)
}
