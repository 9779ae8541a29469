package cutover_test

import (
	"io/fs"
	"os"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// requireAuthority checks that the store of that kind is the authority, and that nothing blocks it.
func (r *rig) requireAuthority(kind authority.Kind) {
	r.Helper()
	status := r.peekAtStatus()

	require.False(r.T, status.Verdict.Blocked, "the Goal is blocked: %s", status.Verdict.Reason)
	require.Equal(r.T, kind, status.Verdict.Kind, "the wrong store is the authority")
	require.Empty(r.T, status.Tripped, "a retired store was written to")
}

// requireJournalSelected checks that an explicit selector names the journal, and that its format is v1.
func (r *rig) requireJournalSelected() {
	r.Helper()
	r.requireAuthority(authority.KindFile)

	identity := r.readText(r.flow.Place.StoreIdentity())
	selected := fence.ReadSelector(r.flow.Place).Selection
	require.NotNil(r.T, selected, "no store is selected")
	require.Equal(r.T, authority.KindFile, selected.Provider, "the wrong kind of store is selected")
	require.Equal(r.T, identity, string(selected.StoreIdentity), "another journal is selected")

	journal := r.openStore(authority.KindFile, side.AccessUntouched)
	defer journal.Close()
	lineage, err := journal.Audit(r.Context(), nil, nil)
	require.NoError(r.T, err, "the journal does not verify")
	require.Equal(r.T, authority.FormatFileV1, lineage.Format, "wrong journal format")
}

func (r *rig) requireSelectorState(want fence.SelectorState) {
	r.Helper()
	require.Equal(r.T, want, fence.ReadSelector(r.flow.Place).State, "wrong selector state")
}

// requireRefusal runs a command, and checks that it is refused with that kind and reason.
func (r *rig) requireRefusal(request cutover.Request, kind hold.Kind, reason string) *hold.Refusal {
	r.Helper()
	_, err := r.tryRun(request)

	require.Error(r.T, err, "%s was not refused with %s", request.Command, reason)
	refusal := hold.AsRefusal(err)
	require.Equal(r.T, reason, refusal.Reason, "%s was refused for the wrong reason: %v", request.Command, err)
	require.Equal(r.T, kind, refusal.Kind, "%s has the wrong exit status: %v", request.Command, err)
	return refusal
}

// requireRefusalWithoutChange also checks that the refused command leaves the runtime root as it was.
func (r *rig) requireRefusalWithoutChange(request cutover.Request, kind hold.Kind, reason string) *hold.Refusal {
	r.Helper()
	before := r.hashRoot()
	refusal := r.requireRefusal(request, kind, reason)
	require.Empty(r.T, before.Diff(r.hashRoot()), "the refused %s changed files", request.Command)
	return refusal
}

// requireOutcome sends a request as it is, and checks the status of a success or the reason of a refusal.
func (r *rig) requireOutcome(request cutover.Request, kind hold.Kind, want string) {
	r.Helper()
	result, err := r.flow.Run(r.Context(), request)

	got := result.Status
	gotKind := hold.KindDone
	if err != nil {
		refusal := hold.AsRefusal(err)
		got = refusal.Reason
		gotKind = refusal.Kind
	}
	require.Equal(r.T, want, got, "%s has the wrong outcome (error: %v)", request.Command, err)
	require.Equal(r.T, kind, gotKind, "%s has the wrong exit status (error: %v)", request.Command, err)
}

// fixtureAnswers caches a fixture.GoalAnswers for each fixture name.
var fixtureAnswers sync.Map

// readFixtureAnswers returns what LoopX itself reported about a fixture. Callers must not change it.
func (r *rig) readFixtureAnswers(name string) fixture.GoalAnswers {
	r.Helper()
	if cached, ok := fixtureAnswers.Load(name); ok {
		return cached.(fixture.GoalAnswers)
	}
	answers := fixture.ExpectedGoal(r.T, name)
	require.Len(r.T, answers.Receipts, fullFixtureRows, "the fixture is incomplete")
	fixtureAnswers.Store(name, answers)
	return answers
}

// requireFixtureReceipts checks that a store returns the same receipt as LoopX for each of a fixture's operations.
func (r *rig) requireFixtureReceipts(kind authority.Kind, fixtureName string) {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	defer store.Close()
	view, err := store.View(r.Context())
	require.NoError(r.T, err)
	defer view.Close()

	for _, want := range r.readFixtureAnswers(fixtureName).Receipts[:r.rows] {
		id := want.OperationID
		got, err := view.Receipt(r.Context(), id)
		require.NoError(r.T, err, "no receipt for %s", id)
		require.Equal(r.T, want.Cursor, got.Cursor.String(), "wrong cursor for %s", id)
		require.Equal(r.T, want.ReceiptsSHA256, authority.DigestOf(got.Receipts).String(), "wrong receipt for %s", id)
	}
}

// requireFixtureRevisions checks that the journal's first commits have the revisions that LoopX gave them.
func (r *rig) requireFixtureRevisions(name string) {
	r.Helper()
	journal := r.openStore(authority.KindFile, side.AccessUntouched)
	defer journal.Close()
	page, err := journal.Scan(r.Context(), 0, r.rows)
	require.NoError(r.T, err)

	want := r.readFixtureAnswers(name).Receipts
	for i, commit := range page.Transactions {
		require.Equal(r.T, want[i].ProviderRevision, string(commit.Revision), "wrong revision of commit %d", i+1)
	}
}

// requireReceipt checks that a store is the authority and has a receipt for the operation.
func (r *rig) requireReceipt(kind authority.Kind, operation string) {
	r.Helper()
	r.requireAuthority(kind)

	store := r.openStore(kind, side.AccessUntouched)
	_, err := store.Receipt(r.Context(), operation)
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err, "no receipt for %s", operation)
}

