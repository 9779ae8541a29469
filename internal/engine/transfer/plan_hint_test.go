package transfer_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestOnlyWhatAMoveDoesToOthersChangesItsPlan_Slow(t *testing.T) {
	first, server := changeServerStore(t, pgtest.New(t))
	ours, theirs := newMachineWithShop(t), newMachineWithShop(t)
	ours.options.Postgres, ours.options.Tenant = server.Server, "ours"
	theirs.options.Postgres, theirs.options.Tenant = server.Server, "theirs"
	move := accepting(toServer, "needs_service_runtime", "rehearsal_missing")
	plan, err := ours.goal().Preview(t.Context(), move)
	require.NoError(t, err)
	expectMentions(t, "the preview", notesOf(plan), "one of this name under acme")
	require.NoError(t, theirs.runRequest(move))
	_, err = ours.goal().Execute(t.Context(), plan)
	require.NoError(t, err)

	plan, err = first.goal().Preview(t.Context(), migrate.Request{Command: migrate.Rollback})
	require.NoError(t, err)
	newSecondHost(t, first.export(false), server.Server) // it would lose access
	_, err = first.goal().Execute(t.Context(), plan)
	expectRefusal(t, err, "plan_changed")
}

func TestExportNamesTheHostsThatConnectDirectly(t *testing.T) {
	const note = "agents on these other hosts lose access"
	owner, server := changeServerStore(t, pgtest.New(t))
	previewExport := func() string {
		export := migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: authority.KindLegacy}}
		plan, _ := owner.goal().Preview(t.Context(), export) // it is held for the receipts
		require.NotEmpty(t, plan.Holds)
		return notesOf(plan)
	}
	require.NotContains(t, previewExport(), note)

	newSecondHost(t, owner.export(false), server.Server)

	require.Contains(t, previewExport(), note)
}
