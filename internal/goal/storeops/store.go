package storeops

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Endpoint is the source or the target of a migration, with the operations that the steps perform on
// it. Each method is durable when it returns, and skips work that is already done, so that it can
// be repeated after a crash. Methods record their results in the manifest, which the caller saves.
type Endpoint interface {
	Traits() StoreTraits
	// Ref returns a reference to the store in the given location.
	Ref(Location, driver.Access) (driver.Ref, error)
	// CurrentRef returns a reference to the store in its current location.
	CurrentRef(driver.Access) (driver.Ref, error)
	// FindOccupant names the data that already occupies the store's default location, or returns "" if the
	// store can be installed there.
	FindOccupant(ctx context.Context) (string, error)

	// CopyInto copies commits into the store's staging location. It skips those that the store already
	// has.
	CopyInto(ctx context.Context, request CopyRequest) (authority.Lineage, error)
	// Fence engages the store's own fence, after the selector was frozen. It calls the save function
	// if the manifest must be on disk before the fence is engaged.
	Fence(ctx context.Context, fence string, save func() error) error
	// Install moves the store from staging to its default location.
	Install(ctx context.Context) error
	// Retire moves the store from its default location, or from staging, to the given location.
	Retire(ctx context.Context, to Location) error
	// RecordSetAside records a quarantined or discarded store in the manifest. It may read the whole store,
	// so do not call it while writers wait.
	RecordSetAside(ctx context.Context, place Location) error
	// MoveBack undoes Retire: it moves a retired source or a quarantined target back to its default
	// location.
	MoveBack(ctx context.Context) error
	// Unfence lifts the store's own fence, after the selector names the store. An empty fence id opens a
	// newly built store for writes. That store must end at the same commit as the store that it
	// replaces.
	Unfence(ctx context.Context, fence string) error
	// CleanUp cleans up after the store became the authority. After a rollback it quarantines the
	// retired source, which a copy has replaced.
	CleanUp(ctx context.Context) error
}

// RecordSetAside records a quarantined or discarded store in the manifest, like [Endpoint.RecordSetAside]. If the store
// cannot be read, it records an incident instead of failing.
func RecordSetAside(ctx context.Context, g *Goal, m *manifest.Manifest, store Endpoint, place Location) error {
	ref, err := store.Ref(DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	return addUnreadableStoreIncident(ctx, g, m, ref.Kind, store.RecordSetAside(ctx, place))
}

// addUnreadableStoreIncident turns the error from reading a quarantined store into an incident in
// the manifest. The store is still kept and the Goal works without it, so the error must not leave
// a command unfinished.
func addUnreadableStoreIncident(ctx context.Context, g *Goal, m *manifest.Manifest, kind authority.Kind, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	m.Incidents = append(m.Incidents, manifest.Incident{Code: "set_aside_unreadable", Detail: string(kind) + ": " + failure.AsRefusal(err).Reason, At: g.now()})
	return nil
}

// StoreTraits are the properties of a kind of store on which the steps of a migration depend.
type StoreTraits struct {
	// CanReadLive means that the history can be read while the store is live, so that only the newest
	// commits must be read behind the fence.
	CanReadLive bool
	// CanPreCopy means that a rollback can pre-copy commits into the store while the target is still
	// live.
	CanPreCopy bool
	// IsMarkdown means Markdown files, which have no history. LoopX's locks are held from CopyInto to Unfence,
	// the operator must stop all writers, and only the head is compared.
	IsMarkdown bool
	// HasNoFence means that the store has no fence of its own, so it is checked for new commits after it
	// was moved.
	HasNoFence bool
	// InServer means a store in a server. A rollback appends commits to the retired store itself, not to
	// a copy, and an abort cannot remove them.
	InServer bool
}

// Location is where a store is kept during a migration.
type Location int

// The locations of a store. The path of each depends on whether the store is the source or the
// target.
const (
	DefaultLocation Location = iota // the default location, where LoopX can use the store as the authority
	Staged                          // staging, where a copy is built
	Retired                         // where the source is kept after a promotion
	Quarantine                      // where a store is kept that went out of use and may be brought back
	Discarded                       // where a store is kept that no command can use again
)

// Role selects the source or the target of a migration.
type Role int

// The two stores of a migration. They keep these names during a rollback.
const (
	Source Role = iota
	Target
)

// CopyRequest describes the commits to copy into a store.
type CopyRequest struct {
	From driver.Ref
	// Through is the last commit that a rollback copies. A copy into a candidate ignores it, and
	// takes all commits.
	Through authority.Cursor
	// Proved lists positions in From that were verified earlier, so that reading need not start at
	// the first commit. A rollback starts at the latest one that the receiving store contains; a
	// copy into a candidate uses only the first.
	Proved []authority.Bookmark
	// Onto is what this run has verified of the receiving store, or nil.
	Onto *Verification

	// archive replaces From in a copy into a candidate, unless it is nil.
	archive authority.Auditor
}

// Endpoint returns the source or the target of the migration that m describes.
func (g *Goal) Endpoint(m *manifest.Manifest, role Role) Endpoint {
	binding := m.Source
	if role == Target {
		binding = m.Target
	}
	f := baseStore{g: g, m: m, binding: binding, role: role}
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
func (g *Goal) Live(b manifest.Binding, access driver.Access) driver.Ref {
	ref, err := g.Endpoint(&manifest.Manifest{Source: b}, Source).Ref(DefaultLocation, access)
	if err != nil {
		return driver.Ref{Kind: b.Kind} // opening this reference reports what is missing
	}
	return ref
}
