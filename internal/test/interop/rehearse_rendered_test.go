//go:build interop && linux

package interop

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLoopXReadsAndArchivesTheRenderedArmAsItsJournal(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, "1.4.2")

	a, report := d.rehearsesWith(t, d.path, "legacy,file,sqlite")

	a.OK(t)
	for _, check := range []string{"loopx_todo_list", "loopx_leases", "loopx_quota", "loopx_archive_order"} {
		assert.Contains(t, checked(report, check), "legacy", "%s has left out the rendered arm", check)
	}
}

func TestGoalThatWasNeverInMarkdownHasALegacyArm_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)

	a, report := d.rehearsesWith(t, d.path, "legacy,file")

	a.OK(t)
	assert.Contains(t, checked(report, "loopx_quota"), "legacy", "the turns were not compared")
}
