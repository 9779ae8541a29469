package cutover_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// useHookStores calls a function before each store is opened or asked for its end.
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

// asSoonAs calls do once, when the command reads the clock or a store and ready is true. The test
// fails if that never happens.
func (r *rig) asSoonAs(ready func() bool, do func()) {
	var called atomic.Bool
	check := func() {
		if !called.Load() && ready() && called.CompareAndSwap(false, true) {
			do()
		}
	}
	clock := r.flow.Clock
	r.flow.Clock = func() time.Time { check(); return clock() }
	r.flow.Stores = useHookStores{r.flow.Stores, check}
	r.Cleanup(func() {
		if !called.Load() {
			r.Error("the command never reached the moment of the interference")
		}
	})
}

// hasBegun reports whether the manifest records command as begun.
func (r *rig) hasBegun(command string) func() bool {
	return func() bool {
		m := r.readManifest()
		return m != nil && m.Intent != nil && m.Intent.Command == command
	}
}

func (r *rig) isFrozen() bool { return fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen }

func (r *rig) isInPhase(phase manifest.Phase) func() bool {
	return func() bool { return r.readManifest() != nil && r.readManifest().Phase == phase }
}

// openHookStores calls a function before each store is opened.
type openHookStores struct {
	side.Stores
	do func(side.Ref)
}

func (s openHookStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	s.do(ref)
	return s.Stores.Open(ctx, ref)
}

// beforeFirstOpen calls do before the first opening that matches, and fails the test if there is none.
func (r *rig) beforeFirstOpen(matches func(side.Ref) bool, do func()) {
	var opening sync.Mutex // a comparison opens its arms concurrently
	stores, called := r.flow.Stores, false
	r.flow.Stores = openHookStores{stores, func(ref side.Ref) {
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
	r.beforeFirstOpen(func(ref side.Ref) bool {
		now := fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen
		frozen = frozen || now
		return frozen && !now && ref.Kind == kind && ref.Access != side.AccessWrite
	}, do)
}

// afterPrecopy calls do once when a rollback that is live has written its export and is about
// to compare.
func (r *rig) afterPrecopy(do func()) (called func() bool) {
	done := false
	folder := filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), "export")
	r.flow.Watch = func(p side.Progress) {
		exports, err := os.ReadDir(folder)
		if done || p.Act != "verify" || err != nil || len(exports) == 0 || fence.ReadSelector(r.flow.Place).State == fence.SelectorFrozen {
			return
		}
		done = true
		do()
	}
	return func() bool { return done }
}

// beforeJournalReread calls do once when a rollback is about to read the source at its own place again,
// before its selector is published, or behind that.
func (r *rig) beforeJournalReread(state fence.SelectorState, do func()) (called func() bool) {
	done := false
	r.flow.Watch = func(p side.Progress) {
		_, err := os.Stat(r.flow.Place.Journal())
		if done || p.Act != "verify" || p.Arm != string(authority.KindFile) || err != nil || fence.ReadSelector(r.flow.Place).State != state {
			return
		}
		done = true
		do()
	}
	return func() bool { return done }
}

// exportHookStores calls do before a rollback opens its export, with how often it was opened before
// for the same use; an error is the answer of that opening.
type exportHookStores struct {
	side.Stores
	opened map[exportUse]int
	do     func(use exportUse, before int) error
}

func (s exportHookStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if filepath.Base(filepath.Dir(ref.Path)) == "export" {
		place, err := authority.NewPlace(strings.Split(ref.Path, "/authority-transition/")[0], ref.Goal)
		if err != nil {
			return nil, err
		}
		use := exportUse{ref.Access == side.AccessWrite, fence.ReadSelector(place).State == fence.SelectorFrozen}
		before := s.opened[use]
		s.opened[use]++
		if err := s.do(use, before); err != nil {
			return nil, err
		}
	}
	return s.Stores.Open(ctx, ref)
}

type exportUse struct {
	writing bool
	fenced  bool // the selector is frozen
}

// beforeExportOpen lets something happen at an opening of the export; the function gives the stores back.
func (r *rig) beforeExportOpen(use exportUse, nth int, do func(path string) error) (stop func()) {
	good, done := r.flow.Stores, false
	path := filepath.Join(r.flow.Folder.Staging(r.readManifest().MigrationID), "export", filepath.Base(r.flow.Place.Journal()))
	r.flow.Stores = exportHookStores{good, map[exportUse]int{}, func(now exportUse, before int) error {
		if done || now != use || before != nth {
			return nil
		}
		done = true
		return do(path)
	}}
	return func() {
		r.Helper()
		r.flow.Stores = good
		if !done {
			r.Fatalf("the export was not opened so: %+v, time %d", use, nth)
		}
	}
}

// unopenableStores is a store that cannot be read again right after it was published.
type unopenableStores struct {
	side.Stores
	home string
	how  side.Access
}

func (s unopenableStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	if ref.Path == s.home && ref.Access == s.how {
		return nil, context.Canceled
	}
	return s.Stores.Open(ctx, ref)
}

// viewHookStores lets a stranger write on the journal as soon as the comparison has looked at it
// for the last time.
type viewHookStores struct {
	side.Stores
	journal string
	write   func()
	done    *bool
}

func (m viewHookStores) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := m.Stores.Open(ctx, ref)
	if err != nil || ref.Path != m.journal {
		return store, err
	}
	return viewHookStore{store, m}, nil
}

type viewHookStore struct {
	side.History
	m viewHookStores
}

func (w viewHookStore) View(ctx context.Context) (authority.View, error) {
	view, err := w.History.View(ctx)
	return closeHookView{view, w.m}, err
}

type closeHookView struct {
	authority.View
	m viewHookStores
}

func (l closeHookView) Close() error {
	err := l.View.Close()
	if !*l.m.done {
		*l.m.done = true
		l.m.write()
	}
	return err
}
