//go:build interop && linux

package interop

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// likePrettier lays out LoopX's sections as Prettier does.
var likePrettier = strings.NewReplacer("\n<!-- loopx:todo-region", "\n\n<!-- loopx:todo-region", " end -->\n#", " end -->\n\n#", "\n  <!-- loopx:todo ", "\n<!-- loopx:todo ")

func TestTheJourneyFormatsAsPrettierDoes(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(fixture.Path(t, "formatters", name))
		clitest.Must(t, err)
		return string(text)
	}
	want := strings.Replace(read("prettier.md"), "_all_ **init**", "*all* __init__", 1) // no text of a journey has emphasis
	if got := likePrettier.Replace(read("rendered.md")); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// editAfterTheMove has the owner type prose below the Todos, in an editor that formats on saving. After the one command
// that status prints, LoopX must answer as before.
func (j *journey) editAfterTheMove(before observation) {
	const end, typed = "role=agent end -->\n", "### Suppliers\n\n- Tiles\n  - Never order on Friday\n"
	j.record("# the owner types a nested list, and Prettier formats the file")
	edited := likePrettier.Replace(strings.Replace(j.readStateFile(), end, end+typed+"\n", 1))
	clitest.Must(j.T, os.WriteFile(j.stateFile(), []byte(edited), 0o600))
	j.prose = append(j.prose, typed)

	status := j.migrate("status", "--no-loopx-check")
	if !slices.Contains(status.Next(j.T), "project") || strings.Contains(status.Text, "work_outside_authority") {
		j.T.Fatalf("want status to print project, and to find no work in the file\n%s", status)
	}
	j.RunJSON(j.RunJSON(status.Next(j.T)...).OK(j.T).Next(j.T)...).OK(j.T)
	j.checkStateFile()
	j.compare("the owner's edit", before, j.observe())
}

func TestARecurringTodoMovesTwice(t *testing.T) {
	t.Parallel()
	const (
		adds     = "$old " + addsTodo + "'Run the tests'" + printsTodoID + " >id; "
		finishes = "$loopx todo complete --todo-id $(cat id) --agent-id ana --evidence Done --no-follow-up" + onShop +
			"; $loopx todo archive-completed --max-active-done 0 --execute" + onShop + "; "
	)
	m, move := turnCondition{inMarkdown: true, script: "loopx=$old; " + adds + finishes + adds}.prepare(t)
	m.Expect(move+" --no-loopx-check", 3, "a recurring Todo", "to accept this")
	move += " --accept todo_id_twice"
	m.Expect(move, 0, "Agents can work")
	m.Sh("set -e; loopx=loopx; " + finishes)
	m.Expect("loopx-migrate status --no-loopx-check", 0, "Nothing has to be done")
	m.Sh("loopx-migrate rollback --loopx $old --max-stall 5m --accept receipts_not_replayable --reason test --yes")
	if rows := m.Sh(adds + "grep -c todo_id=$(cat id) $state"); rows != "2\n" {
		t.Fatalf("want the id in one archived row and in the new one, got %q", rows)
	}
	m.Expect(move+" --no-loopx-check && loopx todo list"+onShop, 0, "Run the tests")
	m.requireTurn()
}
