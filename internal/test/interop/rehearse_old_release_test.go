//go:build interop && linux

package interop

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRehearsalOfPostgreSQLWithAnOldLoopXNamesLoopX2_Slow(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, "1.2.0")

	a, _ := d.rehearsesWith(t, d.path, "postgresql")

	a.Want(t, 4, "install LoopX 2", "upgrade LoopX to 2.0.0 or later")
	assert.NotContains(t, a.Text, "upgrade loopx-migrate")
}
