package rig

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// AnotherFileIdentity is well-formed, but belongs to no rig's journal.
const AnotherFileIdentity = "file:ffffffffffffffffffffffffffffffff"

// OpenStore opens the store of that kind where LoopX would look for it.
func (r *Rig) OpenStore(kind authority.Kind, access driver.Access) authority.History {
	r.Helper()
	store, err := r.Flow.Stores.Open(r.Context(), r.DefaultRef(kind, access))
	require.NoError(r.T, err)
	return store
}

// DefaultRef locates a store without asking the code under test.
func (r *Rig) DefaultRef(kind authority.Kind, access driver.Access) driver.Ref {
	place := r.Flow.Place
	ref := driver.Ref{Kind: kind, Goal: place.GoalID(), Access: access}
	switch kind {
	case authority.KindPostgreSQL:
		ref.Server = r.Flow.Server
		ref.Tenant = Tenant
	case authority.KindSQLite:
		ref.Path = place.Database()
	default:
		ref.Path = place.Journal()
		ref.IdentityFile = place.StoreIdentity()
	}
	return ref
}

// StoreRef returns the Flow's own read-only reference to a store.
func (r *Rig) StoreRef(kind authority.Kind) driver.Ref {
	return r.Flow.Goal().Ref(kind, driver.AccessReadOnly)
}

// StagedRef returns a read-only reference to the candidate of the current migration.
func (r *Rig) StagedRef() driver.Ref {
	r.Helper()
	ref, err := r.Flow.Goal().Endpoint(r.ReadManifest(), storeops.Target).Ref(storeops.Staged, driver.AccessReadOnly)
	require.NoError(r.T, err)
	return ref
}

// RetiredJournalPath returns where the latest migration has put the journal.
func (r *Rig) RetiredJournalPath() string {
	return filepath.Join(r.Flow.Folder.Retired(r.ReadManifest().MigrationID), filepath.Base(r.Flow.Place.Journal()))
}

// ReadIdentity returns the identity of the Goal's store of this kind.
func (r *Rig) ReadIdentity(kind authority.Kind) authority.Identity {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessReadOnly)
	identity, err := store.Identity(r.Context())
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err)
	return identity
}

// ReadHead returns the head of the Goal's store of this kind.
func (r *Rig) ReadHead(kind authority.Kind) authority.Head {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessReadOnly)
	head, err := store.Load(r.Context())
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err)
	return head
}

// ListCommits verifies a store, and describes each commit in a form that is the same in every kind of store.
func (r *Rig) ListCommits(kind authority.Kind) []string {
	r.Helper()
	return r.auditRows(kind, driver.AccessReadOnly, func(row authority.Row) string {
		return fmt.Sprintf("%s %s %s %s", row.OperationID, row.Events, row.Receipts, row.StateDigest)
	})
}

// AuditOperations verifies a store, and returns its operation ids.
func (r *Rig) AuditOperations(kind authority.Kind, access driver.Access) []string {
	r.Helper()
	return r.auditRows(kind, access, func(row authority.Row) string { return row.OperationID })
}

func (r *Rig) auditRows(kind authority.Kind, access driver.Access, describe func(authority.Row) string) (rows []string) {
	r.Helper()
	store := r.OpenStore(kind, access)
	_, err := store.Audit(r.Context(), nil, func(row authority.Row) error {
		rows = append(rows, describe(row))
		return nil
	})
	require.NoError(r.T, store.Close())
	require.NoError(r.T, err, "the %s store does not verify", kind)
	return rows
}

// AppendCommits makes n small commits, with the operation ids name-0, name-1 and so on.
func (r *Rig) AppendCommits(kind authority.Kind, name string, n int) {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessWrite)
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

// TryCommit attempts one commit directly on a store, without reading the selector.
func (r *Rig) TryCommit(kind authority.Kind) error {
	r.Helper()
	store := r.OpenStore(kind, driver.AccessWrite)
	err := r.TryCommitSameHead(store, "try")
	return errors.Join(err, store.Close())
}

