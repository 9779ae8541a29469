package cutover_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func TestRoundTripsBetweenAJournalAndSQLiteLoseNothing_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewWithRows(t, name, 70)
			for round := range fixture.Scale(2, 5) {
				r.MigrateToSQLite()
				r.RequireFixtureReceipts(authority.KindSQLite, name)
				r.AppendCommits(authority.KindSQLite, fmt.Sprint("round", round), 50)

				result := r.Run(rig.RollbackRequest())

				require.Equal(t, "50", result.Facts["exported_transactions"], "round %d: wrong number of commits", round)
				r.RequireAuthority(authority.KindFile)
				r.RequireFixtureReceipts(authority.KindFile, name)
				want := authority.Cursor(r.Rows + 50*(round+1))
				require.Equal(t, want, r.ReadHead(authority.KindFile).Cursor, "round %d: wrong last commit", round)
			}
		})
	}
}

func TestRollbackKeepsUnusualCharactersOfALaterCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const operation = "unusual \u00e9%"
	note := `"a \"quoted\" note, 100% long ` + strings.Repeat("and longer ", 200) + `ending in \u2028"`
	r := rig.New(t, "goal-file-v0")
	r.MigrateToSQLite()
	promoted := r.ReadHead(authority.KindSQLite)
	projection := strings.Replace(string(promoted.Projection), `"handoff_mode"`, `"case_note":`+note+`,"handoff_mode"`, 1)
	database := r.OpenStore(authority.KindSQLite, driver.AccessWrite)
	_, err := database.Commit(t.Context(), authority.CommitRequest{
		Expected:    promoted.Revision,
		OperationID: operation,
		Events:      []byte("[]"),
		Projection:  []byte(projection),
		Receipts:    []byte(`[{"note":` + note + `}]`),
	})
	require.NoError(t, err)
	wantReceipt, err := database.Receipt(t.Context(), operation)
	require.NoError(t, err)
	require.NoError(t, database.Close())
	wantHead := r.ReadHead(authority.KindSQLite)

	r.Run(rig.RollbackRequest())

	head := r.ReadHead(authority.KindFile)
	assert.Equal(t, string(wantHead.Projection), string(head.Projection), "the head changed")
	assert.Equal(t, authority.Cursor(r.Rows+1), head.Cursor, "wrong last commit")
	journal := r.OpenStore(authority.KindFile, driver.AccessReadOnly)
	defer journal.Close()
	receipt, err := journal.Receipt(t.Context(), operation)
	require.NoError(t, err, "the receipt was lost")
	assert.Equal(t, string(wantReceipt.Receipts), string(receipt.Receipts), "the receipt changed")
}
