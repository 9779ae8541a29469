//go:build interop && linux

package interop

import (
	"os"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// LoopX commits to a Goal whose state file repeats a section, but gives no turn. The move must not say that agents can work.
func TestAMoveWithARepeatedSectionAsksForATurn_Slow(t *testing.T) {
	t.Parallel()
	const second = "## Agent Todo\n\n- [ ] [P3] From a bad merge\n\n"
	d := &movedGoal{installedGoal: installedMarkdownGoal(t, newest), search: os.Getenv("PATH")}
	undo := replaceIn(t, d.stateFile(), "## Next Action\n", second+"## Next Action\n")
	shouldRun := func() clitest.Result { return d.ask("quota", "should-run", "--agent-id", "agent-north") }

	moved := d.execute(withAccepted(cutoverTo("sqlite", "--writers-stopped"), "section_repeated")...)
	if judged := shouldRun(); judged.Exit == 0 {
		t.Fatal("LoopX gives a turn:", judged.Text)
	}
	if moved.Exit != 6 || moved.Str("facts", "health", "agents_can_work") != "no" || !strings.Contains(moved.Str("sentence"), "multiple agent Todo sections") {
		t.Errorf("want exit status 6, and the repeated section as the reason why agents cannot work\n%s", moved)
	}

	undo()
	d.migrate("project", "--yes").OK(t)
	if a := d.migrate("status").OK(t); a.Str("facts", "health", "agents_can_work") != "yes" {
		t.Errorf("want that agents can work after the repair\n%s", a)
	}
	shouldRun().OK(t)
	if listed := d.ask("todo", "list").OK(t); !strings.Contains(listed.Text, "From a bad merge") {
		t.Errorf("want the Todo of the second section\n%s", listed)
	}
}