// TryCommitSameHead attempts a commit that changes nothing in the head.
func (r *Rig) TryCommitSameHead(store authority.History, operation string) error {
	head, err := store.Load(r.Context())
	if err != nil {
		return err
	}
	_, err = store.Commit(r.Context(), PlainCommitRequest(head, operation))
	return err
}

// PlainCommitRequest returns a commit of head's projection on top of its revision, without events or receipts.
func PlainCommitRequest(head authority.Head, operation string) authority.CommitRequest {
	return authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Projection:  head.Projection,
		Receipts:    []byte("[]"),
	}
}

// CommitIgnoringFence commits to the journal at any path, like a program that ignores fences and the selector.
func (r *Rig) CommitIgnoringFence(path string) {
	r.Helper()
	ref := r.DefaultRef(authority.KindFile, driver.AccessWrite)
	ref.Path = path
	journal, err := r.Flow.Stores.Open(r.Context(), ref)
	require.NoError(r.T, err)
	head, err := journal.Load(r.Context())
	require.NoError(r.T, err)

	request := PlainCommitRequest(head, "rogue-1")
	request.Events = []byte(`[{"kind":"rogue"}]`)
	request.Receipts = []byte(`[{"rogue":true}]`)
	_, err = journal.Commit(r.Context(), request)
	require.NoError(r.T, err)
	require.NoError(r.T, journal.Close())
}

// CommitEditedHead commits the journal's head with the first occurrence of a text replaced.
func (r *Rig) CommitEditedHead(operation, from, to string) {
	r.Helper()
	journal := r.OpenStore(authority.KindFile, driver.AccessWrite)
	defer journal.Close()
	head, err := journal.Load(r.Context())
	require.NoError(r.T, err)

	edited := strings.Replace(string(head.Projection), from, to, 1)
	require.NotEqual(r.T, string(head.Projection), edited, "the head does not contain %s", from)
	head.Projection = []byte(edited)
	_, err = journal.Commit(r.Context(), PlainCommitRequest(head, operation))
	require.NoError(r.T, err)
}

// CommitForeignBinding binds the journal's head to another store, which causes a hold that cannot be accepted.
func (r *Rig) CommitForeignBinding() {
	r.Helper()
	r.CommitEditedHead("bound-elsewhere", `"todo_read_model":`, `"store_binding":"file:another","todo_read_model":`)
}

// DamagedRow is the commit that tests damage. They append it to a tiny rig, with more commits after it.
const DamagedRow = 6

// DamageFunc is damagetest.Byte or damagetest.Rewrite.
type DamageFunc func(testing.TB, driver.Drivers, driver.Ref, authority.Cursor) bool

// DamageRow damages one commit of a store.
func (r *Rig) DamageRow(damage DamageFunc, ref driver.Ref, cursor int) {
	r.Helper()
	ok := damage(r.T, r.Flow.Stores, ref, authority.Cursor(cursor))
	require.True(r.T, ok, "row %d of %s could not be damaged", cursor, ref.Path)
}

// WrappingStores wraps each store that it opens.
type WrappingStores struct {
	driver.Drivers
	Wrap func(authority.History) authority.History
}

// Open passes the opened store through Wrap.
func (s WrappingStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	store, err := s.Drivers.Open(ctx, ref)
	if err != nil {
		return nil, err
	}
	return s.Wrap(store), nil
}

// CommitJournalProjection commits a head without events or receipts.
func (r *Rig) CommitJournalProjection(operation string, projection []byte) {
	r.Helper()
	revision := r.ReadHead(authority.KindFile).Revision
	journal := r.OpenStore(authority.KindFile, driver.AccessWrite)
	_, err := journal.Commit(r.Context(), authority.CommitRequest{
		Expected:    revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Projection:  projection,
		Receipts:    []byte("[]"),
	})
	require.NoError(r.T, err)
	require.NoError(r.T, journal.Close())
}
