package cutover_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// These tests guard the rows of docs/reference/guarantees.md that name them.

func TestFreezeWaitsForLoopXsLocks(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	freeze := r.PreviewRequest(rig.FreezeToSQLite(), "op-freeze")
	r.Flow.LockWait = time.Millisecond
	defer r.HoldLoopXLocks()()

	_, err := r.TryDispatch(freeze)

	rig.AssertErrorReason(t, err, "lock_timeout")
	assert.False(t, r.IsFrozen(), "the Goal was frozen under a writer")
}

// unstoppableWriter is a test writer that ignores the freeze.
type unstoppableWriter struct{}

func (unstoppableWriter) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "model", Answer: "applied"}, nil
}

func TestFreezeIsUndoneIfItsTestWriteSucceeds(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.Flow.Probes = func(authority.Kind) fence.Prober { return unstoppableWriter{} }

	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindUnproved, "fence_does_not_hold")

	r.RequireAuthority(authority.KindFile)
}

func TestPromoteNeedsAComparison(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())
	r.Run(request.Request{Command: request.CommandImport})

	r.RequireRefusal(request.Request{Command: request.CommandPromote}, failure.KindRefused, "wrong_phase")
}

func TestResumeFinishesAKilledPromote(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	r.KillAsSoonAs(r.HasBegun(request.CommandPromote), request.Request{Command: request.CommandPromote})

	r.Run(request.Request{Command: request.CommandResume})

	r.RequireAuthority(authority.KindSQLite)
}

func TestAbortKeepsTheCopyInTheQuarantine(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)
	staged := r.StagedRef().Path

	kept := r.Run(request.Request{Command: request.CommandAbort}).Facts["quarantine"]

	assert.FileExists(t, filepath.Join(r.Flow.Place.Root(), kept))
	r.RequireNoFile(staged)
	r.RequireManifestVerifies()
}

func TestStatusFailsForAJournalThatWasPutBack(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)

	rig.WriteFile(t, r.Flow.Place.Journal(), []byte(r.ReadText(r.RetiredJournalPath())))

	rig.AssertErrorReason(t, r.ReadHealth().Err(), hold.RetiredWritten)
}

func TestRollbackFencesTheTargetAgainstWritersThatIgnoreTheSelector(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	head := r.ReadHead(authority.KindSQLite)
	r.KillBehindFence(rig.RollbackRequest())
	target := r.OpenStore(authority.KindSQLite, driver.AccessWrite)
	defer target.Close()

	_, err := target.Commit(t.Context(), authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: "late",
		Events:      []byte("[]"),
		Projection:  head.Projection,
		Receipts:    []byte("[]"),
	})

	assert.Error(t, err, "the target took a commit during its rollback")
}

func TestSoundStoreWithAnotherHistoryDoesNotMatchTheManifest(t *testing.T) {
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	recorded, err := r.Flow.Folder.Load()
	require.NoError(t, err)
	recorded.Manifest.Target.LogicalDigest[0]++
	_, err = r.Flow.Folder.Save(recorded, recorded.Manifest)
	require.NoError(t, err)

	proof, err := r.Flow.Goal().VerifyManifest(t.Context())

	require.NoError(t, err)
	assert.Empty(t, proof.Sides[0].Problem, "the source is unchanged")
	assert.Contains(t, proof.Sides[1].Problem, "not the ones that were recorded")
}
