package statefiletest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// bakery is a Goal whose state file a test edits.
type bakery struct {
	fixture.Bakery
	t    *testing.T
	goal *migrate.Goal
}

var (
	leaveFiles  = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, WritersStopped: true, MaxStall: time.Minute}
	freezeFiles = migrate.Request{Command: request.CommandFreeze, To: leaveFiles.To, WritersStopped: true}
	backToFiles = migrate.Request{Command: migrate.Rollback, Accept: []migrate.Acceptance{{Hold: "legacy_read_only_in_loopx_2_1", Reason: "test"}}}
	project     = migrate.Request{Command: cutover.CommandProject}
)

func newBakery(t *testing.T, state string) bakery {
	b := bakery{Bakery: fixture.NewBakery(t, state), t: t}
	var err error
	b.goal, err = migrate.Open(migrate.Options{Registry: b.Registry, LoopX: "none"})
	b.check(err)
	return b
}

func (b bakery) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b bakery) run(r migrate.Request) {
	b.t.Helper()
	plan, err := b.goal.Preview(b.t.Context(), r)
	b.check(err)
	_, err = b.goal.Execute(b.t.Context(), plan)
	b.check(err)
}

// refuses requires that the preview is refused, and returns the refusal.
func (b bakery) refuses(r migrate.Request, reason string) *migrate.Error {
	b.t.Helper()
	_, err := b.goal.Preview(b.t.Context(), r)
	refusal := failure.AsRefusal(err)
	if err == nil || refusal.Reason != reason || refusal.Kind != failure.KindRefused {
		b.t.Fatalf("%s: %v, want %s", r.Command, err, reason)
	}
	return refusal
}

func (b bakery) state() string {
	b.t.Helper()
	text, err := os.ReadFile(b.StateFile)
	b.check(err)
	return string(text)
}

func (b bakery) live() bool {
	b.t.Helper()
	status, err := b.goal.Status(b.t.Context())
	b.check(err)
	return status.Position.Live()
}

func TestLimitRefusesOnlyTheBeginning(t *testing.T) {
	t.Parallel()
	large := fixture.BakeryState + "```\n" + strings.Repeat("[x]", 50_001) + "\n```\n"
	b := newBakery(t, large)
	_ = b.refuses(leaveFiles, "file_too_large")
	display, err := b.goal.Flow.Display(t.Context())
	b.check(err)
	if !b.live() || display == nil || len(display.Remarks) != 1 || display.Remarks[0].Code != "file_too_large" {
		t.Errorf("live: %t, with %+v", b.live(), display)
	}

	b.SetState(t, fixture.BakeryState)
	b.run(freezeFiles)
	b.SetState(t, large)
	if status, err := b.goal.Status(t.Context()); err != nil || status.Verdict.Reason != "migration_frozen" {
		t.Errorf("the freeze is hidden: %+v, %v", status.Verdict, err)
	}
	b.run(migrate.Request{Command: migrate.Abort})

	b.SetState(t, fixture.BakeryState)
	b.run(leaveFiles)
	b.SetState(t, large)
	b.run(project)
	b.run(backToFiles)
	if !b.live() || b.state() != large {
		t.Errorf("after the rollback, live: %t, and the state file has %d bytes of %d", b.live(), len(b.state()), len(large))
	}
}

func TestProjectRepairsTheStateFile(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState)
	b.run(leaveFiles)
	for _, left := range []string{"removed", "", "\n", "# Cut in the middle of a li"} {
		if b.SetState(t, left); left == "removed" {
			b.check(os.Remove(b.StateFile))
			left = ""
		}
		b.run(project)
		if state := b.state(); !strings.HasPrefix(state, left) || !strings.Contains(state, "\n- [ ] [P0] Fix the oven timer\n") || !strings.Contains(state, "todo_flour") {
			t.Errorf("%q became\n%s", left, state)
		}
	}

	shown, row := b.state(), "- [ ] [P0] Fix the oven timer\n"
	b.SetState(t, strings.Replace(shown, row, "<<<<<<< HEAD\n"+row+"=======\n- [x] Old\n>>>>>>> side\n", 1))
	if refusal := b.refuses(project, "state_file_conflict"); !strings.Contains(refusal.Sentence, "line 13 ") {
		t.Errorf("%s\n%s", refusal.Sentence, b.state())
	}
	b.SetState(t, strings.Replace(shown, row, "- [x] Old\n", 1))
	if b.run(project); b.state() != shown {
		t.Errorf("after taking the other side:\n%s", b.state())
	}

	b.SetState(t, strings.NewReplacer("## Agent Todo", "## Ours", "## User Todo", "## Theirs").Replace(fixture.BakeryState))
	_ = b.refuses(project, "section_missing")
}

func TestPreviewOfFilesAsPeopleKeepThem(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState+"<<<<<<< HEAD\n=======\n>>>>>>> side\n")
	if refusal := b.refuses(leaveFiles, "state_file_conflict"); refusal.Holds[0].Record != "line 21" {
		t.Errorf("%+v", refusal.Holds)
	}
	b.SetState(t, fixture.BakeryState+"## Later\n- [ ] Bake\n  <!-- loopx:todo todo_id=todo_rye status=open -->\n")
	plan, err := b.goal.Preview(t.Context(), leaveFiles)
	b.check(err)
	if !slices.ContainsFunc(plan.Notes, func(n cutover.Note) bool { return strings.HasPrefix(n.Text, "1 row with a Todo id") }) {
		t.Errorf("the notes are %+v", plan.Notes)
	}
}

// LoopX's configure-goal replaces the list of agents.
func TestRemedyForUnregisteredOwnersKeepsTheAgents(t *testing.T) {
	t.Parallel()
	b := newBakery(t, strings.NewReplacer("handoff_mode: hard_lease\n", "", "todo_oven", "todo_oven claimed_by=bob", "todo_flour", "todo_flour claimed_by=cy").Replace(fixture.BakeryState))
	r := leaveFiles
	r.HandoffMode = "soft_claim"
	preview, _ := b.goal.Run(t.Context(), r)
	const want = "--registered-agent=ana --registered-agent=cy --registered-agent=bob --execute"
	if notes := fmt.Sprint(preview.Plan.Notes); !strings.Contains(notes, want) {
		t.Errorf("want %q in %s", want, notes)
	}
}

// They have prose, which no store has.
func TestFilesThatARollbackStagedAreNoLeftover(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState)
	for _, then := range [][]migrate.Request{{leaveFiles, backToFiles}, {leaveFiles}} {
		for _, r := range then {
			b.run(r)
		}
		all, err := prune.Leftovers(t.Context(), b.goal.Flow)
		b.check(err)
		if slices.ContainsFunc(all, func(l prune.Leftover) bool { return strings.HasPrefix(l.Name, "staging/") }) {
			t.Errorf("%+v", all)
		}
	}
}