// requireOperationsAfterFixture checks that exactly these operations, in order, follow the fixture's commits.
func (r *rig) requireOperationsAfterFixture(kind authority.Kind, applied []string) {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	defer store.Close()
	view, err := store.View(r.Context())
	require.NoError(r.T, err)
	defer view.Close()
	operations, err := view.Operations(r.Context())
	require.NoError(r.T, err)

	require.GreaterOrEqual(r.T, len(operations), r.rows, "commits of the fixture are missing")
	lastOfFixture := r.readFixtureAnswers("goal-file-v1").Receipts[r.rows-1].OperationID
	want := append([]string{lastOfFixture}, applied...)
	require.Equal(r.T, want, operations[r.rows-1:], "the stored operations are not the acknowledged ones")
}

// requireWritableWith checks that a store is the authority, holds exactly these commits and accepts another.
func (r *rig) requireWritableWith(kind authority.Kind, commits []string) {
	r.Helper()
	r.requireAuthority(kind)
	require.Equal(r.T, commits, r.listCommits(kind), "the %s store has the wrong commits", kind)
	require.NoError(r.T, r.tryCommit(kind), "the %s store refuses a write", kind)
}

// assertOnlyWritableStoreHas checks that the authority has these operations and accepts a write. If the
// authority is a local store, the server must refuse one.
func (r *rig) assertOnlyWritableStoreHas(committed []string) {
	r.Helper()
	observed, err := r.flow.Goal().Observe(r.Context())
	require.NoError(r.T, err)
	kind := observed.Authority().Kind

	stored := r.auditOperations(kind, side.AccessUntouched)
	assert.Subset(r.T, stored, committed, "the %s store lacks acknowledged commits", kind)
	r.appendCommits(kind, "after", 1)

	if kind != authority.KindPostgreSQL {
		server := r.openStore(authority.KindPostgreSQL, side.AccessWrite)
		defer server.Close()
		assert.Error(r.T, r.tryCommitSameHead(server, "second"), "the %s store and the server both accept writes", kind)
	}
}

// requireManifestVerifies checks every store against what the manifest records of it.
func (r *rig) requireManifestVerifies() {
	r.Helper()
	proof, err := r.flow.Goal().ProveRecord(r.Context())
	require.NoError(r.T, err)

	for _, store := range proof.Sides {
		require.Empty(r.T, store.Problem, "the %s (%s, %s) does not verify", store.Side, store.Kind, store.Where)
	}
}

func (r *rig) requireFileText(path, text string) {
	r.Helper()
	got := r.readText(path)
	// A journal is one long line, so a diff would be unreadable.
	require.True(r.T, got == text, "%s has the wrong content: %d bytes, want %d", path, len(got), len(text))
}

func (r *rig) requireNoFile(path string) {
	r.Helper()
	_, err := os.Lstat(path)
	require.ErrorIs(r.T, err, fs.ErrNotExist, "%s exists", path)
}
