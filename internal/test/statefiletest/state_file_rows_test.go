package statefiletest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	ovenRow  = "- [ ] [P0] Fix the oven timer\n  <!-- loopx:todo todo_id=todo_oven status=open task_class=advancement_task -->\n"
	agentEnd = "<!-- loopx:todo-region-v0 role=agent end -->\n"
)

func (b bakery) edit(from, to string) {
	b.t.Helper()
	if !strings.Contains(b.state(), from) {
		b.t.Fatalf("%q is not in\n%s", from, b.state())
	}
	b.SetState(b.t, strings.Replace(b.state(), from, to, 1))
}

// warnsOf requires a warning that leads to project.
func (b bakery) warnsOf(code string) {
	b.t.Helper()
	s, err := b.goal.Status(b.t.Context())
	b.check(err)
	if !strings.Contains(fmt.Sprint(s.Health.Warnings), code) || s.Idle || s.Next[0].Do.Command != project.Command {
		b.t.Fatalf("want %s: idle %t, warnings %v, next %v", code, s.Idle, s.Health.Warnings, s.Next)
	}
}

func (b bakery) needsNothing() {
	b.t.Helper()
	s, err := b.goal.Status(b.t.Context())
	b.check(err)
	if !s.Idle || len(s.Health.Warnings) > 0 {
		b.t.Fatalf("idle %t, warnings %v, of\n%s", s.Idle, s.Health.Warnings, b.state())
	}
}

func (b bakery) showsOnce(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		if n := strings.Count(b.state(), text); n != 1 {
			b.t.Fatalf("%q is %d times in\n%s", text, n, b.state())
		}
	}
}

func TestMigrationLeavesEachTodoOnce(t *testing.T) {
	t.Parallel()
	const checked = "- [x] Bake\n  <!-- loopx:todo todo_id=todo_bake status=done task_class=advancement_task validation_command=true -->\n"
	for name, c := range map[string]struct{ edits, once []string }{
		"subheadings":     {[]string{ovenRow, "### One\n" + ovenRow + "\n### Two\n" + checked}, []string{"### One\n", "### Two\n", "] Bake", "validation_command=true"}},
		"rows with no id": {[]string{ovenRow, ovenRow + "- [ ] Mop\nLater:\n- [ ] Sweep\n  the yard\n"}, []string{"Later:\n", "Mop", "Sweep", "the yard"}},
		"indented prose":  {[]string{ovenRow, "Now:\n" + ovenRow + "\nMind:\n  the cat\n"}, []string{"Mind:\n  the cat\n"}},
		"one heading":     {[]string{"## Agent Todo", "## Agent Todo (May)"}, []string{"(May)"}},
		"both headings":   {[]string{"## Agent Todo", "## Agent Todo (May)", "## User Todo", "## User Todos"}, []string{"(May)", "## User Todos"}},
		"archive":         {[]string{"## Next", "## Completed Work\n" + checked + "\n## Next"}, []string{"## Completed Work\n", "] Bake"}},
		"CRLF":            {[]string{"## Agent Todo\n", "## Agent Todo\r\nNow:\r\n", "\n", "\r\n"}, []string{"Now:\r\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			original := strings.NewReplacer(c.edits...).Replace(fixture.BakeryState)
			b := newBakery(t, original)
			plan, err := b.goal.Preview(t.Context(), leaveFiles)
			if err != nil || !strings.Contains(fmt.Sprint(plan.Notes), "moves such rows") {
				t.Fatalf("%v, notes %v", err, plan.Notes)
			}
			b.run(leaveFiles)
			b.showsOnce(append(c.once, "todo_oven", "todo_flour", "role=agent end")...)
			b.needsNothing()
			b.edit("oven timer.", "door.")
			b.run(backToFiles)
			if b.state() != strings.Replace(original, "oven timer.", "door.", 1) {
				t.Errorf("after the rollback:\n%s", b.state())
			}
		})
	}
}

func TestRollbackKeepsProseEditedAmongMovedRows(t *testing.T) {
	t.Parallel()
	b := newBakery(t, strings.NewReplacer("## Agent Todo\n", "## Agent Todo\nNow:\n", "todo_oven", "todo_oven validation_command=true").Replace(fixture.BakeryState))
	b.run(leaveFiles)
	b.edit("Now:", "At once:")
	b.run(backToFiles)
	b.showsOnce("At once:", "todo_oven", "validation_command=true")
}

func TestMigrationKeepsABoxTickedRightAfterThePromotion(t *testing.T) {
	t.Parallel()
	b := newBakery(t, strings.Replace(fixture.BakeryState, ovenRow, "Now:\n"+ovenRow, 1))
	const ticked = "- [x] [P0] Fix the oven door"
	tick := sync.OnceFunc(func() { b.edit("- [ ] [P0] Fix the oven timer", ticked) })
	b.goal.Flow.Clock = func() time.Time { // it is read between the promotion and the rendering
		if now, _ := b.goal.Flow.Folder.Load(); now.Manifest != nil && now.Manifest.Phase == manifest.PhasePromoted && now.Manifest.Intent == nil {
			tick()
		}
		return time.Now()
	}
	b.run(leaveFiles)
	b.showsOnce(ticked)
	if strings.Contains(b.state(), agentEnd) {
		t.Errorf("want the edited file left alone, got:\n%s", b.state())
	}
}

