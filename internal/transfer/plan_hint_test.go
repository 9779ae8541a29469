package transfer_test

import (
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
)

func TestOnlyWhatAMoveDoesToOthersChangesItsPlan_Slow(t *testing.T) {
	first, server := changeServerStore(t, pgtest.New(t))
	ours, theirs := newMachineWithShop(t), newMachineWithShop(t)
	ours.options.Postgres, ours.options.Tenant = server.Server, "ours"
	theirs.options.Postgres, theirs.options.Tenant = server.Server, "theirs"
	move := accepting(toServer, "needs_service_runtime", "rehearsal_missing")
	plan, err := ours.goal().Preview(t.Context(), move)
	must(t, err)
	expectMentions(t, "the preview", notesOf(plan), "one of this name under acme")
	must(t, theirs.runRequest(move))
	_, err = ours.goal().Execute(t.Context(), plan)
	must(t, err)

	plan, err = first.goal().Preview(t.Context(), migrate.Request{Command: migrate.Rollback})
	must(t, err)
	newSecondHost(t, first.export(false), server.Server) // it would lose access
	_, err = first.goal().Execute(t.Context(), plan)
	expectRefusal(t, err, "plan_changed")
}
