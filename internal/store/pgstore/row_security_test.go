package pgstore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Without FORCE, the owner of a table reads every tenant's rows.
func TestInstallForcesRowSecurityOnEachTableOfAGoal(t *testing.T) {
	b := newTestDB(t)
	db, err := Server{DSN: b.DSN(b.operator)}.Database()
	require.NoError(t, err)
	defer db.Close()
	const query = "SELECT relrowsecurity AND relforcerowsecurity FROM pg_class WHERE relname = $1"

	for _, table := range []string{"authority_heads", "authority_commits", "authority_events", "authority_receipts"} {
		var isForced bool
		require.NoError(t, db.QueryRowContext(t.Context(), query, table).Scan(&isForced))
		assert.True(t, isForced, table)
	}
}
