package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/side"
)

const anotherFileIdentity = "file:ffffffffffffffffffffffffffffffff"

// openStore opens the store of a kind at LoopX's place.
func (r *rig) openStore(kind authority.Kind, access side.Access) side.History {
	r.Helper()
	ref := side.Ref{Kind: kind, Goal: r.flow.Place.GoalID(), Path: r.flow.Place.Journal(), IdentityFile: r.flow.Place.StoreIdentity(), Access: access}
	switch kind {
	case authority.KindSQLite:
		ref.Path = r.flow.Place.Database()
	case authority.KindPostgreSQL:
		ref = side.Ref{Kind: kind, Goal: r.flow.Place.GoalID(), Server: r.flow.Server, Tenant: tenant, Access: access}
	}
	s, err := r.flow.Stores.Open(context.Background(), ref)
	if err != nil {
		r.Fatal(err)
	}
	return s
}

func (r *rig) storeRef(kind authority.Kind) side.Ref {
	return r.flow.Goal().Ref(kind, side.AccessUntouched)
}

func (r *rig) stagedRef() side.Ref {
	ref, err := r.flow.Goal().Store(r.readManifest(), side.Target).Ref(side.Staged, side.AccessUntouched)
	require.NoError(r.T, err)
	return ref
}

func (r *rig) retiredJournalPath() string {
	return filepath.Join(r.flow.Folder.Retired(r.readManifest().MigrationID), filepath.Base(r.flow.Place.Journal()))
}

// readIdentity is the identity of the store of a kind at LoopX's place.
func (r *rig) readIdentity(kind authority.Kind) authority.Identity {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	identity, err := s.Identity(context.Background())
	if err := errors.Join(err, s.Close()); err != nil {
		r.Fatal(err)
	}
	return identity
}

func (r *rig) readHead(kind authority.Kind) authority.Head {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	head, err := s.Load(context.Background())
	if err := errors.Join(err, s.Close()); err != nil {
		r.Fatal(err)
	}
	return head
}

// listCommits describes each commit of a store, which must verify.
func (r *rig) listCommits(kind authority.Kind) (commits []string) {
	r.Helper()
	store := r.openStore(kind, side.AccessUntouched)
	defer store.Close()
	_, err := store.Audit(r.Context(), nil, func(row authority.Row) error {
		commits = append(commits, fmt.Sprintf("%s %s %s %s", row.OperationID, row.Events, row.Receipts, row.StateDigest))
		return nil
	})
	require.NoError(r.T, err)
	return commits
}

// appendCommits puts n transactions onto the store, each a small change of the head.
func (r *rig) appendCommits(kind authority.Kind, name string, n int) {
	r.Helper()
	s := r.openStore(kind, side.AccessWrite)
	defer func() {
		if err := s.Close(); err != nil {
			r.Fatal(err)
		}
	}()
	for i := range n {
		head, err := s.Load(context.Background())
		if err != nil {
			r.Fatal(err)
		}
		id := fmt.Sprintf("%s-%d", name, i)
		note := strings.Replace(string(head.Projection), `"handoff_mode"`, fmt.Sprintf(`"case_%s":%d,"handoff_mode"`, name, i), 1)
		_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: head.Revision, OperationID: id,
			Events:     []byte(`[{"schema_version":"case_event_v0","operation_id":"` + id + `"}]`),
			Projection: []byte(note), Receipts: []byte(`[{"operation_id":"` + id + `","n":` + fmt.Sprint(i) + `}]`)})
		if err != nil {
			r.Fatal(err)
		}
	}
}

// tryCommit tries one commit as a writer would.
func (r *rig) tryCommit(kind authority.Kind) error {
	s := r.openStore(kind, side.AccessWrite)
	head, err := s.Load(context.Background())
	if err != nil {
		return err
	}
	_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: head.Revision, OperationID: "try",
		Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	return errors.Join(err, s.Close())
}

// commitIgnoringFence commits one transaction to a journal at any path, like a program that ignores fences and
// the selector.
func (r *rig) commitIgnoringFence(path string) {
	r.Helper()
	ref := side.Ref{Kind: authority.KindFile, Goal: r.flow.Place.GoalID(), Path: path, IdentityFile: r.flow.Place.StoreIdentity(), Access: side.AccessWrite}
	s, err := r.flow.Stores.Open(context.Background(), ref)
	if err != nil {
		r.Fatal(err)
	}
	head, err := s.Load(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: head.Revision, OperationID: "rogue-1",
		Events: []byte(`[{"kind":"rogue"}]`), Projection: head.Projection, Receipts: []byte(`[{"rogue":true}]`)})
	if err = errors.Join(err, s.Close()); err != nil {
		r.Fatal(err)
	}
}

// commitEditedHead commits the journal's head with one text in place of another.
func (r *rig) commitEditedHead(operation, from, to string) {
	r.Helper()
	s := r.openStore(authority.KindFile, side.AccessWrite)
	head, err := s.Load(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	changed := strings.Replace(string(head.Projection), from, to, 1)
	if changed == string(head.Projection) {
		r.Fatalf("the head has no %s", from)
	}
	_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: head.Revision, OperationID: operation,
		Events: []byte("[]"), Projection: []byte(changed), Receipts: []byte("[]")})
	if err != nil {
		r.Fatal(err)
	}
}

// commitForeignBinding commits a head to the journal that names another store, which causes a hold that cannot be
// accepted.
func (r *rig) commitForeignBinding() {
	r.commitEditedHead("bound-elsewhere", `"todo_read_model":`, `"store_binding":"file:another","todo_read_model":`)
}

// damagedRow is one of those that eachDamage commits, and not the last.
const damagedRow = 6

// damageFunc is damagetest.Byte or damagetest.Rewrite.
type damageFunc func(testing.TB, side.Stores, side.Ref, authority.Cursor) bool

func (r *rig) damageRow(how damageFunc, ref side.Ref, cursor int) {
	r.Helper()
	if !how(r.T, r.flow.Stores, ref, authority.Cursor(cursor)) {
		r.Fatalf("row %d of %s could not be damaged", cursor, ref.Path)
	}
}
