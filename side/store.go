package side

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Store is the source or the target of a migration, with the operations that the steps perform on
// it. Each method is durable when it returns, and skips work that is already done, so that it can
// be repeated after a crash. Methods record their results in the manifest, which the caller saves.
type Store interface {
	Traits() Traits
	// Ref returns a reference to the store in the given location.
	Ref(Place, Access) (Ref, error)
	// Now returns a reference to the store in its current location.
	Now(Access) (Ref, error)
	// Taken names the data that already occupies the store's default location, or returns "" if the
	// store can be installed there.
	Taken(ctx context.Context) (string, error)

	// Load copies commits into the store's staging location. It skips those that the store already
	// has.
	Load(ctx context.Context, rows Rows) (authority.Lineage, error)
	// Close engages the store's own fence, after the selector was frozen. It calls the save function
	// if the manifest must be on disk before the fence is engaged.
	Close(ctx context.Context, fence string, save func() error) error
	// Enter installs the store: it moves it from staging to its default location.
	Enter(ctx context.Context) error
	// Leave moves the store from its default location, or from staging, to the given location.
	Leave(ctx context.Context, to Place) error
	// List records a quarantined or discarded store in the manifest. It may read the whole store,
	// so do not call it while writers wait.
	List(ctx context.Context, place Place) error
	// Return undoes Leave: it moves a retired source or a quarantined target back to its default
	// location.
	Return(ctx context.Context) error
	// Open lifts the store's own fence, after the selector names the store. An empty fence id opens a
	// newly built store for writes. That store must end at the same commit as the store that it
	// replaces.
	Open(ctx context.Context, fence string) error
	// Settle cleans up after the store became the authority. After a rollback it quarantines the
	// retired source, which a copy has replaced.
	Settle(ctx context.Context) error
}

// List records a quarantined or discarded store in the manifest, like [Store.List]. If the store
// cannot be read, it records an incident instead of failing.
func List(ctx context.Context, g *Goal, m *manifest.Manifest, store Store, place Place) error {
	ref, err := store.Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return err
	}
	return addUnreadableStoreIncident(ctx, g, m, ref.Kind, store.List(ctx, place))
}

// addUnreadableStoreIncident turns the error from reading a quarantined store into an incident in
// the manifest. The store is still kept and the Goal works without it, so the error must not leave
// a command unfinished.
func addUnreadableStoreIncident(ctx context.Context, g *Goal, m *manifest.Manifest, kind authority.Kind, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	m.Incidents = append(m.Incidents, manifest.Incident{Code: "set_aside_unreadable", Detail: string(kind) + ": " + hold.AsRefusal(err).Reason, At: g.now()})
	return nil
}

// Traits are the properties of a kind of store on which the steps of a migration depend.
type Traits struct {
	// Follows means that the history can be read while the store is live, so that only the newest
	// commits must be read behind the fence.
	Follows bool
	// Ahead means that a rollback can pre-copy commits into the store while the target is still
	// live.
	Ahead bool
	// Files means Markdown files, which have no history. LoopX's locks are held from Load to Open,
	// the operator must stop all writers, and only the head is compared.
	Files bool
	// Bare means that the store has no fence of its own, so it is checked for new commits after it
	// was moved.
	Bare bool
	// Fixed means a store in a server. A rollback appends commits to the retired store itself, not to
	// a copy, and an abort cannot remove them.
	Fixed bool
}

// Place is a location that a store can be in during a migration.
type Place int

// The locations of a store. The path of each depends on whether the store is the source or the
// target.
const (
	OwnPlace   Place = iota // the default location, where LoopX can use the store as the authority
	Staged                  // staging, where a copy is built
	Retired                 // where the source is kept after a promotion
	Quarantine              // where a store is kept that went out of use and may be brought back
	Discarded               // where a store is kept that no command can use again
)

// End selects the source or the target of a migration.
type End int

// The two stores of a migration. They keep these names during a rollback.
const (
	Source End = iota
	Target
)

// Rows describes the commits to copy into a store.
type Rows struct {
	From Ref
	// Through is the last commit that a rollback copies. A copy into a candidate ignores it, and
	// takes all commits.
	Through authority.Cursor
	// Proved lists positions in From that were verified earlier, so that reading need not start at
	// the first commit. A rollback starts at the latest one that the receiving store contains; a
	// copy into a candidate uses only the first.
	Proved []authority.Bookmark
	// Onto is what this run has verified of the receiving store, or nil.
	Onto *Proof

	// archive replaces From in a copy into a candidate, unless it is nil.
	archive authority.Auditor
}

// Store returns the source or the target of the migration that m describes.
func (g *Goal) Store(m *manifest.Manifest, end End) Store {
	binding := m.Source
	if end == Target {
		binding = m.Target
	}
	f := baseStore{g: g, m: m, binding: binding, end: end}
	switch binding.Kind {
	case authority.KindSQLite:
		return sqliteStore{f}
	case authority.KindPostgreSQL:
		return postgresStore{f}
	case authority.KindLegacy:
		return markdownStore{f}
	case authority.KindFile:
		return journalStore{f}
	}
	return f
}

// Live returns a reference to the store b at its default location, without needing a manifest.
func (g *Goal) Live(b manifest.Binding, access Access) Ref {
	ref, err := g.Store(&manifest.Manifest{Source: b}, Source).Ref(OwnPlace, access)
	if err != nil {
		return Ref{Kind: b.Kind} // opening this reference reports what is missing
	}
	return ref
}
