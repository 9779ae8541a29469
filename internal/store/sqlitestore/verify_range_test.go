package sqlitestore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// largeStates returns a database that passes a checkpoint, and whose states are hashed concurrently.
func largeStates(t *testing.T) (path string, rows []authority.Row) {
	t.Helper()
	rows = slices.Collect(generatedRows(t, checkpointInterval+16, 10, 624))
	for _, row := range rows {
		require.GreaterOrEqual(t, len(row.Projection), minConcurrentBytes)
	}
	c := newCandidate(t, candidateOptions(t, fixture.HistoryGoal, identitySmall))
	requireLoaded(t, c, slices.Values(rows))
	require.NoError(t, c.Seal(t.Context()))
	return c.options.Path, rows
}

// openDamagedCopy opens a copy of a database after running the statements on it.
func openDamagedCopy(t *testing.T, path string, statements ...string) *Store {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	damaged := filepath.Join(t.TempDir(), filepath.Base(path))
	require.NoError(t, os.WriteFile(damaged, content, 0o600))
	execute(t, damaged, statements...)
	return openStore(t, Options{Path: damaged, GoalID: fixture.HistoryGoal, Mode: ReadWrite})
}

func updateCommit(assignment string, cursor authority.Cursor) string {
	return fmt.Sprintf("UPDATE commits SET %s WHERE cursor = %d", assignment, cursor)
}

func requireViolationAt(t *testing.T, err error, field string, cursor authority.Cursor) {
	t.Helper()
	refusal := requireRefusal(t, "read", err, authority.ClassFailed, authority.ReasonProtocolViolation, field)
	require.Equal(t, cursor, refusal.Cursor)
}

var otherDigest = "'" + strings.Repeat("0", 64) + "'"

// rowDamage has one change for each check of a row, and the field that the refusal names.
var rowDamage = []struct{ name, assignment, field string }{
	{"state digest", "state_digest = " + otherDigest, "commits.state_digest"},
	{"commit digest", "commit_digest = " + otherDigest, "commits.commit_digest"},
	{"parent", "parent_state_digest = " + otherDigest, "commits.parent_state_digest"},
	{"events", `events = '[{"forged":true}]'`, "commits.commit_digest"},
	{"receipts", `receipts = '[{"forged":true}]'`, "commits.commit_digest"},
	{"receipts as a blob", "receipts = CAST(receipts AS BLOB)", "commits.receipts"},
	{"delta without effect", "delta = json_set(delta, '$.operations', json('[]'))", "commits.state_digest"},
	{"malformed delta", "delta = '{'", "commits.delta"},
}

func TestConcurrentReadReturnsTheCommittedRows(t *testing.T) {
	path, rows := largeStates(t)
	s := openStore(t, Options{Path: path, GoalID: fixture.HistoryGoal})
	for _, after := range []int{0, 1, 63, 64, 65, len(rows) - 1} {
		page, err := s.Scan(t.Context(), authority.Cursor(after), len(rows))
		require.NoError(t, err)
		require.Len(t, page.Transactions, len(rows)-after)
		for i, got := range page.Transactions {
			require.Equal(t, rows[after+i].OperationID, got.OperationID)
			require.Equal(t, rows[after+i].Projection, got.Projection)
		}
		receipt, err := s.Receipt(t.Context(), rows[after].OperationID)
		require.NoError(t, err)
		require.Equal(t, rows[after].Receipts, receipt.Receipts)
	}
}

// The damaged row is the first after the checkpoint, one in the middle, or one that is still pending at the end.
func TestConcurrentReadRefusesEachDamage(t *testing.T) {
	const requested = 20
	path, rows := largeStates(t)
	for _, damage := range rowDamage {
		for _, cursor := range []authority.Cursor{2, 10, requested - 1, requested} {
			t.Run(fmt.Sprint(damage.name, " at ", cursor), func(t *testing.T) {
				s := openDamagedCopy(t, path, updateCommit(damage.assignment, cursor))
				_, err := s.Receipt(t.Context(), rows[requested-1].OperationID)
				requireViolationAt(t, err, damage.field, cursor)
				_, err = s.Scan(t.Context(), requested-2, 1) // verifies the requested row as the one after its page
				requireViolationAt(t, err, damage.field, cursor)
				_, err = s.Receipt(t.Context(), rows[cursor-2].OperationID)
				require.NoError(t, err, "the row before the damage")
			})
		}
	}
}

