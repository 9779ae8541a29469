package cutover_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// newLongServerRig returns a journal that has grown past reportedCursor, and an empty server.
func newLongServerRig(t *testing.T) *rig {
	r := newTinyRig(t)
	r.addServer()
	r.appendCommits(authority.KindFile, "filler", reportedCursor)
	return r
}

func isReadOfServer(p side.Progress) bool {
	return p.Arm == string(authority.KindPostgreSQL) && p.Act == "verify" && p.Done == reportedCursor
}

// interruptCutoverToServer stops a cutover in its nth walk through the server's commits. The first verifies them, and
// the second compares them.
func (r *rig) interruptCutoverToServer(n int64) {
	r.Helper()
	request := r.previewRequest(requestToServer(r, cutover.CommandCutover), "interrupted")
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var walks atomic.Int64
	flow := *r.flow
	flow.Watch = func(p side.Progress) {
		if isReadOfServer(p) && walks.Add(1) == n {
			cancel()
		}
	}
	_, err := flow.Run(ctx, request)
	require.Error(r.T, err, "the cutover was not interrupted")
}

func TestCutoverVerifiesItsCopyInAServerWhileComparingIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	var separateReads atomic.Int64
	r.flow.Watch = func(p side.Progress) {
		if isReadOfServer(p) && !p.Beside {
			separateReads.Add(1)
		}
	}

	r.cutoverToServer()

	assert.EqualValues(t, 1, separateReads.Load(), "only the check after the promotion needs another read")
	assert.True(t, r.readManifest().Verdicts[0].Passed, "no comparison was recorded")
}

func TestInterruptedComparisonKeepsTheRecordOfAVerifiedCopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)

	r.interruptCutoverToServer(2)

	assert.NotNil(t, r.readManifest().Copied, "the copy is not recorded")
	assert.Empty(t, r.readManifest().Verdicts, "an unfinished comparison has a verdict")
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.cutoverToServer()
}

func TestCompareRefusesACopyThatWasNeverVerified(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	r.interruptCutoverToServer(1)

	r.requireRefusal(cutover.Request{Command: cutover.CommandCompare}, hold.KindRefused, "candidate_missing")

	r.run(requestToServer(r, cutover.CommandImport))
	r.run(cutover.Request{Command: cutover.CommandCompare})
}

func TestCommitsThatACutoverCopiesToAServerDoNotCountForItsGate(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	request := requestToServer(r, cutover.CommandCutover)
	request.Parity.MinimumOperations = 1

	r.requireRefusal(request, hold.KindRefused, "insufficient_evidence")

	assert.NoError(t, r.tryCommit(authority.KindFile), "the journal takes no writes")
	r.cutoverToServer()
}

// In 0.11.0, a comparison of such a copy panicked after it had saved its intent.
func TestResumedCompareOfAnUnfinishedCopyLeadsToImport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	r.interruptCutoverToServer(1)
	digest := authority.DigestOf([]byte("compare"))
	r.editManifest(func(m *manifest.Manifest) {
		m.Begin(manifest.Intent{Command: cutover.CommandCompare, OperationID: "panicked", Principal: r.flow.Principal,
			Fingerprint: digest, PlanDigest: digest, At: r.flow.Now()})
	})

	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "candidate_missing")

	r.run(requestToServer(r, cutover.CommandImport))
	r.run(cutover.Request{Command: cutover.CommandCompare})
}
