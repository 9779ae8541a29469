package fence

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Undoing a rollback must select the target again, and not the retired source.
func TestFrozenSelectorOfARollbackKeepsTheTargetAsItsOriginal(t *testing.T) {
	frozen, err := FrozenBy(&manifest.Manifest{
		MigrationID: "mig-1",
		GoalID:      goal,
		Source:      manifest.Binding{Kind: authority.KindFile, Identity: journalIdentity},
		Target:      manifest.Binding{Kind: authority.KindSQLite, Identity: sqliteIdentity},
		Promotion:   &manifest.Promotion{FullReread: true},
	})

	require.NoError(t, err)
	assert.Equal(t, manifest.Selector{Present: true, Text: loopxSelector}, frozen.Original,
		"an undo would restore the wrong selector")
	assert.Equal(t, authority.KindSQLite, frozen.From, "the wrong store is recorded as frozen")
	assert.Equal(t, "loopx-migrate:mig-1:rollback", frozen.FenceID, "wrong fence id")
}

func TestFrozenSelectorStaysThatOfTheMigrationUntilThePromotionIsVerified(t *testing.T) {
	frozen, err := FrozenBy(&manifest.Manifest{
		MigrationID: "mig-1",
		GoalID:      goal,
		Source:      manifest.Binding{Kind: authority.KindFile, Identity: journalIdentity},
		Target:      manifest.Binding{Kind: authority.KindSQLite, Identity: sqliteIdentity},
		Promotion:   &manifest.Promotion{},
	})

	require.NoError(t, err)
	assert.Equal(t, authority.KindFile, frozen.From, "the wrong store is recorded as frozen")
	assert.Equal(t, "loopx-migrate:mig-1", frozen.FenceID, "wrong fence id")
}
