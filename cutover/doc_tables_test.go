package cutover_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/position"
)

var update = flag.Bool("update", false, "rewrite the tables of docs/states.md and docs/concepts.md")

// lineTable returns the table of steps, with the commands that end after each.
func lineTable() string {
	ends := map[string][]string{}
	for _, stop := range commandEnds {
		ends[stop.after] = append(ends[stop.after], "`"+stop.command+"`")
	}
	var b strings.Builder
	b.WriteString("| step | what it does | how it is undone | ends here |\n|---|---|---|---|\n")
	for i, step := range cutover.Line() {
		fmt.Fprintf(&b, "| %d | %s | %s | %s |\n", i+1, step.Does, step.Undo, strings.Join(ends[step.Name], ", "))
	}
	return b.String()
}

// statesTable is every state, in the order in which they are tried.
func statesTable() string {
	var b strings.Builder
	b.WriteString("| Id | Meaning | Next step |\n|---|---|---|\n")
	for _, row := range position.PositionsTable() {
		next := row.Ways
		if row.Idle {
			next = "none needed; " + next
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", row.ID, row.Means, next)
	}
	return b.String()
}

// withTable returns a page with the table below a heading replaced. The text around that table is
// not generated.
func withTable(t *testing.T, page, heading, table string) string {
	t.Helper()
	before, after, found := strings.Cut(page, "\n## "+heading+"\n")
	text, rows, tabled := strings.Cut(after, "\n|")
	if !found || !tabled {
		t.Fatalf("there is no table below %q", heading)
	}
	_, rest, _ := strings.Cut("|"+rows+"\n", "\n\n")
	if rest != "" {
		rest = "\n" + strings.TrimSuffix(rest, "\n")
	}
	return before + "\n## " + heading + "\n" + text + "\n" + table + rest
}

// Two pages say what the code does: their tables are made of Line and PositionsTable.
func TestPositionsPage(t *testing.T) {
	for _, c := range []struct{ page, heading, table string }{
		{"states.md", "All states", statesTable()},
		{"concepts.md", "The steps of a migration", lineTable()},
	} {
		path := filepath.Join("..", "docs", c.page)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		want := withTable(t, string(text), c.heading, c.table)
		switch {
		case string(text) == want:
		case !*update:
			t.Errorf("docs/%s is not what the code says; run make golden and read the difference", c.page)
		default:
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
