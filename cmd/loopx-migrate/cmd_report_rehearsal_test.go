package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/evidence"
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
	count := regexp.MustCompile(`Not checked +(\d+) items`).FindStringSubmatch(rehearsed.Stdout)
	require.NotNil(t, count, rehearsed.Stdout)
	assert.Contains(t, string(page), `Not checked</a></dt><dd class="value">`+count[1]+"<")
	table := regexp.MustCompile(`(?s)Not checked</h2>.*?</table>`).FindString(string(page))
	assert.Equal(t, count[1], strconv.Itoa(strings.Count(table, `scope="row"`)), "rows of the table")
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