func TestConcurrentReadRefusesADamagedCheckpoint(t *testing.T) {
	const field = "checkpoints.projection_digest"
	path, rows := largeStates(t)
	for statement, field := range map[string]string{
		"UPDATE checkpoints SET projection = json_set(projection, '$.forged', 1)": field,
		"UPDATE checkpoints SET projection_digest = " + otherDigest:               field,
		"DELETE FROM checkpoints WHERE cursor = 1":                                "checkpoints.cursor",
		updateCommit("state_digest = "+otherDigest, 1):                            field,
		updateCommit("commit_digest = "+otherDigest, 1):                           "commits.commit_digest",
	} {
		s := openDamagedCopy(t, path, statement)
		for _, row := range []authority.Row{rows[0], rows[1], rows[20]} {
			_, err := s.Receipt(t.Context(), row.OperationID)
			requireViolationAt(t, err, field, 1)
		}
	}
}

// A later row's damage can be found while an earlier row is still being hashed.
func TestConcurrentReadNamesTheFirstDamage(t *testing.T) {
	path, _ := largeStates(t)
	for _, later := range rowDamage {
		s := openDamagedCopy(t, path, updateCommit("commit_digest = "+otherDigest, 10), updateCommit(later.assignment, 11))
		var visited []uint64
		err := s.withReadTransaction(t.Context(), func(in *session) error {
			require.NoError(t, in.checkMetadata())
			return in.verifyRange(t.Context(), 7, 20, func(r record, _ []byte) error {
				visited = append(visited, r.cursor)
				return nil
			})
		})
		requireViolationAt(t, s.wrapError("scan", err, readFailure), "commits.commit_digest", 10)
		require.Equal(t, []uint64{7, 8, 9}, visited, later.name)
	}
}

func TestConcurrentReadStopsEarly(t *testing.T) {
	path, _ := largeStates(t)
	s := openStore(t, Options{Path: path, GoalID: fixture.HistoryGoal})
	verify := func(ctx context.Context, visit func(record, []byte) error) error {
		return s.withReadTransaction(ctx, func(in *session) error {
			require.NoError(t, in.checkMetadata())
			return in.verifyRange(ctx, 1, checkpointInterval, visit)
		})
	}

	enough := errors.New("enough")
	visits := 0
	err := verify(t.Context(), func(record, []byte) error {
		visits++
		return enough
	})
	require.ErrorIs(t, err, enough)
	require.Equal(t, 1, visits)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err = verify(ctx, func(record, []byte) error {
		cancel()
		return nil
	})
	require.ErrorIs(t, err, context.Canceled)
}

// These states shrink, so each would fit into the buffer of the checkpoint, whose unchanged member they still need.
func TestConcurrentReadKeepsTheCheckpointIntact(t *testing.T) {
	const commits = 2 * maxPendingRows
	s := openStore(t, emptyDatabase(t, fixture.HistoryGoal, identitySmall))
	unchanged := strings.Repeat("0123456789", minConcurrentBytes/10+1)
	var states []string
	var revision authority.Revision
	for i := range commits {
		state := fmt.Sprintf(`{"a":%q,"b":%q}`, strings.Repeat("x", commits-i), unchanged)
		applied, err := s.Commit(t.Context(), authority.CommitRequest{Expected: revision, OperationID: fmt.Sprint("op-", i),
			Events: []byte("[]"), Projection: []byte(state), Receipts: []byte("[]")})
		require.NoError(t, err)
		revision = applied.Revision
		states = append(states, state)
	}
	page, err := s.Scan(t.Context(), 0, commits)
	require.NoError(t, err)
	require.Len(t, page.Transactions, commits)
	for i, got := range page.Transactions {
		require.Equal(t, states[i], string(got.Projection))
	}
}
