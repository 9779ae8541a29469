package cutover_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/side"
)

// anotherFileIdentity is well-formed, but belongs to no rig's journal.
const anotherFileIdentity = "file:ffffffffffffffffffffffffffffffff"

// openStore opens the store of that kind where LoopX would look for it.
func (r *rig) openStore(kind authority.Kind, access side.Access) side.History {
	r.Helper()
	store, err := r.flow.Stores.Open(r.Context(), r.defaultRef(kind, access))
	require.NoError(r.T, err)
	return store
}

// defaultRef locates a store without asking the code under test.
func (r *rig) defaultRef(kind authority.Kind, access side.Access) side.Ref {
	place := r.flow.Place
	ref := side.Ref{Kind: kind, Goal: place.GoalID(), Access: access}
	switch kind {
	case authority.KindPostgreSQL:
		ref.Server = r.flow.Server
		ref.Tenant = tenant
	case authority.KindSQLite:
		ref.Path = place.Database()
	default:
		ref.Path = place.Journal()
		ref.IdentityFile = place.StoreIdentity()
	}
	return ref
}

// storeRef returns the Flow's own read-only reference to a store.
func (r *rig) storeRef(kind authority.Kind) side.Ref {
	return r.flow.Goal().Ref(kind, side.AccessUntouched)
}

// stagedRef returns a read-only reference to the candidate of the current migration.
func (r *rig) stagedRef() side.Ref {
	r.Helper()
	ref, err := r.flow.Goal().Store(r.readManifest(), side.Target).Ref(side.Staged, side.AccessUntouched)
	require.NoError(r.T, err)
	return ref
}

func (r *rig) retiredJournalPath() string {
	return filepath.Join(r.flow.Folder.Retired(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Journal()))
}

func (r *rig) readIdentity(kind authority.Kind) authority.Identity {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	identity, err := store.Identity(r.Context())
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err)
	return identity
}

func (r *rig) readHead(kind authority.Kind) authority.Head {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	head, err := store.Load(r.Context())
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err)
	return head
}

// listCommits verifies a store, and describes each commit in a form that is the same in every kind of store.
func (r *rig) listCommits(kind authority.Kind) []string {
	r.Helper()
	return r.auditRows(kind, side.AccessUntouched, func(row authority.Row) string {
		return fmt.Sprintf("%s %s %s %s", row.OperationID, row.Events, row.Receipts, row.StateDigest)
	})
}

// auditOperations verifies a store, and returns its operation ids.
func (r *rig) auditOperations(kind authority.Kind, access side.Access) []string {
	r.Helper()
	return r.auditRows(kind, access, func(row authority.Row) string { return row.OperationID })
}

func (r *rig) auditRows(kind authority.Kind, access side.Access, describe func(authority.Row) string) (rows []string) {
	r.Helper()
	store := r.openStore(kind, access)
	_, err := store.Audit(r.Context(), nil, func(row authority.Row) error {
		rows = append(rows, describe(row))
		return nil
	})
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err, "the %s store does not verify", kind)
	return rows
}

// appendCommits makes n small commits, with the operation ids name-0, name-1 and so on.
func (r *rig) appendCommits(kind authority.Kind, name string, n int) {
	r.Helper()
	store := r.openStore(kind, side.AccessWrite)
	defer func() { require.NoError(r.T, store.Close()) }()

	for i := range n {
		head, err := store.Load(r.Context())
		require.NoError(r.T, err)

		id := fmt.Sprintf("%s-%d", name, i)
		withNewField := fmt.Sprintf(`"case_%s":%d,"handoff_mode"`, name, i)
		_, err = store.Commit(r.Context(), authority.CommitRequest{
			Expected:    head.Revision,
			OperationID: id,
			Events:      fmt.Appendf(nil, `[{"schema_version":"case_event_v0","operation_id":"%s"}]`, id),
			Projection:  []byte(strings.Replace(string(head.Projection), `"handoff_mode"`, withNewField, 1)),
			Receipts:    fmt.Appendf(nil, `[{"operation_id":"%s","n":%d}]`, id, i),
		})
		require.NoError(r.T, err, "the %s store refuses a write", kind)
	}
}

// tryCommit attempts one commit directly on a store, without reading the selector.
func (r *rig) tryCommit(kind authority.Kind) error {
	r.Helper()
	store := r.openStore(kind, side.AccessWrite)
	err := r.tryCommitSameHead(store, "try")
	return errors.Join(err, store.Close())
}

// tryCommitSameHead attempts a commit that changes nothing in the head.
func (r *rig) tryCommitSameHead(store side.History, operation string) error {
	head, err := store.Load(r.Context())
	if err != nil {
		return err
	}
	_, err = store.Commit(r.Context(), plainCommitRequest(head, operation))
	return err
}

// plainCommitRequest returns a commit of head's projection on top of its revision, without events or receipts.
func plainCommitRequest(head authority.Head, operation string) authority.CommitRequest {
	return authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Projection:  head.Projection,
		Receipts:    []byte("[]"),
	}
}

// commitIgnoringFence commits to the journal at any path, like a program that ignores fences and the selector.
func (r *rig) commitIgnoringFence(path string) {
	r.Helper()
	ref := r.defaultRef(authority.KindFile, side.AccessWrite)
	ref.Path = path
	journal, err := r.flow.Stores.Open(r.Context(), ref)
	require.NoError(r.T, err)
	head, err := journal.Load(r.Context())
	require.NoError(r.T, err)

	request := plainCommitRequest(head, "rogue-1")
	request.Events = []byte(`[{"kind":"rogue"}]`)
	request.Receipts = []byte(`[{"rogue":true}]`)
	_, err = journal.Commit(r.Context(), request)
	require.NoError(r.T, err)
	require.NoError(r.T, journal.Close())
}

// commitEditedHead commits the journal's head with the first occurrence of a text replaced.
func (r *rig) commitEditedHead(operation, from, to string) {
	r.Helper()
	journal := r.openStore(authority.KindFile, side.AccessWrite)
	defer journal.Close()
	head, err := journal.Load(r.Context())
	require.NoError(r.T, err)

	edited := strings.Replace(string(head.Projection), from, to, 1)
	require.NotEqual(r.T, string(head.Projection), edited, "the head does not contain %s", from)
	head.Projection = []byte(edited)
	_, err = journal.Commit(r.Context(), plainCommitRequest(head, operation))
	require.NoError(r.T, err)
}

// commitForeignBinding binds the journal's head to another store, which causes a hold that cannot be accepted.
func (r *rig) commitForeignBinding() {
	r.Helper()
	r.commitEditedHead("bound-elsewhere", `"todo_read_model":`, `"store_binding":"file:another","todo_read_model":`)
}

// damagedRow is the commit that tests damage. They append it to a tiny rig, with more commits after it.
const damagedRow = 6

// damageFunc is damagetest.Byte or damagetest.Rewrite.
type damageFunc func(testing.TB, side.Stores, side.Ref, authority.Cursor) bool

func (r *rig) damageRow(damage damageFunc, ref side.Ref, cursor int) {
	r.Helper()
	ok := damage(r.T, r.flow.Stores, ref, authority.Cursor(cursor))
	require.True(r.T, ok, "row %d of %s could not be damaged", cursor, ref.Path)
}
