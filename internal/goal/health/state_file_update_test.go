package health

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/legacy"
)

func TestStateFileThatIsBeingUpdatedIsNoWarning(t *testing.T) {
	t.Parallel()
	x := examination{Status: &Status{}}

	x.reportRenderError(legacy.ErrMoving)
	assert.Empty(t, x.Health.Warnings)

	x.reportRenderError(syscall.EIO)
	assert.Len(t, x.Health.Warnings, 1, "a failed read is not reported")
}
