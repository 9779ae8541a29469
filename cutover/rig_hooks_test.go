package cutover_test

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Hooks let a test act at a chosen point of a running command, without depending on timing. They wrap
// the Flow's stores, clock or progress callback.

// asSoonAs calls do once, when a command reads the clock or a store and ready is true. The test fails if
// that never happens.
func (r *rig) asSoonAs(ready func() bool, do func()) {
	var called atomic.Bool
	check := func() {
		if !called.Load() && ready() && called.CompareAndSwap(false, true) {
			do()
		}
	}

	clock := r.flow.Clock
	r.flow.Clock = func() time.Time {
		check()
		return clock()
	}
	r.flow.Stores = useHookStores{r.flow.Stores, check}
	r.Cleanup(func() { assert.True(r.T, called.Load(), "the hook's condition never became true") })
}

// hasBegun returns the condition that the manifest has an intent for the command.
func (r *rig) hasBegun(command string) func() bool {
	return func() bool {
		m := r.readManifest()
		return m != nil && m.Intent != nil && m.Intent.Command == command
	}
}

// isInPhase returns the condition that the manifest is in the phase.
func (r *rig) isInPhase(phase manifest.Phase) func() bool {
	return func() bool {
		m := r.readManifest()
		return m != nil && m.Phase == phase
	}
}

func (r *rig) isFrozen() bool { return fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen }

// beforeEachOpen calls do before each store is opened. An error from do fails that Open. stop removes the hook.
func (r *rig) beforeEachOpen(do func(side.Ref) error) (stop func()) {
	stores := r.flow.Stores
	r.flow.Stores = openHookStores{stores, do}
	return func() { r.flow.Stores = stores }
}

// interruptAtOpen fails each Open of one store with one kind of access, as if the command were interrupted there.
func (r *rig) interruptAtOpen(path string, access side.Access) (stop func()) {
	return r.beforeEachOpen(func(ref side.Ref) error {
		if ref.Path == path && ref.Access == access {
			return context.Canceled
		}
		return nil
	})
}

// beforeFirstOpen calls do before a matching store is first opened. The test fails if none is.
func (r *rig) beforeFirstOpen(matches func(side.Ref) bool, do func()) {
	var mu sync.Mutex // a comparison opens its stores concurrently
	called := false
	r.beforeEachOpen(func(ref side.Ref) error {
		mu.Lock()
		isFirst := !called && matches(ref)
		called = called || isFirst
		mu.Unlock() // do may open a store
		if isFirst {
			do()
		}
		return nil
	})
	r.Cleanup(func() { assert.True(r.T, called, "no matching store was opened") })
}

// afterPublication calls do once, when a store of that kind has become the authority and is about to be
// verified.
func (r *rig) afterPublication(kind authority.Kind, do func()) {
	wasFrozen := false
	r.beforeFirstOpen(func(ref side.Ref) bool {
		if r.isFrozen() {
			wasFrozen = true
			return false
		}
		return wasFrozen && ref.Kind == kind && ref.Access != side.AccessWrite
	}, do)
}

// afterPrecopy calls do once, when a rollback has written its export and has not yet frozen the Goal.
func (r *rig) afterPrecopy(do func()) (called func() bool) {
	folder := filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), "export")
	return r.duringFirstVerification(func(side.Progress) bool {
		exports, err := os.ReadDir(folder)
		return err == nil && len(exports) > 0 && !r.isFrozen()
	}, do)
}

// beforeJournalReread calls do once, when a rollback verifies the journal that it has moved back into
// place. The selector's state chooses between the verifications before and after publication.
func (r *rig) beforeJournalReread(state fence.SelectorState, do func()) (called func() bool) {
	return r.duringFirstVerification(func(progress side.Progress) bool {
		if _, err := os.Stat(r.flow.Place.Journal()); err != nil {
			return false
		}
		return progress.Arm == string(authority.KindFile) && fence.ReadSelector(r.flow.Place).State == state
	}, do)
}

// duringFirstVerification calls do once, when a matching verification reports progress.
func (r *rig) duringFirstVerification(matches func(side.Progress) bool, do func()) (called func() bool) {
	var done atomic.Bool
	r.flow.Watch = func(progress side.Progress) {
		if progress.Act == "verify" && matches(progress) && done.CompareAndSwap(false, true) {
			do()
		}
	}
	return done.Load
}

// exportUse says how and when a rollback opens its export.
type exportUse struct {
	writing bool
	fenced  bool // the selector is frozen
}

// beforeExportOpen calls do before a rollback opens its export for that use the nth time, counted from 0.
// An error from do fails that Open. stop removes the hook, and fails the test if do was not called.
func (r *rig) beforeExportOpen(use exportUse, nth int, do func(path string) error) (stop func()) {
	staging := r.flow.Folder.Staging(r.readManifest().MigrationID)
	path := filepath.Join(staging, "export", filepath.Base(r.flow.Place.Journal()))
	opened := 0

	removeHook := r.beforeEachOpen(func(ref side.Ref) error {
		if filepath.Base(filepath.Dir(ref.Path)) != "export" {
			return nil
		}
		if (exportUse{writing: ref.Access == side.AccessWrite, fenced: r.isFrozen()}) != use {
			return nil
		}
		opened++
		if opened != nth+1 {
			return nil
		}
		return do(path)
	})
	return func() {
		r.Helper()
		removeHook()
		require.Greater(r.T, opened, nth, "the export was opened fewer than %d times for %+v", nth+1, use)
	}
}

// openHookStores calls do before each store is opened, and returns its error instead of the store.
type openHookStores struct {
	side.Stores
	do func(side.Ref) error
}

func (s openHookStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if err := s.do(ref); err != nil {
		return nil, err
	}
	return s.Stores.Open(ctx, ref)
}

// useHookStores calls do before each store is opened or asked for its last commit.
type useHookStores struct {
	side.Stores
	do func()
}

func (s useHookStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	s.do()
	return s.Stores.Open(ctx, ref)
}

func (s useHookStores) Glance(ctx context.Context, ref side.Ref) (authority.Glance, error) {
	s.do()
	return s.Stores.Glance(ctx, ref)
}

// viewHookStores calls write once, after a view of the journal is closed. A comparison has then finished
// reading it.
type viewHookStores struct {
	side.Stores
	journal string
	write   func()
	done    *bool
}

func (s viewHookStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	if err != nil || ref.Path != s.journal {
		return store, err
	}
	return viewHookStore{store, s}, nil
}

type viewHookStore struct {
	side.History
	hook viewHookStores
}

func (s viewHookStore) View(ctx context.Context) (authority.View, error) {
	view, err := s.History.View(ctx)
	return closeHookView{view, s.hook}, err
}

type closeHookView struct {
	authority.View
	hook viewHookStores
}

func (v closeHookView) Close() error {
	err := v.View.Close()
	if !*v.hook.done {
		*v.hook.done = true
		v.hook.write()
	}
	return err
}
