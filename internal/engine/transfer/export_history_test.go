package transfer_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// requireRefusalWhileWriting checks that a backup without an audit in its preview is refused as an ordinary preview
// is, and leaves no file.
func (m *machine) requireRefusalWhileWriting(t *testing.T) *failure.Refusal {
	t.Helper()
	folder, goal := t.TempDir(), m.goal()
	immediately := transfer.WithImmediateExecution(t.Context())
	_, previewErr := goal.Preview(t.Context(), exportTo(folder))
	require.Error(t, previewErr, "an ordinary preview audits")
	_, err := goal.Preview(immediately, migrate.Request{Command: migrate.Export, Backup: folder, HandOver: true})
	expectRefusal(t, err, failure.AsRefusal(previewErr).Reason)
	plan, err := goal.Preview(immediately, exportTo(folder))
	require.NoError(t, err)

	_, err = goal.Execute(t.Context(), plan)

	expectRefusal(t, err, failure.AsRefusal(previewErr).Reason)
	assert.Equal(t, failure.AsRefusal(previewErr).Sentence, failure.AsRefusal(err).Sentence)
	left, unread := os.ReadDir(folder)
	require.NoError(t, unread)
	assert.Empty(t, left)
	return failure.AsRefusal(err)
}

func TestBackupFindsAllItsHoldsWhileWriting(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
	journal, err := stores.Opener{}.Open(t.Context(), (&storeops.Goal{Place: m.place}).Ref(migrate.File, driver.AccessWrite))
	require.NoError(t, err)
	for _, operation := range []string{"first-\xed\xa0\x80", "second-\xed\xa0\x80", "healthy"} {
		head, err := journal.Load(t.Context())
		require.NoError(t, err)
		_, err = journal.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: operation,
			Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
		require.NoError(t, err)
	}
	require.NoError(t, journal.Close())

	refusal := m.requireRefusalWhileWriting(t)

	assert.Equal(t, "operation_id_not_unicode", refusal.Reason)
	assert.Len(t, refusal.Holds, 2)
}

func TestBackupFindsAnEditedRowWhileWriting(t *testing.T) {
	db := pgtest.New(t)
	m, _ := changeServerStore(t, db)
	db.Exec(t, "UPDATE loopx_control_plane.authority_commits SET operation_id = 'edited' WHERE cursor = 2")

	assert.Contains(t, m.requireRefusalWhileWriting(t).Sentence, "edited at commit 2")
}

func TestBackupHasTheSamePlanWithoutAnAudit(t *testing.T) {
	t.Parallel()
	goal, request := newMachineWithShop(t).goal(), exportTo(t.TempDir())
	request.OperationID = "nightly"
	audited, err := goal.Preview(t.Context(), request)
	require.NoError(t, err)

	plan, err := goal.Preview(transfer.WithImmediateExecution(t.Context()), request)

	require.NoError(t, err)
	digest, err := audited.Digest()
	require.NoError(t, err)
	assert.NoError(t, cutover.CheckSamePlan(plan.Plan, migrate.Request{PlanDigest: digest}))
}
