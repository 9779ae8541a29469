package e2e

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The legacy files through the command line, there and back: the writer that must fail is
// a process of its own, and nothing that is printed as JSON holds the text of a Todo.
func TestLegacyGoalThereAndBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	g, state := LegacyGoal(t)
	before, err := os.ReadFile(state)
	if err != nil {
		t.Fatal(err)
	}
	seen := RunJSON(t, 3, WithArgs(g, "inspect")...)
	if seen.ReasonCode != "loopx_0_5_1_seen" || len(seen.Facts.Holds) != 1 {
		t.Errorf("inspect: %s %+v", seen.ReasonCode, seen.Facts.Holds)
	}
	printed := Run(t, WithArgs(g, "inspect", "--output", "json")...).Stdout
	if strings.Contains(printed, "Implement the parser") || !strings.Contains(printed, `"todo_fce99541009e"`) {
		t.Errorf("inspect prints\n%s", printed)
	}
	owned := []string{"--owner", "ops", "--reason", "upgraded"}
	if got := RunJSON(t, 3, WithArgs(g, append([]string{"freeze", "--to", "sqlite:", "--accept", "loopx_0_5_1_seen:demo-small"}, owned...)...)...); got.ReasonCode != "writers_not_stopped" {
		t.Errorf("without the attestation: %s", got.ReasonCode)
	}
	PreviewAndExecute(t, 0, WithArgs(g, append([]string{"freeze", "--to", "sqlite:", "--writers-stopped", "--accept", "loopx_0_5_1_seen:demo-small"}, owned...)...)...)
	for _, command := range []string{"import", "compare", "promote", "project"} {
		PreviewAndExecute(t, 0, WithArgs(g, command)...)
	}
	RunJSON(t, 0, WithArgs(g, "project")...)
	if got := RunJSON(t, 0, WithArgs(g, "status")...); got.Status != "promoted" {
		t.Errorf("status %s", got.Status)
	}
	RunJSON(t, 0, WithArgs(g, "manifest", "verify")...)
	RunJSON(t, 0, RunJSON(t, 0, WithArgs(g, "inspect")...).Next.Argv[2:]...) // the way back, with what it asks to be accepted
	back := PreviewAndExecute(t, 0, WithArgs(g, append([]string{"rollback", "--accept", "legacy_read_only_in_loopx_2_1:demo-small"}, owned...)...)...)
	if back.Status != "done" {
		t.Errorf("rollback %s", back.Status)
	}
	if got := RunJSON(t, 3, WithArgs(g, "inspect")...); got.ReasonCode != "loopx_0_5_1_seen" || len(got.Facts.Holds) != 1 {
		t.Errorf("after the way back: %+v", got.Facts.Holds)
	}
	if next := RunJSON(t, 3, WithArgs(g, "compare")...).Next.Argv; CommandIn(next) != "manifest" {
		t.Errorf("a needless compare advises %q", next)
	} else {
		RunJSON(t, 0, next[2:]...)
	}
	for name, next := range map[string][]string{"status": RunJSON(t, 0, WithArgs(g, "status")...).Next.Argv[2:], "rollback": back.Next.Argv[2:]} {
		if got := RunJSON(t, 3, next...); got.ReasonCode != "loopx_0_5_1_seen" {
			t.Errorf("what %s says to run next is held by %s", name, got.ReasonCode)
		}
		accepted := append(append(next, "--accept", "loopx_0_5_1_seen:demo-small"), owned...)
		if got := RunJSON(t, 0, accepted...); got.Status != output.Preview {
			t.Errorf("what %s says to run next, with the hold accepted: %s", name, got.Status)
		}
	}
	after, err := os.ReadFile(state)
	if err != nil || proseLines(string(after)) != proseLines(string(before)) {
		t.Errorf("%v, the prose is now\n%s", err, after)
	}
}

// A hold on each of many Todos is one row, on one screen, and is accepted by one flag.
// What goes on record is each Todo.
func TestHoldsOfManyTodos_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const todos = 300
	g, state := LegacyGoal(t)
	text, err := os.ReadFile(state)
	if err != nil {
		t.Fatal(err)
	}
	var long strings.Builder
	for i := range todos {
		fmt.Fprintf(&long, "\n- [ ] Paint it\n  <!-- loopx:todo todo_id=todo_%012x status=open task_class=advancement_task colour=red -->", i)
	}
	at := bytes.Index(text, []byte("\n- [ ] [P0] Implement the parser"))
	WriteFile(t, state, slices.Concat(text[:at], []byte(long.String()), text[at:]))

	command := WithArgs(g, "cutover", "--to", "sqlite:", "--writers-stopped")
	shown := Run(t, command...)
	if lines := strings.Count(shown.Stdout+shown.Stderr, "\n"); shown.Exit != 3 || lines > 40 || strings.Count(shown.Stderr, "--accept metadata_key_unknown ") != 1 {
		t.Errorf("exit %d, %d lines\n%s%s", shown.Exit, lines, shown.Stdout, shown.Stderr)
	}
	if listed := strings.Count(Run(t, append(command, "--details")...).Stdout, "\nmetadata_key_unknown "); listed != todos {
		t.Errorf("--details lists %d Todos", listed)
	}
	PreviewAndExecute(t, 0, RunJSON(t, 3, command...).Next.Argv[2:]...)
	record := Run(t, WithArgs(g, "manifest", "show", "--output", "json")...).Stdout
	if accepted := strings.Count(record, `"metadata_key_unknown"`); accepted != todos {
		t.Errorf("%d acceptances are on record", accepted)
	}
}

// proseLines are the lines that no section of Todos has, blank ones left out.
func proseLines(state string) string {
	var prose strings.Builder
	for line := range strings.Lines(state) {
		if strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "- [") && !strings.HasPrefix(strings.TrimSpace(line), "<!-- loopx:todo") {
			prose.WriteString(line)
		}
	}
	return prose.String()
}
