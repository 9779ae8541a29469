package statefiletest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

var (
	generatedComment = regexp.MustCompile(`(?m)^<!-- loopx:todo-.*\n`)
	watermarkValues  = regexp.MustCompile(`role=\w+ provider_revision=\S+ records_sha256=\S+`)
	markedSection    = regexp.MustCompile(`(?m)^## .*\n.* begin -->\n(?s:.*?) end -->\n`)
)

// formattedBakery returns a migrated Goal with the state file that a real formatter left, and the file before that.
func formattedBakery(t *testing.T, formatter string) (b bakery, rendered string) {
	read := func(name string) string {
		text, err := os.ReadFile(fixture.Path(t, "formatters", name+".md"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	b = newBakery(t, generatedComment.ReplaceAllString(read("rendered"), ""))
	b.run(leaveFiles)
	b.run(project)
	rendered, formatted := b.state(), read(formatter)
	ours := watermarkValues.FindAllString(rendered, -1)
	for i, theirs := range watermarkValues.FindAllString(formatted, -1) { // they name the fixture's store
		formatted = strings.Replace(formatted, theirs, ours[i], 1)
	}
	b.SetState(t, formatted)
	return b, rendered
}

var formatters = []string{"prettier", "prettier-wrap", "prettier-unmarked", "mdformat", "mdformat-wrap"}

func TestOneProjectUndoesAFormatter(t *testing.T) {
	t.Parallel()
	for _, formatter := range formatters {
		t.Run(formatter, func(t *testing.T) {
			b, rendered := formattedBakery(t, formatter)
			b.warnsOf("a formatter has changed")
			status, err := b.goal.Status(t.Context())
			b.check(err)
			if len(status.Health.Warnings) != 1 {
				t.Errorf("want only the warning about the formatter, got %v", status.Health.Warnings)
			}
			plan, err := b.goal.Preview(t.Context(), project)
			b.check(err)
			if effects := fmt.Sprint(plan.Effects); strings.Contains(effects, "drop ") {
				t.Errorf("the preview announces a loss: %s", effects)
			}
			b.run(project)
			if got, want := markedSection.FindAllString(b.state(), -1), markedSection.FindAllString(rendered, -1); len(got) != 2 || !slices.Equal(got, want) {
				t.Errorf("the sections are\n%s\nwant\n%s", got, want)
			}
			b.needsNothing()
		})
	}
}

func TestRollbackKeepsTheProseOfAFormattedFile(t *testing.T) {
	t.Parallel()
	for _, formatter := range formatters[:3] { // mdformat also destroys the handoff mode, which is a hold
		b, _ := formattedBakery(t, formatter)
		b.edit("## Non-Goals\n", "## Non-Goals\nNo neon.\n")
		b.run(backToFiles)
		b.showsOnce("No neon.", "*all* __init__.py", "oven timer\n  <!-- loopx:todo ")
	}
}

func TestAFormatterHidesNoEdit(t *testing.T) {
	t.Parallel()
	b, _ := formattedBakery(t, "prettier")
	b.edit("oven timer", "oven door")
	b.warnsOf("changed todo_2a8ed9f711d71679cff63bbe")
	for _, above := range []string{"oven door\n", "## Agent Todo\n\n"} {
		const typed = "  Ask first.\n"
		b.edit(above, above+typed)
		before, _, _ := strings.Cut(b.state(), typed)
		want := fmt.Sprint("line ", strings.Count(before, "\n")+1)
		if got := b.refuses(project, "state_file_unreadable").Err.Error(); !strings.HasPrefix(got, want) {
			t.Errorf("want the refusal to name %s, got %q", want, got)
		}
		b.edit(typed, "")
	}
}

func TestProjectTrimsMarkers(t *testing.T) {
	t.Parallel()
	b, rendered := formattedBakery(t, "rendered")
	b.SetState(t, generatedComment.ReplaceAllStringFunc(rendered, func(line string) string { return "  " + strings.TrimSpace(line) + " \t\n" }))
	b.run(project)
	if b.state() != rendered {
		t.Errorf("got\n%s\nwant\n%s", b.state(), rendered)
	}
}

// typedProse is what people type. Each @ becomes a number.
var typedProse = []string{
	"Rule @.\n", "\n", "### Phase @\n", "## Notes @\n", "> Quote @\n", "Prüfen @ 日本語  \n", "Rule @.\r\n",
	"- Suppliers @\n  - Tiles\n    1. Blue\n", "  - Ask before spending over @\n", "\tTabbed @\n", "  oven\n", "  - Fix the oven timer\n",
	"| a | @ |\n|---|---|\n", "  | a | @ |\n  |---|---|\n", "    make step@\n", "  ```sh\n  make step@\n  ```\n",
	"~~~\n## Agent Todo\n\n<!-- loopx:todo-region-v0 role=agent begin --> \n" + ovenRow + "~~~\n",
	"<!-- remark @ -->\n", "  <!-- remark @ -->\n", "<!--\n## Old @\n  - gone\n-->\n", "- [ ] Idea @\n  with a reason\n",
}

func TestProjectKeepsEveryTypedLine(t *testing.T) {
	t.Parallel()
	doubledRows := []string{ovenRow, "- [ ] Sweep\n  the yard\n"}
	b := newBakery(t, strings.Replace(fixture.BakeryState, ovenRow, strings.Join(doubledRows, ""), 1))
	b.run(leaveFiles)
	b.run(project)
	blocks := regexp.MustCompile(`\A---\n(?s:.*?)---\n|`+markedSection.String()+`|.*\n`).FindAllString(b.state(), -1)
	for seed := range fixture.Scale(60, 2000) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		var edited, want string
		for _, block := range blocks {
			want += block
			edited += strings.Replace(block, "\n<!--", "\n\n<!--", random.IntN(2)) // as a formatter does
			inTodoSection := markedSection.MatchString(block)
			for range random.IntN(5) {
				if inTodoSection && random.IntN(2) == 0 {
					edited += doubledRows[random.IntN(len(doubledRows))]
				}
				typed := strings.ReplaceAll(typedProse[random.IntN(len(typedProse))], "@", fmt.Sprint(len(want)))
				inTodoSection = inTodoSection && !strings.HasPrefix(typed, "## ")
				edited += typed
				want += typed
			}
		}
		toCRLF := strings.NewReplacer("\r\n", "\r\n", "\n", "\r\n").Replace
		if seed%4 == 0 {
			edited, want = toCRLF(edited), toCRLF(want)
		} else if strings.Contains(want, "\r\n") { // LoopX then renders its sections with CRLF
			want = markedSection.ReplaceAllStringFunc(want, toCRLF)
		}
		if b.SetState(t, edited); edited != want {
			b.run(project)
		}
		if b.state() != want {
			t.Fatalf("seed %d:\n%s\nbecame\n%s\nwant\n%s", seed, edited, b.state(), want)
		}
		if again, err := b.goal.Run(t.Context(), project); err != nil || again.Status != "nothing_to_do" {
			t.Fatalf("seed %d: a second run ends with %q, %v", seed, again.Status, err)
		}
	}
}

const nestedList = "### Notes\n- Suppliers\n  - Tiles\n"

func TestALineTypedBelowADoubledRowIsNoStrayWork(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState)
	b.run(leaveFiles)
	b.run(project)
	b.edit(agentEnd, agentEnd+"### Phase 2\n"+ovenRow+"  - Ask before spending over 200\n")
	status, err := b.goal.Status(t.Context())
	b.check(err)
	b.check(status.Health.Err())
}

func TestANestedListOutlivesARollbackAndTheNextMove(t *testing.T) {
	t.Parallel()
	b := newBakery(t, fixture.BakeryState)
	b.run(leaveFiles)
	b.edit("## Next Action", nestedList+"## Next Action")
	b.needsNothing()
	for _, step := range []migrate.Request{project, backToFiles, leaveFiles, project} {
		b.run(step)
		b.showsOnce(nestedList, ovenRow)
	}
}

func TestANestedListBelowARowWithoutAnIDOutlivesARollback(t *testing.T) {
	t.Parallel()
	const typedRow = "- [ ] Sweep the yard\n"
	b := newBakery(t, strings.Replace(fixture.BakeryState, ovenRow, ovenRow+typedRow, 1))
	b.run(leaveFiles)
	b.run(project)
	b.edit("## Next Action", nestedList+"## Next Action")
	for _, step := range []migrate.Request{backToFiles, leaveFiles, project} {
		b.run(step)
		b.showsOnce(nestedList, typedRow)
	}
}

// LoopX does not render these rows, so a formatter's changes stay in them until the rollback.
func TestRollbackKeepsProseBesideArchivedRowsThatWereNotImported(t *testing.T) {
	t.Parallel()
	const (
		withoutID = "- [x] Call *the* mill\n  <!-- loopx:todo role=agent -->\n"
		formatted = "- [x] Call _the_ mill\n<!-- loopx:todo role=agent -->\n"
		recurring = "- [x] [P0] Fix the oven timer\n  <!-- loopx:todo todo_id=todo_oven status=done role=agent -->\n"
	)
	for _, archive := range []string{"## Completed Work\n\nLast year:\n\n", "## Completed Work Archive\n\nLast year:\n\n"} {
		for name, rows := range map[string]string{"without an id": withoutID, "recurring": withoutID + recurring} {
			t.Run(name, func(t *testing.T) {
				b := newBakery(t, fixture.BakeryState+"\n"+archive+rows)
				move := leaveFiles
				move.Accept = append(slices.Clone(move.Accept), migrate.Acceptance{Hold: "archived_without_identity", Reason: "test"})
				if name == "recurring" {
					move.Accept = append(move.Accept, migrate.Acceptance{Hold: "todo_id_twice", Reason: "test"})
				}
				b.run(move)
				b.SetState(t, strings.Replace(b.state(), withoutID, formatted, 1))
				b.edit("Last year:", "Before the fire:")
				b.run(backToFiles)
				b.showsOnce("Before the fire:", withoutID)
			})
		}
	}
}
