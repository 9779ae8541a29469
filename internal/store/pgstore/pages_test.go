package pgstore

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func runOnV0AndV1(t *testing.T, test func(*testing.T, *testDB)) {
	t.Run("v0", func(t *testing.T) { test(t, newTestDB(t)) })
	t.Run("v1", func(t *testing.T) { test(t, newTestDBInV1(t)) })
}

// storeAtPort is testDB.store through a proxy.
func (b *testDB) storeAtPort(t testing.TB, goal string, port int) *Store {
	t.Helper()
	server := Server{DSN: b.URL(b.operator, port)}
	return openStore(t, Options{Server: server, Tenant: "tenant-a", GoalID: goal, Mode: ReadWrite})
}

func commitState(t testing.TB, s *Store, on authority.Applied, state string) authority.Applied {
	t.Helper()
	request := newCommitRequest(on, fmt.Sprintf("op-%d", on.Cursor+1))
	request.Projection = []byte(state)
	applied, err := s.Commit(t.Context(), request)
	require.NoError(t, err)
	return applied
}

// commitLargeHistory commits nine different states of 1 MiB between two small ones, and returns their digests. Neither
// the first state, nor the head, nor the compressed size shows how large that history is.
func commitLargeHistory(t testing.TB, s *Store) (head authority.Applied, states []authority.Digest) {
	t.Helper()
	for i, mebibytes := range []int{0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 0} {
		state := fmt.Sprintf(`{"note":"%d%s"}`, i, strings.Repeat("x", mebibytes<<20))
		head = commitState(t, s, head, state)
		states = append(states, authority.DigestOf([]byte(state)))
	}
	return head, states
}

// emptyHistory lets Salvage begin with the first commit.
type emptyHistory struct{}

type rowVisitor = func(authority.Row) error

func (emptyHistory) Audit(context.Context, *authority.Bookmark, rowVisitor) (authority.Lineage, error) {
	return authority.Lineage{}, nil
}

var historyReaders = map[string]func(context.Context, *Store, rowVisitor) error{
	"audit": func(ctx context.Context, s *Store, visit rowVisitor) error {
		_, err := s.Audit(ctx, nil, visit)
		return err
	},
	"salvage": func(ctx context.Context, s *Store, visit rowVisitor) error {
		return s.Salvage(ctx, emptyHistory{}, visit)
	},
	"scan": func(ctx context.Context, s *Store, visit rowVisitor) error {
		page, err := s.Scan(ctx, 0, 100)
		for _, commit := range page.Transactions {
			err = errors.Join(err, visit(authority.Row{Transaction: commit}))
		}
		return err
	},
}

func TestHistoryIsReadOnceInBoundedPages(t *testing.T) {
	runOnV0AndV1(t, func(t *testing.T, b *testDB) {
		goal := freshGoal()
		_, want := commitLargeHistory(t, b.store(t, goal))
		for name, read := range historyReaders {
			network := &pgtest.Network{}
			s := b.storeAtPort(t, goal, network.Start(t, b.Cluster))
			var got []authority.Digest

			err := read(t.Context(), s, func(row authority.Row) error {
				got = append(got, authority.DigestOf(row.Projection))
				return nil
			})

			require.NoError(t, err, name)
			assert.Equal(t, want, got, name)
			assert.Less(t, network.LargestAnswer.Load(), int64(5<<20), "%s: the largest page", name)
			assert.InDelta(t, 9<<20, network.Received.Load(), 100_000, "%s: all pages", name)
		}
	})
}

func TestPagesCountEventsAndReceipts(t *testing.T) {
	b, network := newTestDB(t), &pgtest.Network{}
	s := b.storeAtPort(t, freshGoal(), network.Start(t, b.Cluster))
	list := []byte(`[{"note":"` + strings.Repeat("x", 1<<20) + `"}]`)
	var head authority.Applied
	for i := range 3 {
		request := newCommitRequest(head, strconv.Itoa(i))
		request.Events, request.Receipts = list, list
		var err error
		head, err = s.Commit(t.Context(), request)
		require.NoError(t, err)
	}

	requireAudit(t, s)

	assert.Less(t, network.LargestAnswer.Load(), int64(5<<20))
}

func TestPagesShareOneSnapshotThroughPgBouncer(t *testing.T) {
	runOnV0AndV1(t, func(t *testing.T, b *testDB) {
		goal, port := freshGoal(), b.StartPgBouncer(t, "transaction", b.operator)
		reader, writer := b.storeAtPort(t, goal, port), b.storeAtPort(t, goal, port)
		head, _ := commitLargeHistory(t, writer)
		for _, name := range []string{"audit", "salvage"} {
			want := head.Cursor
			var last authority.Cursor

			err := historyReaders[name](t.Context(), reader, func(row authority.Row) error {
				last = row.Cursor
				if last <= 3 {
					head = commitState(t, writer, head, "{}")
				}
				return nil
			})

			require.NoError(t, err, name)
			assert.Equal(t, want, last, "%s: the last commit read", name)
		}
	})
}

func TestAuditFindsAMissingRowBetweenPages(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	commitLargeHistory(t, s)
	b.Exec(t, "CREATE POLICY extra ON loopx_control_plane.authority_events AS RESTRICTIVE USING (TRUE)")
	assert.Len(t, requireAudit(t, s).Findings, 1, "the attempt to read one page must leave no finding behind")
	b.Exec(t, "DROP POLICY extra ON loopx_control_plane.authority_events")
	b.Exec(t, "DELETE FROM loopx_control_plane.authority_commits WHERE cursor = 6")

	_, err := s.Audit(t.Context(), nil, nil)

	refused := requireReason(t, "audit", err, authority.ClassFailed, authority.ReasonDefect)
	assert.Equal(t, authority.Cursor(6), refused.Cursor)
}

func TestAuditCountsTheBytesOfCheckpoints(t *testing.T) {
	s := newTestDBInV1(t).store(t, freshGoal())
	commitState(t, s, authority.Applied{}, `{"note":"`+strings.Repeat("x", 50_000)+`"}`)

	assert.InDelta(t, 50_000, requireAudit(t, s).Bytes, 200)
}

func TestReferenceNotesCompressAsProseDoes(t *testing.T) {
	text, err := url.PathUnescape(fixture.ReferenceState(100))
	require.NoError(t, err)
	db := pgtest.New(t)
	db.Exec(t, "CREATE TABLE notes (note text COMPRESSION pglz)")
	db.Text(t, "INSERT INTO notes VALUES ($1) RETURNING ''", text)

	stored, err := strconv.Atoi(db.Text(t, "SELECT pg_column_size(note)::text FROM notes"))

	require.NoError(t, err)
	assert.InDelta(t, 2.4, float64(len(text))/float64(stored), 0.2)
}
