package observe

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ReadState reads the Goal's current state.
func (env *Env) ReadState(ctx context.Context) (states.Position, error) {
	record, seen, err := env.Observe(ctx)
	return states.Locate(record, seen), err
}

// Observe gathers, at one moment, the facts from which states.Locate derives the Goal's state.
func (env *Env) Observe(ctx context.Context) (record states.LoadedManifest, seen states.Facts, err error) {
	seen, err = moment.Read(ctx, env.Place, moment.BriefWait, func(ctx context.Context) (s states.Facts, err error) {
		record, s, err = env.observeOnce(ctx)
		return s, err
	})
	return record, seen, err
}

// observeOnce reads the manifest, the selector, the fences and the newest commit of each store.
func (env *Env) observeOnce(ctx context.Context) (states.LoadedManifest, states.Facts, error) {
	snap, err := env.Folder.Load()
	if _, newer := errors.AsType[*versioned.NewerError](err); newer {
		return states.LoadedManifest{}, states.Facts{}, err
	}
	record := states.LoadedManifest{Manifest: snap.Manifest, Err: err}
	if err != nil {
		record.Manifest = nil
	}
	g := env.Goal()
	o, err := g.Observe(ctx)
	if err != nil {
		return record, states.Facts{}, err
	}
	seen := states.Facts{Observation: o}
	// A service of release 0.4.0 recorded its last commit only in its audit trail. Copy that commit to
	// seen.json, so that its loss is noticed. An error is ignored, because status must work on a read-only
	// disk.
	_ = gateway.RecordOldTrail(env.Place, o.Authority().Identity)
	if seen.Known, err = env.Folder.Known(); err != nil {
		return record, seen, err
	}
	if seen.Transfer, err = env.RestoreOrHandOverState(); err != nil {
		return record, seen, err
	}
	a, b := record.Stores(o)
	m := record.Manifest
	if m == nil || m.Source.Kind != a.Kind || m.Target.Kind != b.Kind {
		m = &manifest.Manifest{Source: a, Target: b} // the manifest is missing or describes other stores
	}
	observe := newStoreObserver(ctx, g, record.Manifest, seen)
	if b.Kind != "" {
		seen.B = observe(m, storeops.Target, m.Target)
	}
	// Read second, so that a copy in progress never looks longer than its source.
	seen.A = observe(m, storeops.Source, m.Source)
	if there := storeops.LocateInServer(g, record.Manifest); !m.UsesServer() && there.Tenant != "" {
		seen.Server = observe(&manifest.Manifest{Source: there}, storeops.Source, there)
		env.classifyServerCopy(g, there, &seen)
	}
	for _, store := range []*states.StoreStatus{&seen.A, &seen.B, &seen.Server} {
		env.discountGivenUpRows(store, o)
		if store.Superseded && store.Fence != "" && env.hasHandedOverSinceTakeover(store.Lead) {
			store.Superseded = false
		}
		isBehind := store.Identity == seen.Seen.Identity && store.End.Cursor < seen.Seen.Cursor
		if isBehind && store.Lead != "" && records.IsTestCopy(env.Folder, store.Lead) {
			seen.Seen = manifest.Seen{}
		}
	}
	seen.AdoptedServer = record.Manifest == nil && a.Tenant != "" && reconcile.OwnsGoalIn(g, nil, a)
	if seen.Root.ID != "" { // only a root that has used a server has an id
		for _, former := range reconcile.ListFormerServers(g, record.Manifest) {
			seen.FormerServer = max(seen.FormerServer, former.Cursor)
		}
	}
	seen.Archive, _ = records.FindRollbackArchive(env.Folder, record.Manifest)
	seen.Begin = env.SuggestedMigration(a)
	stores := storeComparison{g: g, m: record.Manifest, ends: m, seen: seen, state: states.Locate(record, seen)}
	seen.Outdated, err = stores.findOutdatedStore(ctx)
	return record, seen, err
}

// classifyServerCopy decides what the configured server's copy means for a Goal whose manifest names no server.
func (env *Env) classifyServerCopy(g *storeops.Goal, there manifest.Binding, seen *states.Facts) {
	// Ignore a server that was given up and has come back under another address.
	if records.IsLostIdentity(env.Folder, seen.Server.Identity, there.Tenant) {
		seen.Server = states.StoreStatus{}
	} else if seen.Server.Fence == "" {
		seen.Join = request.Target{
			Kind:   there.Kind,
			Server: g.Live(there, driver.AccessReadOnly).Server,
			Tenant: there.Tenant,
		}
	}
}

// discountGivenUpRows reports a server's fenced rows like quarantined ones if the owner has given them up, so that
// their cursor is not compared with the authority's.
func (env *Env) discountGivenUpRows(store *states.StoreStatus, o fence.Observation) {
	if store.Lead == "" || store.End.Cursor == 0 || store.Identity == o.Authority().Identity {
		return
	}
	rows := authority.Glance{Identity: store.Identity, Fence: store.Fence, End: store.End}
	if reconcile.IsServerCopyGivenUp(env.Goal(), rows) {
		store.End = authority.Applied{}
	}
}

