package transfer_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
)

func TestRestoreOffersRollbackOnlyForABackupFromBeforeTheMove(t *testing.T) {
	m := newMachineWithShop(t)
	moveTo := func(kind authority.Kind) {
		require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: kind}}))
	}
	stepsAfter := func(file string, take ...string) (commands []string) {
		request := migrate.Request{Command: migrate.Restore, OperationID: "back", Backup: file, Take: take}
		refused, err := m.goal().Run(t.Context(), request)
		require.Error(t, err)
		for _, step := range refused.Next {
			commands = append(commands, step.Do.Command)
		}
		return commands
	}
	moveTo(authority.KindFile)
	before := m.export(false)
	moveTo(authority.KindSQLite)
	after := m.export(false)
	require.NoError(t, m.commit("later"))

	assert.Equal(t, []string{"rollback", "restore"}, stepsAfter(before))
	assert.Equal(t, []string{"restore", "rollback"}, stepsAfter(before, transfer.TakeHistory), "scripts fill in the first")
	assert.Equal(t, []string{"status", "restore"}, stepsAfter(after))
	assert.Equal(t, []string{"restore"}, stepsAfter(after, transfer.TakeHistory))
}
