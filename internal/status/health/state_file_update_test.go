package health

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

func TestStateFileThatIsBeingUpdatedIsNoWarning(t *testing.T) {
	t.Parallel()
	x := examination{Status: &Status{}}

	x.reportRenderError(markdown.ErrMoving)
	assert.Empty(t, x.Health.Warnings)

	x.reportRenderError(syscall.EIO)
	assert.Len(t, x.Health.Warnings, 1, "a failed read is not reported")
}
