package markdown

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func findingOf(state, code string) (*Goal, Finding) {
	g := Inspect(Files{Goal: "bakery", State: []byte(state)}, time.Time{})
	if i := slices.IndexFunc(g.Findings, func(f Finding) bool { return f.Code == code }); i >= 0 {
		return g, g.Findings[i]
	}
	return g, Finding{}
}

func TestConflictMarkers(t *testing.T) {
	const conflict = "<<<<<<< HEAD\nours\n=======\ntheirs\n>>>>>>> side\n"
	const end = 21 // the line after the state file
	for name, c := range map[string]struct {
		state string
		line  int
	}{
		"prose":            {fixture.BakeryState + conflict, end},
		"CRLF":             {strings.ReplaceAll(fixture.BakeryState+conflict, "\n", "\r\n"), end},
		"front matter":     {strings.Replace(fixture.BakeryState, "status: active\n", conflict, 1), 2},
		"marked region":    {"## Agent Todo\n" + regionMarker(RoleAgent, "begin") + "\n" + conflict + regionMarker(RoleAgent, "end") + "\n", 3},
		"longer markers":   {fixture.BakeryState + "<<<<<<<<<<<< a\n============\n>>>>>>>>>>>> b\n", end},
		"without labels":   {fixture.BakeryState + "<<<<<<<\n=======\n>>>>>>>\n", end},
		"half resolved":    {fixture.BakeryState + "theirs\n>>>>>>> side\n", end + 1},
		"code fence":       {fixture.BakeryState + "```\n" + conflict + "```\n", 0},
		"underlined title": {fixture.BakeryState + "Recipes\n=======\n", 0},
		"ornament":         {fixture.BakeryState + "<<<<<<<<<<<<<<<<<<<<\n", 0},
		"indented":         {fixture.BakeryState + "\n    <<<<<<< HEAD\n", 0},
	} {
		if _, f := findingOf(c.state, CodeStateConflict); f.Line != c.line || c.line > 0 && f.Weight != Blocking {
			t.Errorf("%s: %+v, want line %d", name, f, c.line)
		}
	}
	g, _ := findingOf(fixture.BakeryState+conflict, CodeStateConflict)
	if _, err := g.Projection(); err != nil {
		t.Errorf("a migration that an earlier release began could not go on: %v", err)
	}
}

func TestRowsOutsideTheSectionsAreCounted(t *testing.T) {
	row := func(id string) string { return "- [ ] Bake\n  <!-- loopx:todo todo_id=" + id + " status=open -->\n" }
	own := "## Open work\n\n" + row("todo_rye") + row("todo_wheat") + "- [ ] A checklist item\n"

	g, f := findingOf("# Bakery\n"+own, CodeSectionMissing)
	if f.Weight != Blocking || f.Value != "## Open work" || !strings.Contains(f.Detail, "2 rows") || !strings.Contains(f.Detail, "line 2") {
		t.Errorf("without a section: %+v", f)
	}
	if strings.Contains(f.Detail, "Open work") || g.Counts().Outside != 2 {
		t.Errorf("%d rows outside; the shared detail is %q", g.Counts().Outside, f.Detail)
	}

	g, f = findingOf(fixture.BakeryState+own+row("todo_oven")+"```\n"+row("todo_example")+"```\n", CodeRowsUnlisted)
	if g.Counts().Outside != 2 || f.Line != 23 || len(g.Holds()) != 0 {
		t.Errorf("beside a section: %d rows outside, %+v, holds %+v", g.Counts().Outside, f, g.Holds())
	}
	if _, f = findingOf(fixture.BakeryState, CodeRowsUnlisted); f.Code != "" {
		t.Errorf("an ordinary file: %+v", f)
	}
}

func TestLimitsOfAStateFile(t *testing.T) {
	long := strings.Repeat("A", 1<<20)
	for name, c := range map[string]struct{ more, limit string }{
		"an embedded image": {"![](data:image/png;base64," + long + ")\n", ""},
		"metadata":          {"  <!-- loopx:todo note=" + long + " -->\n", "1 MiB a line of a Todo, in line 21"},
		"lines":             {strings.Repeat("\n", 1_000_000), "1000000 lines"},
		"check boxes":       {strings.Repeat("- [x] a\n", 50_000), "50000 Todos"},
		"bytes":             {strings.Repeat(long, 16), "16 MiB"},
	} {
		path := filepath.Join(t.TempDir(), "state.md")
		if err := os.WriteFile(path, []byte(fixture.BakeryState+c.more), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := admissionLimits.readState(path)
		if limit, is := errors.AsType[*system.LimitError](err); is && limit.Limit != c.limit || !is && (err != nil || c.limit != "") {
			t.Errorf("%s: %v, want the limit %q", name, err, c.limit)
		}
		if _, err := ReadState(path); err != nil {
			t.Errorf("%s: a file just above the limit cannot be reported on: %v", name, err)
		}
	}
}
