package cutover_test

import (
	"fmt"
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

// requireExecutionTooLong executes a plan whose preview was refused, as happens if the machine has become slower since
// a preview that passed.
func (r *rig) requireExecutionTooLong(request cutover.Request) {
	r.Helper()
	r.ops++
	operation := fmt.Sprint("op-", r.ops)
	_, err := r.tryExecute(request, operation, r.previewDigest(request, operation))
	require.Error(r.T, err)
	require.Equal(r.T, "stall_too_long", hold.AsRefusal(err).Reason, "wrong reason: %v", err)
	require.Equal(r.T, hold.KindRefused, hold.AsRefusal(err).Kind, "wrong exit status")
}

func TestPreviewFarAboveItsLimitIsRefused(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	for _, request := range []cutover.Request{requestToSQLite(cutover.CommandCutover), rollbackRequest()} {
		hurried := request
		hurried.MaxStall = time.Millisecond
		before := r.hashRoot()

		preview, err := r.tryRun(hurried)

		require.Error(t, err)
		require.Equal(t, "stall_too_long", hold.AsRefusal(err).Reason)
		require.Empty(t, before.Diff(r.hashRoot()), "the refused %s changed files", request.Command)
		assert.Equal(t, request.Command, preview.Next[0].Do.Command, "the next step is no retry")
		assert.Greater(t, preview.Next[0].Do.MaxStall, 3*preview.Plan.Summary.Downtime, "the retry has no margin")
		r.run(request)
	}
}
