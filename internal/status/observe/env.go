// Package observe reads a Goal's manifest, selector, fences and stores, from which package states derives its state.
// The engine and the health checks both start from it.
//
// It compares the store that continues with the Goal's other stores (outdated_store.go).
package observe

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Env is a Goal, and the settings with which one user reaches it. cutover.Flow documents the fields.
type Env struct {
	Place            authority.Place
	Folder           *manifest.Folder
	Stores           driver.Drivers
	Registration     fence.Registration
	Server, Tenant   string
	Clock            func() time.Time
	Watch            func(progress.Report)
	Principal, Actor string
	LockWait         time.Duration
	LoopX            *loopx.Installation
}

// Now returns the current time as the manifest stores it: in UTC, to the millisecond.
func (env *Env) Now() time.Time { return env.clock()().UTC().Truncate(time.Millisecond) }

func (env *Env) clock() func() time.Time {
	if env.Clock == nil {
		return time.Now
	}
	return env.Clock
}

// Goal returns the Goal's locations and stores, in the form that package storeops works with.
func (env *Env) Goal() *storeops.Goal {
	return &storeops.Goal{
		Place:        env.Place,
		Folder:       env.Folder,
		Stores:       env.Stores,
		Registration: env.Registration,
		Server:       env.Server,
		Tenant:       env.Tenant,
		Clock:        env.clock(),
		Watch:        env.Watch,
	}
}

// State is the Goal's state at one moment: its manifest, its selector and fences, and which store
// they make the authority.
type State struct {
	Snapshot    manifest.Snapshot
	closedIDs   []string // ids of earlier migrations
	Observation fence.Observation
	Verdict     fence.Verdict
}

// ReadAuthority reads the Goal's current state. It changes nothing.
func (env *Env) ReadAuthority(ctx context.Context) (State, error) {
	snap, err := env.Folder.Load()
	if err != nil {
		return State{}, err
	}
	closed, err := env.Folder.Closed()
	if err != nil {
		return State{}, err
	}
	o, err := env.Goal().Observe(ctx)
	return State{Snapshot: snap, closedIDs: closed, Observation: o, Verdict: o.Authority()}, err
}

// ClosedMigrationIDs returns the ids of earlier migrations. It is no method, because those of State are public.
func ClosedMigrationIDs(seen State) []string { return seen.closedIDs }

// Authority identifies the store that takes writes, in the form that the manifest records.
func (seen State) Authority() manifest.Binding {
	live := manifest.Binding{Kind: seen.Verdict.Kind, Identity: seen.Verdict.Identity}
	if s := seen.Observation.Selector.Selection; s != nil {
		live.Tenant = s.TenantID
	}
	return live
}

// CheckFrozenHasManifest returns a refusal if the Goal is frozen and the manifest of the migration that froze it is
// missing. Without that manifest, the migration cannot be finished or undone safely. m is the Goal's current
// manifest, and may be nil.
func (env *Env) CheckFrozenHasManifest(m *manifest.Manifest) error {
	v := fence.ReadSelector(env.Place)
	if v.State != fence.SelectorFrozen || m != nil && m.MigrationID == v.Frozen.MigrationID {
		return nil
	}
	return failure.Refuse(failure.KindUnproved, "record_missing",
		"the Goal is frozen by migration %s, whose manifest is missing from %s",
		v.Frozen.MigrationID, env.Place.Rel(env.Folder.Dir()))
}

// AuthorityTraits returns the traits of the store that is the authority.
func (env *Env) AuthorityTraits(seen State) storeops.StoreTraits {
	return env.Goal().Endpoint(&manifest.Manifest{Source: seen.Authority()}, storeops.Source).Traits()
}

// InStore reports whether the authority is a journal or a database. It is false for Markdown files
// and when there is no authority.
func (env *Env) InStore(seen State) bool {
	return !seen.Verdict.Blocked && !env.AuthorityTraits(seen).IsMarkdown
}

// LoadHead reads the head of a store that agents may be writing to.
func (env *Env) LoadHead(ctx context.Context, ref driver.Ref) (authority.Head, error) {
	return storeops.ReadWithFallback(ctx, ref, func(ref driver.Ref) (authority.Head, error) {
		return storeops.Query(ctx, env.Stores, ref, authority.History.Load)
	})
}

// LoadCommit returns the authority's state after a commit, or zero if it has no such commit.
func LoadCommit(
	ctx context.Context,
	g *storeops.Goal,
	seen State,
	head authority.Head,
	cursor authority.Cursor,
) (at authority.Head, err error) {
	if cursor == head.Cursor {
		return head, nil
	}
	if cursor == 0 || cursor > head.Cursor {
		return at, nil
	}
	err = g.With(ctx, storeops.QuickReadRef(g, seen.Authority()), func(store authority.History) error {
		page, err := store.Scan(ctx, cursor-1, 1)
		for _, commit := range page.Transactions {
			at = authority.Head{Cursor: commit.Cursor, Revision: commit.Revision, Projection: commit.Projection}
		}
		return err
	})
	return at, err
}
