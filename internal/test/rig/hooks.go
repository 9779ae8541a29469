package rig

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
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Hooks let a test act at a chosen point of a running command, without depending on timing. They wrap
// the Flow's stores, clock or progress callback.

// AsSoonAs calls do once, when a command reads the clock or a store and ready is true. The test fails if
// that never happens.
func (r *Rig) AsSoonAs(ready func() bool, do func()) {
	var called atomic.Bool
	check := func() {
		if !called.Load() && ready() && called.CompareAndSwap(false, true) {
			do()
		}
	}

	clock := r.Flow.Clock
	r.Flow.Clock = func() time.Time {
		check()
		return clock()
	}
	r.Flow.Stores = useHookStores{r.Flow.Stores, check}
	r.Cleanup(func() { assert.True(r.T, called.Load(), "the hook's condition never became true") })
}

// HasBegun returns the condition that the manifest has an intent for the command.
func (r *Rig) HasBegun(command string) func() bool {
	return func() bool {
		m := r.ReadManifest()
		return m != nil && m.Intent != nil && m.Intent.Command == command
	}
}

// IsInPhase returns the condition that the manifest is in the phase.
func (r *Rig) IsInPhase(phase manifest.Phase) func() bool {
	return func() bool {
		m := r.ReadManifest()
		return m != nil && m.Phase == phase
	}
}

// IsFrozen reports whether the selector is frozen.
func (r *Rig) IsFrozen() bool { return fence.ReadSelector(r.Flow.Place).State == fence.SelectorFrozen }

// BeforeEachOpen calls do before each store is opened. An error from do fails that Open. stop removes the hook.
func (r *Rig) BeforeEachOpen(do func(driver.Ref) error) (stop func()) {
	stores := r.Flow.Stores
	r.Flow.Stores = openHookStores{stores, do}
	return func() { r.Flow.Stores = stores }
}

// InterruptAtOpen fails each Open of one store with one kind of access, as if the command were interrupted there.
func (r *Rig) InterruptAtOpen(path string, access driver.Access) (stop func()) {
	return r.BeforeEachOpen(func(ref driver.Ref) error {
		if ref.Path == path && ref.Access == access {
			return context.Canceled
		}
		return nil
	})
}

// BeforeFirstOpen calls do before a matching store is first opened. The test fails if none is.
func (r *Rig) BeforeFirstOpen(matches func(driver.Ref) bool, do func()) {
	var mu sync.Mutex // a comparison opens its stores concurrently
	called := false
	r.BeforeEachOpen(func(ref driver.Ref) error {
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

// AfterPublication calls do once, when a store of that kind has become the authority and is about to be
// verified.
func (r *Rig) AfterPublication(kind authority.Kind, do func()) {
	wasFrozen := false
	r.BeforeFirstOpen(func(ref driver.Ref) bool {
		if r.IsFrozen() {
			wasFrozen = true
			return false
		}
		return wasFrozen && ref.Kind == kind && ref.Access != driver.AccessWrite
	}, do)
}

// AfterPrecopy calls do once, when a rollback has written its export and has not yet frozen the Goal.
func (r *Rig) AfterPrecopy(do func()) (called func() bool) {
	folder := filepath.Join(r.Flow.Folder.Staging(r.ReadManifest().MigrationID), "export")
	return r.duringFirstVerification(func(progress.Report) bool {
		exports, err := os.ReadDir(folder)
		return err == nil && len(exports) > 0 && !r.IsFrozen()
	}, do)
}

// BeforeJournalReread calls do once, when a rollback verifies the journal that it has moved back into
// place. The selector's state chooses between the verifications before and after publication.
func (r *Rig) BeforeJournalReread(state fence.SelectorState, do func()) (called func() bool) {
	return r.duringFirstVerification(func(progress progress.Report) bool {
		if _, err := os.Stat(r.Flow.Place.Journal()); err != nil {
			return false
		}
		return progress.Arm == string(authority.KindFile) && fence.ReadSelector(r.Flow.Place).State == state
	}, do)
}

// duringFirstVerification calls do once, when a matching verification reports progress.
func (r *Rig) duringFirstVerification(matches func(progress.Report) bool, do func()) (called func() bool) {
	var done atomic.Bool
	r.Flow.Watch = func(progress progress.Report) {
		if progress.Act == "verify" && matches(progress) && done.CompareAndSwap(false, true) {
			do()
		}
	}
	return done.Load
}

// ExportUse says how and when a rollback opens its export.
type ExportUse struct {
	Writing bool
	Fenced  bool // the selector is frozen
}

// BeforeExportOpen calls do before a rollback opens its export for that use the nth time, counted from 0.
// An error from do fails that Open. stop removes the hook, and fails the test if do was not called.
func (r *Rig) BeforeExportOpen(use ExportUse, nth int, do func(path string) error) (stop func()) {
	staging := r.Flow.Folder.Staging(r.ReadManifest().MigrationID)
	path := filepath.Join(staging, "export", filepath.Base(r.Flow.Place.Journal()))
	opened := 0

	removeHook := r.BeforeEachOpen(func(ref driver.Ref) error {
		if filepath.Base(filepath.Dir(ref.Path)) != "export" {
			return nil
		}
		if (ExportUse{Writing: ref.Access == driver.AccessWrite, Fenced: r.IsFrozen()}) != use {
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
	driver.Drivers
	do func(driver.Ref) error
}

func (s openHookStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if err := s.do(ref); err != nil {
		return nil, err
	}
	return s.Drivers.Open(ctx, ref)
}

// useHookStores calls do before each store is opened or asked for its last commit.
type useHookStores struct {
	driver.Drivers
	do func()
}

func (s useHookStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	s.do()
	return s.Drivers.Open(ctx, ref)
}

func (s useHookStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	s.do()
	return s.Drivers.Glance(ctx, ref)
}

// ViewHookStores calls write once, after a view of the journal is closed. A comparison has then finished
// reading it.
type ViewHookStores struct {
	driver.Drivers
	Journal string
	Write   func()
	Done    *bool
}

// Open adds the hook to the journal, and to no other store.
func (s ViewHookStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	store, err := s.Drivers.Open(ctx, ref)
	if err != nil || ref.Path != s.Journal {
		return store, err
	}
	return viewHookStore{store, s}, nil
}

type viewHookStore struct {
	authority.History
	hook ViewHookStores
}

func (s viewHookStore) View(ctx context.Context) (authority.View, error) {
	view, err := s.History.View(ctx)
	return closeHookView{view, s.hook}, err
}

type closeHookView struct {
	authority.View
	hook ViewHookStores
}

func (v closeHookView) Close() error {
	err := v.View.Close()
	if !*v.hook.Done {
		*v.hook.Done = true
		v.hook.Write()
	}
	return err
}
