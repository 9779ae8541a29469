package cutover_test

import (
	"context"
	"errors"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// failingOpens fails the openings that fails selects.
type failingOpens struct {
	side.Stores
	fails func(side.Ref) bool
}

func (s failingOpens) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if s.fails(ref) {
		return nil, errors.New("planted")
	}
	return s.Stores.Open(ctx, ref)
}

// failTwice fails an opening in the stall, and then the removal of the fence by the undo.
func (r *rig) failTwice(first func(side.Ref) bool) {
	failed := false
	r.flow.Stores = failingOpens{r.flow.Stores, func(ref side.Ref) bool {
		if fence.ReadSelector(r.flow.Place).State != fence.SelectorFrozen {
			return failed && ref.Access == side.AccessWrite
		}
		now := !failed && first(ref)
		failed = failed || now
		return now
	}}
}

func TestResumeFinishesAnUndoThatBeganInTheTail(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	restore := r.beforeExportOpen(exportUse{writing: true}, 0, func(string) error { r.appendCommits(authority.KindSQLite, "tail", 1); return nil })
	r.failTwice(func(ref side.Ref) bool { return ref.Kind == authority.KindFile && ref.Access == side.AccessWrite })
	if _, err := r.tryRun(rollbackRequest()); err == nil {
		t.Fatal("the rollback succeeded")
	}
	restore()
	_ = r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "rollback_undone")
	r.appendCommits(authority.KindSQLite, "free", 1)
}

func TestASecondUndoOfOneRollbackThaws(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	good := r.flow.Stores
	for _, command := range []string{cutover.CommandRollback, cutover.CommandResume} {
		r.failTwice(func(ref side.Ref) bool { return ref.Access == side.AccessWrite })
		if _, err := r.tryRun(cutover.Request{Command: command}); err == nil {
			t.Fatal(command, "succeeded")
		}
		r.flow.Stores = good
		r.requireAuthority(authority.KindSQLite)
	}
}
