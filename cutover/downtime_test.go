package cutover_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/view"
)

func TestProgressLineSaysFrozenWhileTheGoalIs(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	line := view.Progress{Command: cutover.CommandCutover, Look: fence.Looks(r.flow.Place)}
	var shown atomic.Value
	r.flow.Watch = func(p side.Progress) { shown.Store(line.Sign(p).State) }
	r.duringStall(func() error {
		assert.Equal(t, "Goal is FROZEN", shown.Load(), "wrong line during the downtime")
		return nil
	})
	r.afterPublication(authority.KindSQLite, func() {
		assert.Equal(t, "Goal is LIVE", shown.Load(), "wrong line after the downtime")
	})

	r.cutoverAndRequireSQLite()
}

func TestRollbackIsUndoneAtItsStallLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	r.flow.Probes = func(authority.Kind) fence.Prober { return hangingProber{} }
	request := rollbackRequest()
	request.MaxStall = 3 * time.Second

	r.requireRefusal(request, hold.KindRefused, "stall_exceeded")

	require.NoError(t, r.tryCommit(authority.KindSQLite), "the target is not writable after the undo")
}

func TestCutoverWithoutALimitGetsThatOfItsPlan(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	request := requestToSQLite(cutover.CommandCutover)
	request.MaxStall = 0
	execute := r.previewRequest(request, "op")
	planned := execute.MaxStall
	execute.MaxStall = 0

	_, err := r.tryDispatch(execute)

	require.NoError(t, err)
	assert.Positive(t, planned, "the preview chose no limit")
	assert.Equal(t, planned.Milliseconds(), r.readManifest().Steps[0].MaxStall, "the move had another limit")
}
