package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestPageOfARehearsalIsOneStepAwayAnywhere(t *testing.T) {
	t.Parallel()
	b, out := fixture.NewBakery(t, fixture.BakeryState), filepath.Join(t.TempDir(), "result.html")
	owner := e2e.NewEmptyHome(t).In(filepath.Join(b.Dir, "project"))

	rehearsed := owner.RunCLI("rehearse --operations=1 --out "+out).Want(t, 0, "JSON, not HTML")

	printed := regexp.MustCompile(`\S*loopx-migrate report .*`).FindString(rehearsed.Stdout)
	owner.Shell(printed).Want(t, 0, "passed").WantAbsent(t, "missing", "only the rehearsal")
	page, err := os.ReadFile(filepath.Join(filepath.Dir(out), "result-report", evidence.FilePage))
	require.NoError(t, err)
	row := regexp.MustCompile(`Not checked (.*; )(\d+) minor checks?`).FindStringSubmatch(rehearsed.Unwrapped())
	require.NotNil(t, row, rehearsed.Stdout)
	usual, err := strconv.Atoi(row[2])
	require.NoError(t, err)
	count := strconv.Itoa(strings.Count(row[1], "; ") + usual)
	assert.Contains(t, string(page), `Not checked</a></dt><dd class="value">`+count+"<")
	table := regexp.MustCompile(`(?s)Not checked</h2>.*?</table>`).FindString(string(page))
	assert.Equal(t, count, strconv.Itoa(strings.Count(table, `scope="row"`)), "rows of the table")
	assert.Equal(t, 1, strings.Count(string(page), `<th scope="row">Head</th>`), "rows for the head")

	for goals := range 3 {
		other := e2e.NewEmptyHome(t)
		if goals > 0 {
			other = e2e.NewManyGoals(t, goals)
		}
		report := "report --rehearsal " + out + " --to " + filepath.Join(t.TempDir(), "page")
		assert.NotZero(t, other.RunCLI(report+" --goal-id=another").Exit, "the named Goal was ignored")
		other.RunCLI(report).Want(t, 0, "bakery", "only the rehearsal")
	}
}

func TestRehearsalOfALaterVersionIsNotCalledEdited(t *testing.T) {
	t.Parallel()
	later := strings.TrimRight(evidence.RehearsalSchema, "0123456789") + "99"
	for schema, want := range map[string]struct{ report, verify string }{
		later:                    {"format_newer", "format_newer"},
		evidence.RehearsalSchema: {"rehearsal_invalid", "evidence_altered"},
	} {
		user := e2e.NewEmptyHome(t)
		file := evidence.File{Name: "rehearsal.json", Content: []byte(`{"new":1,"schema_version":"` + schema + `"}`)}
		bundle := filepath.Join(user.Home, "bundle")
		_, err := evidence.Write(bundle, "shop", time.Now().UTC(), []evidence.File{file}, evidence.Private{})
		require.Error(t, err, "the bundle is read back after it is written")

		reported := user.Shell("loopx-migrate report --rehearsal ~/bundle/rehearsal.json --to ~/page")
		assert.Contains(t, reported.Text, want.report)
		assert.Contains(t, user.Shell("loopx-migrate evidence verify ~/bundle").Text, want.verify)
	}
}
