package side

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Store is one end of the line between the two stores of a migration. What a method does is
// durable when it returns, and is not done again when it was done already. What it learns
// for the record it writes into the manifest, which the caller saves.
type Store interface {
	Traits() Traits
	// Ref names the store in one of its places.
	Ref(Place, Access) (Ref, error)
	// Now is where the store is at this moment.
	Now(Access) (Ref, error)
	// Taken names what stands in the way at LoopX's place, empty when it is free.
	Taken(ctx context.Context) (string, error)

	// Load brings the store, where it is built, to the end of what rows names.
	Load(ctx context.Context, rows Rows) (authority.Lineage, error)
	// Close fences the store inside itself, behind the frozen selector. What has to be on
	// record before the fence stands is saved by save.
	Close(ctx context.Context, fence string, save func() error) error
	// Enter brings the store from where it was built to LoopX's place.
	Enter(ctx context.Context) error
	// Leave takes the store out of LoopX's place, or from where it was built, to another.
	Leave(ctx context.Context, to Place) error
	// List puts on record what stands in a place where it is out of use. It may take as long as the
	// store is long, so that it is nothing to be done while writers wait.
	List(ctx context.Context, place Place) error
	// Return undoes Leave to the place where the store rests after an exchange.
	Return(ctx context.Context) error
	// Open lets everybody write to the store again: the selector names it, its own fence
	// goes now. A store that was built ends where the other one ended.
	Open(ctx context.Context, fence string) error
	// Settle sets aside what an exchange left beside the store.
	Settle(ctx context.Context) error
}

// List puts on record what stands in a place where it is out of use.
func List(ctx context.Context, g *Goal, m *manifest.Manifest, store Store, place Place) error {
	ref, err := store.Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return err
	}
	return recordUnreadable(ctx, g, m, ref.Kind, store.List(ctx, place))
}

// recordUnreadable puts on record that a store out of use could not be read. It is kept all the same, and the Goal is live without
// it, so that no command stays unfinished for it.
func recordUnreadable(ctx context.Context, g *Goal, m *manifest.Manifest, kind authority.Kind, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	m.Incidents = append(m.Incidents, manifest.Incident{Code: "set_aside_unreadable", Detail: string(kind) + ": " + hold.AsRefusal(err).Reason, At: g.now()})
	return nil
}

// Traits are what the line has to know of a store beyond its steps.
type Traits struct {
	// Follows: its history is read while it is live, so that only the rest is left to read
	// behind the fence.
	Follows bool
	// Ahead: as the source that comes back it takes rows while the target is live.
	Ahead bool
	// Files: it has no history. LoopX's own locks are held from Load to Open, every writer
	// has to be stopped by hand, and what it holds is compared by head.
	Files bool
	// Bare: it has no fence inside, so that it is read again after it was moved.
	Bare bool
	// Fixed: what was written to it after it was retired cannot be taken out again.
	Fixed bool
}

// Place is where a store can be.
type Place int

// The places of a store. Where each lies says the end of the line that the store is.
const (
	OwnPlace   Place = iota // LoopX's own: there it can be the authority
	Staged                  // where it is built
	Retired                 // a source after a promotion
	Quarantine              // taken out of use and kept, to come back maybe
	Discarded               // kept, and nothing can go on with it
)

// End is the end of the line that a store is.
type End int

// The ends. The migration began with the source.
const (
	Source End = iota
	Target
)

// Rows are the history that a store is loaded with.
type Rows struct {
	From Ref
	// Through is the last row to take, zero for all there are.
	Through authority.Cursor
	// Proved are rows of that history that were proved before: reading begins at the last
	// one that is not after what the store has.
	Proved []authority.Bookmark
	// Onto is what this run has proved of the store that is loaded, nil for nothing.
	Onto *Proof
}

// Store returns one end of a migration.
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

// Live names a store at LoopX's place that no migration stands behind.
func (g *Goal) Live(b manifest.Binding, access Access) Ref {
	ref, err := g.Store(&manifest.Manifest{Source: b}, Source).Ref(OwnPlace, access)
	if err != nil {
		return Ref{Kind: b.Kind} // the opener then says what is missing
	}
	return ref
}
