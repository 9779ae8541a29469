package statefiletest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// newShortenedBakery is a migrated Goal whose state file is as LoopX 2.3 leaves it.
func newShortenedBakery(t *testing.T) bakery {
	const doneRow = "- [x] Bake\n  <!-- loopx:todo todo_id=todo_bake status=done validation_command=taste -->\n"
	b := newBakery(t, strings.Replace(fixture.BakeryState, ovenRow, ovenRow+doneRow, 1))
	b.run(leaveFiles)
	b.run(project)
	b.edit("[P0] Fix the oven timer", "[P0] Fix the...")
	state := regexp.MustCompile(`- \[x\] Bake\n.*\n`).ReplaceAllString(b.state(), "<!-- loopx:todo-archive-pointer active_done_omitted=1 -->\n")
	b.SetState(t, regexp.MustCompile(`records_sha256=\w+`).ReplaceAllString(state, "records_sha256="+strings.Repeat("0", 64)))
	return b
}

func (b bakery) warnings() string {
	b.t.Helper()
	s, err := b.goal.Status(b.t.Context())
	b.check(err)
	return fmt.Sprint(s.Health.Warnings)
}

func TestAShortenedStateFileIsNeitherStaleNorEdited(t *testing.T) {
	t.Parallel()
	b := newShortenedBakery(t)
	b.needsNothing()
	if result, err := b.goal.Run(t.Context(), project); err != nil || result.Status != "nothing_to_do" {
		t.Errorf("project: %s, %v", result.Status, err)
	}
	b.edit("=user_action", "=user_gate")
	b.warnsOf("state_file_edited")
	b.edit("=user_gate", "=user_action")
	b.edit("oven timer.", "door.")
	b.run(backToFiles)
	b.showsOnce(ovenRow, "todo_bake", "door.")
}

// Where LoopX promoted the Goal itself, a hidden row may have had the only copy of its validation command.
func TestProjectUndoesAFormatterWithoutAHiddenValidationCommand(t *testing.T) {
	t.Parallel()
	b := newShortenedBakery(t)
	b.check(os.RemoveAll(validation.Dir(b.goal.Flow.Place)))
	b.check(os.Remove(b.savedOriginal()))
	want := b.state()
	formatted := strings.ReplaceAll(want, "\n  <!-- loopx:todo ", "\n<!-- loopx:todo ")

	b.SetState(t, strings.Replace(formatted, "=user_action", "=user_gate", 1))
	_ = b.refuses(project, "validation_missing") // only a full rendering could undo this edit

	b.SetState(t, formatted)
	b.run(project)
	if b.state() != want {
		t.Errorf("got\n%s\nwant\n%s", b.state(), want)
	}
}

func TestAShortenedStateFileIsNotImported(t *testing.T) {
	t.Parallel()
	clone := newBakery(t, newShortenedBakery(t).state())
	_, err := clone.goal.Preview(t.Context(), leaveFiles)
	if holds := fmt.Sprint(failure.AsRefusal(err).Holds); !strings.Contains(holds, "LoopX has shortened these Todos") {
		t.Errorf("%v: %s", err, holds)
	}
}

func TestLostCommitsAreNoticedInAnyStateFile(t *testing.T) {
	t.Parallel()
	b := newShortenedBakery(t)
	ahead := strings.ReplaceAll(b.state(), ":1 records", ":2 records")
	for _, c := range [][2]string{{agentEnd, ""}, {"And more.\n" + agentEnd, ""}, {"- [ ] Lost\n", "until it can be parsed"}} {
		b.SetState(t, strings.Replace(ahead, agentEnd, c[0], 1))
		if got := b.warnings(); !strings.Contains(got, "the store has lost commits") || !strings.Contains(got, c[1]) {
			t.Errorf("%q: %s", c[0], got)
		}
	}
	b.SetState(t, ahead)
	b.run(project)
	b.needsNothing()
}

func TestStatusTellsAnotherStoreFromAnEarlierOne(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState)
	b.run(leaveFiles)
	b.run(project)
	for _, kind := range []authority.Kind{authority.KindFile, authority.KindSQLite} {
		b.run(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: kind}, MaxStall: leaveFiles.MaxStall})
	}
	b.edit(agentEnd, "- [ ] Mop\n"+agentEnd)
	if got := b.warnings(); !strings.Contains(got, "work_outside_authority") || strings.Contains(got, "another") {
		t.Errorf("an edit: %s", got)
	}
	b.SetState(t, newShortenedBakery(t).state())
	b.edit(agentEnd, "- [ ] Mop\n"+agentEnd)
	if s, err := b.goal.Status(t.Context()); err != nil || !strings.Contains(b.warnings(), "another store wrote") || s.Next[0].Do.Command != "join" {
		t.Errorf("%v: %s, next %v", err, b.warnings(), s.Next)
	}
}
