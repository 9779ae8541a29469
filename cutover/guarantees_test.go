package cutover_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// These tests guard the rows of docs/reference/guarantees.md that name them.

func TestFreezeWaitsForLoopXsLocks(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	freeze := r.previewRequest(freezeToSQLite(), "op-freeze")
	r.flow.LockWait = time.Millisecond
	defer r.holdLoopXLocks()()

	_, err := r.tryDispatch(freeze)

	assertErrorReason(t, err, "lock_timeout")
	assert.False(t, r.isFrozen(), "the Goal was frozen under a writer")
}

// unstoppableWriter is a test writer that ignores the freeze.
type unstoppableWriter struct{}

func (unstoppableWriter) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "model", Answer: "applied"}, nil
}

func TestFreezeIsUndoneIfItsTestWriteSucceeds(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.flow.Probes = func(authority.Kind) fence.Prober { return unstoppableWriter{} }

	r.requireRefusal(freezeToSQLite(), hold.KindUnproved, "fence_does_not_hold")

	r.requireAuthority(authority.KindFile)
}

func TestPromoteNeedsAComparison(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})

	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "wrong_phase")
}

func TestResumeFinishesAKilledPromote(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	r.killAsSoonAs(r.hasBegun(cutover.CommandPromote), cutover.Request{Command: cutover.CommandPromote})

	r.run(cutover.Request{Command: cutover.CommandResume})

	r.requireAuthority(authority.KindSQLite)
}

func TestAbortKeepsTheCopyInTheQuarantine(t *testing.T) {
	t.Parallel()
	r := newTinyRig(t)
	r.runThroughCompare(authority.KindSQLite)
	staged := r.stagedRef().Path

	kept := r.run(cutover.Request{Command: cutover.CommandAbort}).Facts["quarantine"]

	assert.FileExists(t, filepath.Join(r.flow.Place.Root(), kept))
	r.requireNoFile(staged)
	r.requireManifestVerifies()
}

func TestStatusFailsForAJournalThatWasPutBack(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)

	writeFile(t, r.flow.Place.Journal(), []byte(r.readText(r.retiredJournalPath())))

	assertErrorReason(t, r.readHealth().Err(), hold.RetiredWritten)
}

func TestRollbackFencesTheTargetAgainstWritersThatIgnoreTheSelector(t *testing.T) {
	t.Parallel()
	r := newTinyRigAfterCutover(t)
	head := r.readHead(authority.KindSQLite)
	r.killBehindFence(rollbackRequest())
	target := r.openStore(authority.KindSQLite, side.AccessWrite)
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
	r := newTinyRigAfterCutover(t)
	recorded, err := r.flow.Folder.Load()
	require.NoError(t, err)
	recorded.Manifest.Target.LogicalDigest[0]++
	_, err = r.flow.Folder.Save(recorded, recorded.Manifest)
	require.NoError(t, err)

	proof, err := r.flow.Goal().ProveRecord(t.Context())

	require.NoError(t, err)
	assert.Empty(t, proof.Sides[0].Problem, "the source is unchanged")
	assert.Contains(t, proof.Sides[1].Problem, "not the ones that were recorded")
}
