package cutover_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestProgressLineSaysFrozenWhileTheGoalIs(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	line := render.Progress{Command: request.CommandCutover, Look: fence.WatchSelector(r.Flow.Place)}
	var shown atomic.Value
	r.Flow.Watch = func(p progress.Report) { shown.Store(line.Sign(p).State) }
	r.DuringStall(func() error {
		assert.Equal(t, "Goal is FROZEN", shown.Load(), "wrong line during the downtime")
		return nil
	})
	r.AfterPublication(authority.KindSQLite, func() {
		assert.Equal(t, "Goal is LIVE", shown.Load(), "wrong line after the downtime")
	})

	r.CutoverAndRequireSQLite()
}

func TestRollbackIsUndoneAtItsStallLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	r.Flow.Probes = func(authority.Kind) fence.Prober { return rig.HangingProber{} }
	request := rig.RollbackRequest()
	request.MaxStall = 3 * time.Second

	r.RequireRefusal(request, failure.KindRefused, "stall_exceeded")

	require.NoError(t, r.TryCommit(authority.KindSQLite), "the target is not writable after the undo")
}

func TestCutoverWithoutALimitGetsThatOfItsPlan(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	request := rig.RequestToSQLite(request.CommandCutover)
	request.MaxStall = 0
	execute := r.PreviewRequest(request, "op")
	planned := execute.MaxStall
	execute.MaxStall = 0

	_, err := r.TryDispatch(execute)

	require.NoError(t, err)
	assert.Positive(t, planned, "the preview chose no limit")
	assert.Equal(t, planned.Milliseconds(), r.ReadManifest().Steps[0].MaxStall, "the move had another limit")
}

// requireExecutionTooLong executes a plan whose preview was refused, as happens if the machine has become slower since
// a preview that passed.
func requireExecutionTooLong(r *rig.Rig, request request.Request) {
	r.Helper()
	r.Ops++
	operation := fmt.Sprint("op-", r.Ops)
	_, err := r.TryExecute(request, operation, r.PreviewDigest(request, operation))
	require.Error(r.T, err)
	require.Equal(r.T, "stall_too_long", failure.AsRefusal(err).Reason, "wrong reason: %v", err)
	require.Equal(r.T, failure.KindRefused, failure.AsRefusal(err).Kind, "wrong exit status")
}

func TestPreviewFarAboveItsLimitIsRefused(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	for _, request := range []request.Request{rig.RequestToSQLite(request.CommandCutover), rig.RollbackRequest()} {
		hurried := request
		hurried.MaxStall = time.Millisecond
		before := r.HashRoot()

		preview, err := r.TryRun(hurried)

		require.Error(t, err)
		require.Equal(t, "stall_too_long", failure.AsRefusal(err).Reason)
		require.Empty(t, before.Diff(r.HashRoot()), "the refused %s changed files", request.Command)
		assert.Equal(t, request.Command, preview.Next[0].Do.Command, "the next step is no retry")
		assert.Greater(t, preview.Next[0].Do.MaxStall, 3*preview.Plan.Summary.Downtime, "the retry has no margin")
		r.Run(request)
	}
}
