package rig

import (
	"io/fs"
	"os"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// RequireAuthority checks that the store of that kind is the authority, and that nothing blocks it.
func (r *Rig) RequireAuthority(kind authority.Kind) {
	r.Helper()
	status := r.PeekAtStatus()

	require.False(r.T, status.Verdict.Blocked, "the Goal is blocked: %s", status.Verdict.Reason)
	require.Equal(r.T, kind, status.Verdict.Kind, "the wrong store is the authority")
	require.Empty(r.T, status.Tripped, "a retired store was written to")
}

// RequireJournalSelected checks that an explicit selector names the journal, and that its format is v1.
func (r *Rig) RequireJournalSelected() {
	r.Helper()
	r.RequireAuthority(authority.KindFile)

	identity := r.ReadText(r.Flow.Place.StoreIdentity())
	selected := fence.ReadSelector(r.Flow.Place).Selection
	require.NotNil(r.T, selected, "no store is selected")
	require.Equal(r.T, authority.KindFile, selected.Provider, "the wrong kind of store is selected")
	require.Equal(r.T, identity, string(selected.StoreIdentity), "another journal is selected")

	journal := r.OpenStore(authority.KindFile, driver.AccessReadOnly)
	defer journal.Close()
	lineage, err := journal.Audit(r.Context(), nil, nil)
	require.NoError(r.T, err, "the journal does not verify")
	require.Equal(r.T, authority.FormatFileV1, lineage.Format, "wrong journal format")
}

// RequireSelectorState checks the selector on disk.
func (r *Rig) RequireSelectorState(want fence.SelectorState) {
	r.Helper()
	require.Equal(r.T, want, fence.ReadSelector(r.Flow.Place).State, "wrong selector state")
}

// RequireRefusal runs a command, and checks that it is refused with that kind and reason.
func (r *Rig) RequireRefusal(request request.Request, kind failure.Kind, reason string) *failure.Refusal {
	r.Helper()
	_, err := r.TryRun(request)

	require.Error(r.T, err, "%s was not refused with %s", request.Command, reason)
	refusal := failure.AsRefusal(err)
	require.Equal(r.T, reason, refusal.Reason, "%s was refused for the wrong reason: %v", request.Command, err)
	require.Equal(r.T, kind, refusal.Kind, "%s has the wrong exit status: %v", request.Command, err)
	return refusal
}

// RequireRefusalWithoutChange also checks that the refused command leaves the runtime root as it was.
func (r *Rig) RequireRefusalWithoutChange(request request.Request, kind failure.Kind, reason string) *failure.Refusal {
	r.Helper()
	before := r.HashRoot()
	refusal := r.RequireRefusal(request, kind, reason)
	require.Empty(r.T, before.Diff(r.HashRoot()), "the refused %s changed files", request.Command)
	return refusal
}

// RequireOutcome sends a request as it is, and checks the status of a success or the reason of a refusal.
func (r *Rig) RequireOutcome(request request.Request, kind failure.Kind, want string) {
	r.Helper()
	result, err := r.Flow.Run(r.Context(), request)

	got := result.Status
	gotKind := failure.KindDone
	if err != nil {
		refusal := failure.AsRefusal(err)
		got = refusal.Reason
		gotKind = refusal.Kind
	}
	require.Equal(r.T, want, got, "%s has the wrong outcome (error: %v)", request.Command, err)
	require.Equal(r.T, kind, gotKind, "%s has the wrong exit status (error: %v)", request.Command, err)
}

// fixtureAnswers caches a fixture.GoalAnswers for each fixture name.
var fixtureAnswers sync.Map

// readFixtureAnswers returns what LoopX itself reported about a fixture. Callers must not change it.
func (r *Rig) readFixtureAnswers(name string) fixture.GoalAnswers {
	r.Helper()
	if cached, ok := fixtureAnswers.Load(name); ok {
		return cached.(fixture.GoalAnswers)
	}
	answers := fixture.ExpectedGoal(r.T, name)
	require.Len(r.T, answers.Receipts, fullFixtureRows, "the fixture is incomplete")
	fixtureAnswers.Store(name, answers)
	return answers
}

// RequireFixtureReceipts checks that a store returns the same receipt as LoopX for each of a fixture's operations.
func (r *Rig) RequireFixtureReceipts(kind authority.Kind, fixtureName string) {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessReadOnly)
	defer store.Close()
	view, err := store.View(r.Context())
	require.NoError(r.T, err)
	defer view.Close()

	for _, want := range r.readFixtureAnswers(fixtureName).Receipts[:r.Rows] {
		id := want.OperationID
		got, err := view.Receipt(r.Context(), id)
		require.NoError(r.T, err, "no receipt for %s", id)
		require.Equal(r.T, want.Cursor, got.Cursor.String(), "wrong cursor for %s", id)
		require.Equal(r.T, want.ReceiptsSHA256, authority.DigestOf(got.Receipts).String(), "wrong receipt for %s", id)
	}
}

