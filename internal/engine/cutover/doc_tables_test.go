package cutover_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

var update = flag.Bool("update", false, "rewrite the tables of docs/states.md and docs/concepts.md")

func TestDocumentedStatesMatchTheCode(t *testing.T) {
	var table strings.Builder
	table.WriteString("| Id | Meaning | Next step |\n|---|---|---|\n")
	for _, row := range states.PositionsTable() {
		next := row.Ways
		if row.Idle {
			next = "none needed; " + next
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", row.ID, row.Means, next)
	}

	assertDocumentedTable(t, "states.md", "All states", table.String())
}

func TestDocumentedStepsMatchTheCode(t *testing.T) {
	commandsEndingAt := map[string][]string{}
	for _, end := range rig.CommandEnds {
		commandsEndingAt[end.After] = append(commandsEndingAt[end.After], "`"+end.Command+"`")
	}

	var table strings.Builder
	table.WriteString("| step | what it does | how it is undone | ends here |\n|---|---|---|---|\n")
	for i, step := range cutover.Steps() {
		commands := strings.Join(commandsEndingAt[step.Name], ", ")
		fmt.Fprintf(&table, "| %d | %s | %s | %s |\n", i+1, step.Does, step.Undo, commands)
	}

	assertDocumentedTable(t, "concepts.md", "The steps of a migration", table.String())
}

// assertDocumentedTable checks the first table below a heading of a page in docs. With -update, it
// replaces that table and keeps the text around it.
func assertDocumentedTable(t *testing.T, name, heading, want string) {
	t.Helper()
	path := filepath.Join("../../../docs", name)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	page := string(text)

	// A table runs from its first row to the next blank line.
	pattern := regexp.MustCompile(`(?m)^## ` + regexp.QuoteMeta(heading) + `\n(?:.*\n)*?(\|(?:.+\n?)+)`)
	match := pattern.FindStringSubmatchIndex(page)
	require.NotNil(t, match, "docs/%s has no table below %q", name, heading)
	start, end := match[2], match[3]

	if *update {
		require.NoError(t, os.WriteFile(path, []byte(page[:start]+want+page[end:]), 0o644))
		return
	}
	assert.Equal(t, want, page[start:end], "docs/%s is out of date; run make golden and read the difference", name)
}