// SuggestedMigration returns the target and the options to suggest for migrating the given store.
func (env *Env) SuggestedMigration(live manifest.Binding) request.Request {
	r := request.Request{To: request.Target{Kind: storeops.TargetOf(live.Kind)}}
	r.WritersStopped = env.Goal().Endpoint(&manifest.Manifest{Source: live}, storeops.Source).Traits().IsMarkdown
	if r.WritersStopped {
		r.HandoffMode = storeops.SuggestMode(env.Goal())
	}
	return r
}

// toPositionObservation converts an observation of a store into the form that states.Locate
// takes.
func toPositionObservation(s storeops.StoreStatus, b manifest.Binding) states.StoreStatus {
	places := map[storeops.Location]states.Where{
		storeops.DefaultLocation: states.WhereHome,
		storeops.Staged:          states.WhereStaged,
		storeops.Retired:         states.WhereAside,
		storeops.Quarantine:      states.WhereAside,
	}
	g := states.StoreStatus{
		Where:      states.WhereNowhere,
		Name:       s.Name,
		Asked:      s.Asked,
		Err:        s.Err,
		Identity:   s.Identity,
		End:        s.End,
		Fence:      s.Fence,
		Lacks:      s.Lacks,
		Lead:       s.Lead,
		LeadName:   s.LeadName,
		Went:       s.Went,
		Mark:       s.Mark,
		Other:      s.Other,
		Ahead:      s.Ahead,
		Missing:    s.Missing,
		Rewound:    s.Rewound,
		Superseded: s.Superseded,
	}
	switch {
	case b.Elsewhere:
		g.Where = states.WhereOther
	case s.Err != nil && !s.Asked:
		g.Where = states.WhereUnasked
	case len(s.At) > 1:
		g.Where = states.WhereTwo
	case len(s.At) == 1:
		g.Where = places[s.At[0]]
	}
	return g
}

// storeObserver queries one end of a migration. b is that end's binding.
type storeObserver func(m *manifest.Manifest, role storeops.Role, b manifest.Binding) states.StoreStatus

// newStoreObserver returns an observer that waits only briefly for a server that the Goal has left, if the command
// allows that. current may be nil.
func newStoreObserver(
	ctx context.Context,
	g *storeops.Goal,
	current *manifest.Manifest,
	seen states.Facts,
) storeObserver {
	return func(m *manifest.Manifest, role storeops.Role, b manifest.Binding) states.StoreStatus {
		if b.Tenant == "" || !reconcile.HasBriefWaits(ctx) || !isIndependentOfServers(g, current, seen) {
			return toPositionObservation(g.LocateStore(ctx, m, role), b)
		}
		var found storeops.StoreStatus
		err := reconcile.AskBriefly(ctx, g.Live(b, driver.AccessReadOnly).Server, func(ctx context.Context) error {
			found = g.LocateStore(ctx, m, role)
			return found.Err
		})
		found.Err = err
		return toPositionObservation(found, b)
	}
}

// isIndependentOfServers reports whether the Goal has left PostgreSQL for a local store, and no recovery is due that
// would need the server's answer.
func isIndependentOfServers(g *storeops.Goal, m *manifest.Manifest, seen states.Facts) bool {
	selected := seen.Selector.Selection
	isInServer := selected != nil && selected.TenantID != ""
	if isInServer || seen.Authority().Blocked || seen.Copied || seen.Adopting || seen.Transfer != "" {
		return false
	}
	if m.UsesServer() {
		return reconcile.HasLeftServer(m)
	}
	return reconcile.HasLeftACopy(g, m) || records.MayBeLostAddress(g.Folder, g.Server)
}

// IsUnknownGoal reports whether only the Goal's id is known: no registry or flag locates the Goal, and the
// runtime root has none of its files. The id may be mistyped, or the Goal may be in Markdown files whose
// location was not given. The two cases cannot be told apart.
func (env *Env) IsUnknownGoal(o fence.Observation) (bool, error) {
	isLocated := env.Registration.Path != "" || env.Registration.StateFile != ""
	hasStore := o.Journal || o.Database
	hasSelectorOrFence := o.Selector.State != fence.SelectorAbsent || o.WriterFence.State != fence.WriterFenceAbsent
	if isLocated || hasStore || hasSelectorOrFence {
		return false, nil
	}
	for _, path := range []string{filepath.Dir(env.Place.LeaseDir()), env.Place.ShadowOutbox(), env.Folder.Dir()} {
		if there, err := storeops.Exists(path); there || err != nil {
			return false, err
		}
	}
	return true, nil
}

// RestoreOrHandOverState returns the state of the Goal's open restore or hand-over, or "" if there
// is none.
func (env *Env) RestoreOrHandOverState() (string, error) {
	open, err := transferlog.Open(env.Folder)
	if open == nil {
		return "", err
	}
	return open.State, nil
}

// hasHandedOverSinceTakeover reports whether the Goal has been on another machine since this runtime root last took
// ownership from the root with this id. That root may then have taken it back, which is no sign of a restored server.
func (env *Env) hasHandedOverSinceTakeover(from string) bool {
	outcomes, _ := env.Folder.Outcomes() // manifest verify reports those that cannot be read
	var tookOver time.Time
	for _, o := range outcomes {
		if fact.PreviousOwner(o.Facts) == from {
			tookOver = o.At
		}
	}
	return slices.ContainsFunc(transferlog.History(env.Folder), func(r *transferlog.Record) bool {
		return r.State == transferlog.Returned && r.At.After(tookOver)
	})
}
