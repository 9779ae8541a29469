package cutover_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// beforeOpen calls a function before each store is opened.
type beforeOpen struct {
	side.Stores
	do func(side.Ref)
}

func (s beforeOpen) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	s.do(ref)
	return s.Stores.Open(ctx, ref)
}

// atFirstOpen calls do before the first opening that matches, and fails the test if there is none.
func (r *rig) atFirstOpen(matches func(side.Ref) bool, do func()) {
	var opening sync.Mutex // a comparison opens its arms concurrently
	stores, called := r.flow.Stores, false
	r.flow.Stores = beforeOpen{stores, func(ref side.Ref) {
		opening.Lock()
		isFirst := !called && matches(ref)
		called = called || isFirst
		opening.Unlock() // do may open a store
		if isFirst {
			do()
		}
	}}
	r.Cleanup(func() {
		if !called {
			r.Error("the store was never opened in that way")
		}
	})
}

// afterPublication calls do when a store of that kind is the authority and is about to be read again.
func (r *rig) afterPublication(kind authority.Kind, do func()) {
	frozen := false
	r.atFirstOpen(func(ref side.Ref) bool {
		now := fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen
		frozen = frozen || now
		return frozen && !now && ref.Kind == kind && ref.Access != side.AccessWrite
	}, do)
}

// spoiler is damagetest.Byte or damagetest.Rewrite.
type spoiler func(testing.TB, side.Stores, side.Ref, authority.Cursor) bool

func (r *rig) spoil(how spoiler, ref side.Ref, cursor int) {
	r.Helper()
	if !how(r.T, r.flow.Stores, ref, authority.Cursor(cursor)) {
		r.Fatalf("row %d of %s could not be damaged", cursor, ref.Path)
	}
}

func (r *rig) home(kind authority.Kind) side.Ref {
	return r.flow.Goal().Ref(kind, side.AccessUntouched)
}

func cutoverTo(kind authority.Kind) cutover.Request {
	return cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: kind}, MaxStall: time.Minute}
}

func (r *rig) selectorIs(want fence.SelectorState) {
	r.Helper()
	if got := fence.ReadSelector(r.flow.Place).State; got != want {
		r.Fatalf("the selector is %s, want %s", got, want)
	}
}

// The target verifies and has the source's length; only the digest tells that its history is another.
func TestPublishedTargetWithAnotherHistoryIsFrozenAgain(t *testing.T) {
	r := tinyRig(t)
	r.afterPublication(authority.KindSQLite, func() { r.spoil(damagetest.Rewrite, r.home(authority.KindSQLite), 2) })
	r.refused(cutoverTo(authority.KindSQLite), hold.KindUnproved, "incident")
	if found := r.manifest().Incidents; len(found) != 1 || found[0].Code != "reread_differs" {
		t.Errorf("incidents %+v", found)
	}
	r.selectorIs(fence.SelectorFrozen)
	r.do(cutover.Request{Command: cutover.CommandAbort})
	r.authority(authority.KindFile)
}

// The row that differs came after the comparison, so only the digest behind the fence covers it.
func TestRollbackCopyWithOtherContentIsNotPublished(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := tinyRig(t)
	r.forward()
	r.whileAhead(func() { r.commits(authority.KindSQLite, "late", 1) })
	stop := r.atExport(exportUse{fenced: true}, 0, func(path string) error {
		export := r.home(authority.KindFile)
		export.Path = path
		r.spoil(damagetest.Rewrite, export, r.rows+1)
		return nil
	})
	r.refused(onlyRollback(), hold.KindUnproved, "export_differs")
	stop()
	r.hasReceipt(authority.KindSQLite, "late-0")
}

// refusedFor is a writer that fails for a reason of its own.
type refusedFor string

func (answer refusedFor) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "a writer", Refused: true, Answer: string(answer)}, nil
}

func TestWriteRefusedForAnotherReasonProvesNoFence(t *testing.T) {
	for _, request := range []cutover.Request{freezeToSQLite(), cutoverTo(authority.KindSQLite)} {
		r := tinyRig(t)
		r.flow.Probes = func(authority.Kind) fence.Prober { return refusedFor("goal_not_registered") }
		r.refused(request, hold.KindUnproved, "probe_inconclusive")
		r.authority(authority.KindFile)
		must(t, r.write(authority.KindFile))
	}
}
