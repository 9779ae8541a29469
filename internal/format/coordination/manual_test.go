package coordination_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// readManualTable returns the names in the cells of the table in a section on workloads, without its head.
func readManualTable(t *testing.T, heading string) (rows [][][]string) {
	t.Helper()
	manual, err := os.ReadFile("../../../docs/rehearsal-reference.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(manual), "\n### "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	name := regexp.MustCompile(`\w+`)
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "| ") {
			continue
		}
		var row [][]string
		for _, cell := range strings.Split(line, "|")[1:] {
			row = append(row, name.FindAllString(cell, -1))
		}
		rows = append(rows, row)
	}
	require.NotEmpty(t, rows, "the section %s has no table", heading)
	return rows[1:]
}

func TestManualListsEachCommandWithItsArguments(t *testing.T) {
	listed := map[string][]string{}
	for _, row := range readManualTable(t, "Operations") {
		listed[row[0][0]] = slices.Concat(row[1], row[2])
	}
	isFilledIn := func(name string) bool { return strings.HasPrefix(name, "expected_") || name == "lease_id" }
	for verb, rule := range coordination.CommandParameters {
		assert.Contains(t, listed, verb)
		written := slices.DeleteFunc(strings.Fields(rule.Required+" "+rule.Optional), isFilledIn)
		assert.ElementsMatch(t, written, listed[verb], verb)
	}
}

func TestManualListsEachSettableFieldWithItsValues(t *testing.T) {
	var listed []string
	for _, row := range readManualTable(t, "Fields") {
		listed = append(listed, row[0]...)
		assert.Subset(t, row[1], coordination.AllowedFieldValues[row[0][0]], row[0])
	}
	assert.ElementsMatch(t, coordination.SettableFields(), listed)
}