// RequireFixtureRevisions checks that the journal's first commits have the revisions that LoopX gave them.
func (r *Rig) RequireFixtureRevisions(name string) {
	r.Helper()
	journal := r.OpenStore(authority.KindFile, driver.AccessReadOnly)
	defer journal.Close()
	page, err := journal.Scan(r.Context(), 0, r.Rows)
	require.NoError(r.T, err)

	want := r.readFixtureAnswers(name).Receipts
	for i, commit := range page.Transactions {
		require.Equal(r.T, want[i].ProviderRevision, string(commit.Revision), "wrong revision of commit %d", i+1)
	}
}

// RequireReceipt checks that a store is the authority and has a receipt for the operation.
func (r *Rig) RequireReceipt(kind authority.Kind, operation string) {
	r.Helper()
	r.RequireAuthority(kind)

	store := r.OpenStore(kind, driver.AccessReadOnly)
	_, err := store.Receipt(r.Context(), operation)
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err, "no receipt for %s", operation)
}

// RequireOperationsAfterFixture checks that exactly these operations, in order, follow the fixture's commits.
func (r *Rig) RequireOperationsAfterFixture(kind authority.Kind, applied []string) {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessReadOnly)
	defer store.Close()
	view, err := store.View(r.Context())
	require.NoError(r.T, err)
	defer view.Close()
	operations, err := view.Operations(r.Context())
	require.NoError(r.T, err)

	require.GreaterOrEqual(r.T, len(operations), r.Rows, "commits of the fixture are missing")
	lastOfFixture := r.readFixtureAnswers("goal-file-v1").Receipts[r.Rows-1].OperationID
	want := append([]string{lastOfFixture}, applied...)
	require.Equal(r.T, want, operations[r.Rows-1:], "the stored operations are not the acknowledged ones")
}

// RequireWritableWith checks that a store is the authority, holds exactly these commits and accepts another.
func (r *Rig) RequireWritableWith(kind authority.Kind, commits []string) {
	r.Helper()
	r.RequireAuthority(kind)
	require.Equal(r.T, commits, r.ListCommits(kind), "the %s store has the wrong commits", kind)
	require.NoError(r.T, r.TryCommit(kind), "the %s store refuses a write", kind)
}

// AssertOnlyWritableStoreHas checks that the authority has these operations and accepts a write. If the
// authority is a local store, the server must refuse one.
func (r *Rig) AssertOnlyWritableStoreHas(committed []string) {
	r.Helper()
	observed, err := r.Flow.Goal().Observe(r.Context())
	require.NoError(r.T, err)
	kind := observed.Authority().Kind

	stored := r.AuditOperations(kind, driver.AccessReadOnly)
	assert.Subset(r.T, stored, committed, "the %s store lacks acknowledged commits", kind)
	r.AppendCommits(kind, "after", 1)

	if kind != authority.KindPostgreSQL {
		server := r.OpenStore(authority.KindPostgreSQL, driver.AccessWrite)
		defer server.Close()
		assert.Error(r.T, r.TryCommitSameHead(server, "second"), "the %s store and the server both accept writes", kind)
	}
}

// RequireManifestVerifies checks every store against what the manifest records of it.
func (r *Rig) RequireManifestVerifies() {
	r.Helper()
	proof, err := r.Flow.Goal().VerifyManifest(r.Context())
	require.NoError(r.T, err)

	for _, store := range proof.Sides {
		require.Empty(r.T, store.Problem, "the %s (%s, %s) does not verify", store.Side, store.Kind, store.Where)
	}
}

// RequireFileText checks a file's whole content.
func (r *Rig) RequireFileText(path, text string) {
	r.Helper()
	got := r.ReadText(path)
	// A journal is one long line, so a diff would be unreadable.
	require.True(r.T, got == text, "%s has the wrong content: %d bytes, want %d", path, len(got), len(text))
}

// RequireNoFile checks that nothing is at path, not even a link.
func (r *Rig) RequireNoFile(path string) {
	r.Helper()
	_, err := os.Lstat(path)
	require.ErrorIs(r.T, err, fs.ErrNotExist, "%s exists", path)
}
