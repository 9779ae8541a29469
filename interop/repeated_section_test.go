//go:build interop && linux

package interop

import (
	"os"
	"strings"
	"testing"
)

// LoopX commits to a Goal whose state file repeats a section, but gives no turn. The move must not say that agents can work.
func TestLongAMoveWithARepeatedSectionAsksForATurn(t *testing.T) {
	t.Parallel()
	const second = "## Agent Todo\n\n- [ ] [P3] From a bad merge\n\n"
	d := &scene{desk: markdownDesk(t, newest), search: os.Getenv("PATH")}
	undo := replaceIn(t, d.stateFile(), "## Next Action\n", second+"## Next Action\n")
	shouldRun := func() answer { return d.ask("quota", "should-run", "--agent-id", "agent-north") }

	moved := d.execute(withAccepted(cutoverTo("sqlite", "--writers-stopped"), "section_repeated")...)
	if judged := shouldRun(); judged.exit == 0 {
		t.Fatal("LoopX gives a turn:", judged.text)
	}
	if moved.exit != 6 || moved.is("facts", "health", "agents_can_work") != "no" || !strings.Contains(moved.is("sentence"), "multiple agent Todo sections") {
		t.Error(moved.text)
	}

	undo()
	d.tool("project", "--yes").done(t)
	if a := d.tool("status").done(t); a.is("facts", "health", "agents_can_work") != "yes" {
		t.Error(a.text)
	}
	shouldRun().done(t)
	if listed := d.ask("todo", "list").done(t); !strings.Contains(listed.text, "From a bad merge") {
		t.Error(listed.text)
	}
}