// A retry finishes a migration that was killed before it rendered the file, but does not touch a file that changed since.
func TestRetryOfAMigrationRendersOnlyTheImportedFile(t *testing.T) {
	t.Parallel()
	original := strings.Replace(fixture.BakeryState, ovenRow, "Now:\n"+ovenRow, 1)
	b := newBakery(t, original)
	plan, err := b.goal.Preview(t.Context(), leaveFiles)
	b.check(err)
	for _, state := range []string{original, original + "More.\n", original} {
		b.SetState(t, state)
		_, err = b.goal.Execute(t.Context(), plan)
		b.check(err)
		if strings.Contains(b.state(), agentEnd) != (state == original) {
			t.Errorf("%s\nbecame\n%s", state, b.state())
		}
	}
}

func TestProjectRemovesOnlyCopiesOfStoredTodos(t *testing.T) {
	t.Parallel()
	b := newBakery(t, strings.Replace(fixture.BakeryState, ovenRow, ovenRow+"- [ ] Sweep\n", 1))
	b.run(leaveFiles)
	b.run(project)
	b.edit(agentEnd, agentEnd+"### Two\n"+ovenRow+"- [ ] Sweep\n")
	b.warnsOf("todo_id_twice")

	const others = "- [ ] Mop\n- [ ] Sweep\n  <!-- loopx:todo todo_id=todo_other -->\n```\n- [ ] Sweep\n```\n"
	b.edit("### Two\n", "### Two\n"+others)
	outdated, err := b.goal.Preview(t.Context(), project)
	b.check(err)
	b.edit(others+"- [ ] [P0] Fix the oven", others+"- [ ] [P0] Fix the egg")
	if _, err := b.goal.Execute(t.Context(), outdated); failure.AsRefusal(err).Reason != "plan_changed" {
		t.Fatalf("an edit after the preview: %v", err)
	}
	plan, err := b.goal.Preview(t.Context(), project)
	if want := `text is "[P0] Fix the egg timer" here and "[P0] Fix the oven timer" in the store`; err != nil || !strings.Contains(fmt.Sprint(plan.Notes), want) {
		t.Fatalf("%v, notes %v", err, plan.Notes)
	}
	before := b.state()
	done, err := b.goal.Execute(t.Context(), plan)
	b.check(err)
	b.showsOnce("todo_oven", "### Two\n"+others+"## Next")
	text, err := os.ReadFile(filepath.Join(b.goal.Flow.Place.Root(), done.Facts["kept"]))
	b.check(err)
	if saved, err := markdown.DecodeKept(text); err != nil || string(saved.Files.State) != before {
		t.Errorf("%v, saved is\n%s", err, saved.Files.State)
	}
}

func TestStatusNamesEditsThatLoopXWouldErase(t *testing.T) {
	t.Parallel()
	const second = "- [ ] Mop\n  <!-- loopx:todo todo_id=todo_mop status=open task_class=advancement_task note=wet -->\n"
	b := newBakery(t, strings.Replace(fixture.BakeryState, ovenRow, ovenRow+second, 1))
	b.run(leaveFiles)
	b.edit("oven timer.", "door.")
	b.needsNothing()
	imported := b.state()
	b.run(project)
	for _, state := range []string{imported, b.state()} {
		for _, e := range [][2]string{{"- [ ] Mop", "- [x] Mop"}, {ovenRow, ""}, {second, ""}, {ovenRow + second, second + ovenRow},
			{" note=wet", ""}, {"=user_action", "=user_gate"}, {"note=wet", "note=wet validation_command=true"}} {
			b.SetState(t, state)
			b.edit(e[0], e[1])
			b.warnsOf("state_file_edited")
			b.run(project)
			b.needsNothing()
		}
	}
	b.edit("note=wet", "note=wet due=May")
	b.warnsOf("state_file_edited")
}

func TestOnlyRowsThatLoopXRendersAreSaidToBeErased(t *testing.T) {
	t.Parallel()
	for heading, want := range map[string]string{"Completed Work": "stays in the state file", "Completed Work Archive": "erases"} {
		b := newBakery(t, fixture.BakeryState+"## "+heading+"\n- [x] Old\n")
		if got := b.refuses(leaveFiles, "archived_without_identity").Holds[0].Detail; !strings.Contains(got, want) {
			t.Errorf("%s: %s", heading, got)
		}
	}
}

func TestADisplayWithoutTheLastActorIsNotEdited(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState)
	b.edit("todo_oven ", "todo_oven last_actor_agent_id=ana ")
	b.run(leaveFiles)
	b.run(project)
	b.edit(" last_actor_agent_id=ana", "") // as LoopX 1.2 renders it
	b.needsNothing()
}
