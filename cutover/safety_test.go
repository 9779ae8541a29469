package cutover_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The target verifies and has the source's length; only the digest tells that its history is another.
func TestPublishedTargetWithAnotherHistoryIsFrozenAgain(t *testing.T) {
	r := newTinyRig(t)
	r.afterPublication(authority.KindSQLite, func() { r.damageRow(damagetest.Rewrite, r.storeRef(authority.KindSQLite), 2) })
	r.requireRefusal(cutoverTo(authority.KindSQLite), hold.KindUnproved, "incident")
	if found := r.readManifest().Incidents; len(found) != 1 || found[0].Code != "reread_differs" {
		t.Errorf("incidents %+v", found)
	}
	r.requireSelectorState(fence.SelectorFrozen)
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.requireAuthority(authority.KindFile)
}

// The row that differs came after the comparison, so only the digest behind the fence covers it.
func TestRollbackCopyWithOtherContentIsNotPublished(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.afterPrecopy(func() { r.appendCommits(authority.KindSQLite, "late", 1) })
	stop := r.beforeExportOpen(exportUse{fenced: true}, 0, func(path string) error {
		export := r.storeRef(authority.KindFile)
		export.Path = path
		r.damageRow(damagetest.Rewrite, export, r.rows+1)
		return nil
	})
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "export_differs")
	stop()
	r.requireReceipt(authority.KindSQLite, "late-0")
}

// refusedFor is a writer that fails for a reason of its own.
type refusedFor string

func (answer refusedFor) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "a writer", Refused: true, Answer: string(answer)}, nil
}

func TestWriteRefusedForAnotherReasonProvesNoFence(t *testing.T) {
	for _, request := range []cutover.Request{freezeToSQLite(), cutoverTo(authority.KindSQLite)} {
		r := newTinyRig(t)
		r.flow.Probes = func(authority.Kind) fence.Prober { return refusedFor("goal_not_registered") }
		r.requireRefusal(request, hold.KindUnproved, "probe_inconclusive")
		r.requireAuthority(authority.KindFile)
		require.NoError(t, r.tryCommit(authority.KindFile))
	}
}
