package cutover_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// newLongServerRig returns a journal that has grown past reportedCursor, and an empty server.
func newLongServerRig(t *testing.T) *rig.Rig {
	r := rig.NewTiny(t)
	r.AddServer()
	r.AppendCommits(authority.KindFile, "filler", reportedCursor)
	return r
}

func isReadOfServer(p progress.Report) bool {
	return p.Arm == string(authority.KindPostgreSQL) && p.Act == "verify" && p.Done == reportedCursor
}

// interruptCutoverToServer stops a cutover in its nth walk through the server's commits. The first verifies them, and
// the second compares them.
func interruptCutoverToServer(r *rig.Rig, n int64) {
	r.Helper()
	request := r.PreviewRequest(rig.RequestToServer(r, request.CommandCutover), "interrupted")
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var walks atomic.Int64
	flow := *r.Flow
	flow.Watch = func(p progress.Report) {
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
	r.Flow.Watch = func(p progress.Report) {
		if isReadOfServer(p) && !p.Beside {
			separateReads.Add(1)
		}
	}

	r.CutoverToServer()

	assert.EqualValues(t, 1, separateReads.Load(), "only the check after the promotion needs another read")
	assert.True(t, r.ReadManifest().Verdicts[0].Passed, "no comparison was recorded")
}

func TestInterruptedComparisonKeepsTheRecordOfAVerifiedCopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)

	interruptCutoverToServer(r, 2)

	assert.NotNil(t, r.ReadManifest().Copied, "the copy is not recorded")
	assert.Empty(t, r.ReadManifest().Verdicts, "an unfinished comparison has a verdict")
	r.Run(request.Request{Command: request.CommandCompare})
	r.CutoverToServer()
}

func TestCompareRefusesACopyThatWasNeverVerified(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	interruptCutoverToServer(r, 1)

	r.RequireRefusal(request.Request{Command: request.CommandCompare}, failure.KindRefused, "candidate_missing")

	r.Run(rig.RequestToServer(r, request.CommandImport))
	r.Run(request.Request{Command: request.CommandCompare})
}

func TestCommitsThatACutoverCopiesToAServerDoNotCountForItsGate(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	request := rig.RequestToServer(r, request.CommandCutover)
	request.Parity.MinimumOperations = 1

	r.RequireRefusal(request, failure.KindRefused, "insufficient_evidence")

	assert.NoError(t, r.TryCommit(authority.KindFile), "the journal takes no writes")
	r.CutoverToServer()
}

// In 0.11.0, a comparison of such a copy panicked after it had saved its intent.
func TestResumedCompareOfAnUnfinishedCopyLeadsToImport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLongServerRig(t)
	interruptCutoverToServer(r, 1)
	digest := authority.DigestOf([]byte("compare"))
	editManifest(r, func(m *manifest.Manifest) {
		m.Begin(manifest.Intent{Command: request.CommandCompare, OperationID: "panicked", Principal: r.Flow.Principal,
			Fingerprint: digest, PlanDigest: digest, At: r.Flow.Now()})
	})

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindRefused, "candidate_missing")

	r.Run(rig.RequestToServer(r, request.CommandImport))
	r.Run(request.Request{Command: request.CommandCompare})
}
