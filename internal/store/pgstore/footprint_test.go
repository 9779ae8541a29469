package pgstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFootprintHasTheRolesTimeoutAndNotThisPackages(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	for setting, want := range map[string]time.Duration{"0": 0, "'2min'": 2 * time.Minute} {
		b.Exec(t, "ALTER ROLE "+b.operator+" SET statement_timeout = "+setting)
		_, _, got, err := b.store(t, freshGoal()).Footprint(t.Context())
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
}
