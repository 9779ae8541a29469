package statefiletest

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const archiveHeading = "\n## Completed Work Archive\n\n"

func archivedRow(id, metadata string) string {
	return "- [x] Run the tests\n  <!-- loopx:todo todo_id=" + id + " status=done " + metadata + " -->\n"
}

func TestARecurringTodoMovesRollsBackAndMovesAgain_Slow(t *testing.T) {
	t.Parallel()
	earlier, last := archivedRow("todo_oven", "role=agent note=earlier"), archivedRow("todo_tests", "role=agent note=last")
	for name, c := range map[string]struct {
		archive, moves string
		returns        string // the archive after a rollback, if it differs: LoopX refuses two archived rows with one id
	}{
		"active again":    {archiveHeading + earlier, ovenRow, ""},
		"altered heading": {"\n## Completed Work\n" + earlier, ovenRow, ""},
		"third time":      {archiveHeading + archivedRow("todo_oven", "role=agent") + earlier, ovenRow, archiveHeading + earlier},
		"all archived":    {archiveHeading + archivedRow("todo_tests", "role=agent note=earlier") + last, "note=last", archiveHeading + last},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBakery(t, fixture.BakeryState+c.archive)
			_ = b.refuses(leaveFiles, "todo_id_twice")
			move := leaveFiles
			move.Accept = []migrate.Acceptance{{Hold: "todo_id_twice", Reason: "test"}}
			b.run(move)
			b.edit("oven timer.", "door.")
			b.needsNothing()
			if !strings.Contains(b.state(), agentEnd) {
				b.run(project)
			}
			b.showsOnce(c.moves)
			if strings.Contains(b.state(), "note=earlier") {
				t.Errorf("the earlier row is still shown:\n%s", b.state())
			}
			b.run(backToFiles)
			want := strings.Replace(fixture.BakeryState, "oven timer.", "door.", 1) + cmp.Or(c.returns, c.archive)
			if b.state() != want {
				t.Errorf("the rollback left\n%s\nwant\n%s", b.state(), want)
			}
			if name != "third time" {
				move = leaveFiles // the hold is gone, or its row is as it was accepted
			}
			b.run(move)
			b.needsNothing()
		})
	}
}

func TestNoActiveTodoOrDecisionStaysBehindAsADuplicate(t *testing.T) {
	t.Parallel()
	for name, state := range map[string]string{
		"two active rows": strings.Replace(fixture.BakeryState, ovenRow, ovenRow+ovenRow, 1) + archiveHeading + archivedRow("todo_oven", "role=agent"),
		"a decision":      fixture.BakeryState + archiveHeading + archivedRow("todo_flour", "task_class=user_gate decision_outcome=reject"),
	} {
		if h := newBakery(t, state).refuses(leaveFiles, "todo_id_twice").Holds[0]; h.Acceptable {
			t.Errorf("%s: the hold can be accepted: %+v", name, h)
		}
	}
}

func TestAHoldNamesTheTodosThatWaitForItsRow(t *testing.T) {
	t.Parallel()
	for code, awaited := range map[string]string{"archived_without_role": "todo_tests", "todo_id_twice": "todo_flour"} {
		b := newBakery(t, fixture.BakeryState+archiveHeading+archivedRow(awaited, "note=earlier"))
		b.edit("todo_oven ", "todo_oven resume_when=todo_done:"+awaited+" ")
		const want = "awaited by todo_oven"
		if got := b.refuses(leaveFiles, code).Holds[0].Detail; !strings.Contains(got, want) {
			t.Errorf("%s: want %q in %q", code, want, got)
		}
		if preview, _ := b.goal.Run(t.Context(), leaveFiles); !strings.Contains(fmt.Sprint(preview.Plan.Notes), want) {
			t.Errorf("%s: want %q in the notes %v", code, want, preview.Plan.Notes)
		}
	}
}

func TestAnEditedCopyBehindTheArchiveIsNoRecurringTodo(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState+archiveHeading+archivedRow("todo_tests", "role=agent"))
	b.run(leaveFiles)
	b.run(project)
	b.SetState(t, b.state()+strings.Replace(ovenRow, "timer", "door", 1))
	b.warnsOf("changed todo_oven")
}
