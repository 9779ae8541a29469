package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/records"
	"github.com/loopx-project/loopx-migrate/internal/records/versioned"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/internal/stores/moment"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// Status is the state of a Goal. Health says whether agents can work; the rest describes the migration.
type Status struct {
	Health      Health
	Manifest    *manifest.Manifest
	Observation fence.Observation
	Position    Position
	Verdict     fence.Verdict // which store is the authority, and why
	State       string        // the Goal's state in one word
	// Tripped lists the retired stores that were written to after their retirement.
	Tripped []side.Trip
	// Nothing is set if no file of the Goal was found: its id may be mistyped.
	Nothing bool
	// Next lists the possible next commands, best first. Idle is set if all of them are optional.
	Next []Way
	Idle bool
}

// Status examines the Goal at one moment, and changes nothing. If it returns an error, Health.Answer is "unknown".
func (f *Flow) Status(ctx context.Context) (Status, error) {
	return f.examineAtOneMoment(ctx, func(ctx context.Context) (s Status, err error) {
		defer f.askGivenUpServers(ctx)(&s)
		defer f.checkRecordedAddress(ctx, &s)
		return f.buildStatus(ctx, nil)
	})
}

// Check runs [Flow.CheckLoopX], including LoopX's dry run of a write, and then returns the status.
// A failed check is reported in Health, not as an error.
func (f *Flow) Check(ctx context.Context) (Status, error) {
	return f.examineAtOneMoment(ctx, func(ctx context.Context) (s Status, err error) {
		defer f.askGivenUpServers(ctx)(&s)
		defer f.checkRecordedAddress(ctx, &s)
		asking := *f
		asking.LoopX = f.LoopX.With(loopx.DryRunEachGoal)
		checked, err := asking.CheckLoopX(ctx)
		if checked == nil && err != nil {
			return Status{Health: Unexamined(f.Place.GoalID(), err)}, err
		}
		return f.buildStatus(ctx, checked)
	})
}

func (f *Flow) examineAtOneMoment(ctx context.Context, examine func(context.Context) (Status, error)) (Status, error) {
	s, err := moment.Read(ctx, f.Place, moment.BriefWait, examine)
	if s.Health.Answer == "" {
		s.Health = Unexamined(f.Place.GoalID(), err)
	}
	return s, err
}

func (f *Flow) buildStatus(ctx context.Context, freshReport *loopx.Report) (Status, error) {
	return f.examineAtOneMoment(ctx, func(ctx context.Context) (Status, error) {
		return f.buildStatusOnce(ctx, freshReport)
	})
}

func (f *Flow) buildStatusOnce(ctx context.Context, freshReport *loopx.Report) (Status, error) {
	running := f.findRunningCommand()
	record, seen, err := f.observeGoal(ctx)
	if err != nil {
		return Status{Health: Unexamined(f.Place.GoalID(), err)}, err
	}
	if running = cmp.Or(f.findRunningCommand(), running); runsMigrationSteps(running) {
		ignoreStoresBeingMoved(record, &seen)
	} else {
		f.findDamage(ctx, record, &seen)
	}
	s, err := f.deriveStatus(ctx, record, seen, freshReport)
	if s.Nothing {
		return s, nil
	}
	if !reconcile.IsInServer(f.Goal(), record.Manifest) {
		s, err = f.takeSecondLookAtUnselectedServer(ctx, s, err, record, seen, freshReport)
	} else if err == nil {
		f.takeSecondLook(ctx, &s, record, seen)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		s.Health = Unexamined(f.Place.GoalID(), err)
		s.Idle = false
	}
	if running != "" { // any other command would only wait for the running one
		s.Next = []Way{s.Position.Remedy("", Request{Command: "status"})}
		s.Idle = false
	}
	return s, err
}

// deriveStatus derives the Goal's state from what was observed, and runs the health checks.
func (f *Flow) deriveStatus(
	ctx context.Context,
	record position.Record,
	seen position.Sight,
	freshReport *loopx.Report,
) (s Status, err error) {
	p := position.Locate(record, seen)
	s = Status{
		Health:      HealthOf(f.Place.GoalID(), p),
		Manifest:    record.Manifest,
		Observation: seen.Observation,
		Position:    p,
		Verdict:     p.Authority,
		State:       p.State(),
		Next:        p.Ways(),
		Idle:        p.Row().Idle,
	}
	if s.Nothing, err = f.isUnknownGoal(seen.Observation); s.Nothing {
		s.Next = nil
		s.Idle = false
		s.Health = Unexamined(f.Place.GoalID(), goalNotFoundError())
		s.Health.err = goalNotFoundError()
		return s, nil
	}
	if err == nil {
		s.Tripped, err = f.findWritesToRetiredStore(ctx, &s, seen.A.Err)
		// The store with later work is no stray file.
		s.Tripped = slices.DeleteFunc(s.Tripped, func(t side.Trip) bool { return t.Where == seen.Outdated.Where })
	}
	if err == nil {
		current := Seen{
			Snapshot:    manifest.Snapshot{Manifest: record.Manifest},
			Observation: seen.Observation,
			Verdict:     seen.Observation.Authority(),
		}
		f.examineHealth(ctx, &s, current, freshReport)
	}
	return s, err
}

func goalNotFoundError() error {
	return hold.Refuse(hold.KindRefused, "goal_not_found",
		"the runtime root has no Goal with this id")
}

// readGoalState reads the Goal's current state.
func (f *Flow) readGoalState(ctx context.Context) (Position, error) {
	record, seen, err := f.observeGoal(ctx)
	return position.Locate(record, seen), err
}

// checkOwnedAndConsistent refuses a command unless this runtime root owns the Goal and the manifest
// and the stores agree on its history.
func (f *Flow) checkOwnedAndConsistent(ctx context.Context, r Request) error {
	if err := side.Leads(ctx, f.Goal(), movingCommands[r.Command]); err != nil {
		return err
	}
	p, err := f.readGoalState(ctx)
	if err != nil {
		return err
	}
	return p.Refusal(r)
}

// observeGoal gathers, at one moment, the facts from which position.Locate derives the Goal's state.
func (f *Flow) observeGoal(ctx context.Context) (record position.Record, seen position.Sight, err error) {
	seen, err = moment.Read(ctx, f.Place, moment.BriefWait, func(ctx context.Context) (s position.Sight, err error) {
		record, s, err = f.observeGoalOnce(ctx)
		return s, err
	})
	return record, seen, err
}

// observeGoalOnce reads the manifest, the selector, the fences and the newest commit of each store.
func (f *Flow) observeGoalOnce(ctx context.Context) (position.Record, position.Sight, error) {
	snap, err := f.Folder.Load()
	if _, newer := errors.AsType[*versioned.NewerError](err); newer {
		return position.Record{}, position.Sight{}, err
	}
	record := position.Record{Manifest: snap.Manifest, Err: err}
	if err != nil {
		record.Manifest = nil
	}
	g := f.Goal()
	o, err := g.Observe(ctx)
	if err != nil {
		return record, position.Sight{}, err
	}
	seen := position.Sight{Observation: o}
	// A service of release 0.4.0 recorded its last commit only in its audit trail. Copy that commit to
	// seen.json, so that its loss is noticed. An error is ignored, because status must work on a read-only
	// disk.
	_ = gateway.RecordOldTrail(f.Place, o.Authority().Identity)
	if seen.Known, err = f.Folder.Known(); err != nil {
		return record, seen, err
	}
	if seen.Transfer, err = f.restoreOrHandOverState(); err != nil {
		return record, seen, err
	}
	a, b := record.Stores(o)
	m := record.Manifest
	if m == nil || m.Source.Kind != a.Kind || m.Target.Kind != b.Kind {
		m = &manifest.Manifest{Source: a, Target: b} // the manifest is missing or describes other stores
	}
	observe := newStoreObserver(ctx, g, record.Manifest, seen)
	if b.Kind != "" {
		seen.B = observe(m, side.Target, m.Target)
	}
	// Read second, so that a copy in progress never looks longer than its source.
	seen.A = observe(m, side.Source, m.Source)
	if there := side.InServer(g, record.Manifest); !m.Served() && there.Tenant != "" {
		seen.Server = observe(&manifest.Manifest{Source: there}, side.Source, there)
		f.classifyServerCopy(g, there, &seen)
	}
	for _, store := range []*position.Glance{&seen.A, &seen.B, &seen.Server} {
		f.discountGivenUpRows(store, o)
		if store.Superseded && store.Fence != "" && f.hasHandedOverSinceTakeover(store.Lead) {
			store.Superseded = false
		}
	}
	seen.AdoptedServer = record.Manifest == nil && a.Tenant != "" && reconcile.OwnsGoalIn(g, nil, a)
	if seen.Root.ID != "" { // only a root that has used a server has an id
		for _, former := range reconcile.ListFormerServers(g, record.Manifest) {
			seen.FormerServer = max(seen.FormerServer, former.Cursor)
		}
	}
	seen.Begin = f.suggestedMigration(a)
	stores := storeComparison{g: g, m: record.Manifest, ends: m, seen: seen, state: position.Locate(record, seen)}
	seen.Outdated, err = stores.findOutdatedStore(ctx)
	return record, seen, err
}

// classifyServerCopy decides what the configured server's copy means for a Goal whose manifest names no server.
func (f *Flow) classifyServerCopy(g *side.Goal, there manifest.Binding, seen *position.Sight) {
	// Ignore a server that was given up and has come back under another address.
	if records.IsLostIdentity(f.Folder, seen.Server.Identity, there.Tenant) {
		seen.Server = position.Glance{}
	} else if seen.Server.Fence == "" {
		seen.Join = Target{
			Kind:   there.Kind,
			Server: g.Live(there, side.AccessUntouched).Server,
			Tenant: there.Tenant,
		}
	}
}

// discountGivenUpRows reports a server's fenced rows like quarantined ones if the owner has given them up, so that
// their cursor is not compared with the authority's.
func (f *Flow) discountGivenUpRows(store *position.Glance, o fence.Observation) {
	if store.Lead == "" || store.End.Cursor == 0 || store.Identity == o.Authority().Identity {
		return
	}
	rows := authority.Glance{Identity: store.Identity, Fence: store.Fence, End: store.End}
	if reconcile.IsServerCopyGivenUp(f.Goal(), rows) {
		store.End = authority.Applied{}
	}
}

// suggestedMigration returns the target and the options to suggest for migrating the given store.
func (f *Flow) suggestedMigration(live manifest.Binding) Request {
	r := Request{To: Target{Kind: side.TargetOf(live.Kind)}}
	r.WritersStopped = f.Goal().Store(&manifest.Manifest{Source: live}, side.Source).Traits().Files
	if r.WritersStopped {
		r.HandoffMode = side.SuggestMode(f.Goal())
	}
	return r
}

// toPositionObservation converts an observation of a store into the form that position.Locate
// takes.
func toPositionObservation(s side.Stand, b manifest.Binding) position.Glance {
	places := map[side.Place]position.Where{
		side.OwnPlace:   position.WhereHome,
		side.Staged:     position.WhereStaged,
		side.Retired:    position.WhereAside,
		side.Quarantine: position.WhereAside,
	}
	g := position.Glance{
		Where:      position.WhereNowhere,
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
		g.Where = position.WhereOther
	case s.Err != nil && !s.Asked:
		g.Where = position.WhereUnasked
	case len(s.At) > 1:
		g.Where = position.WhereTwo
	case len(s.At) == 1:
		g.Where = places[s.At[0]]
	}
	return g
}

// addNextSteps fills in the result's next commands, unless it already has some. Package position chooses them
// from the Goal's current state and the reason for any refusal. After a successful execution, addNextSteps
// also records the newest commit, so that a later loss of commits is noticed.
func (f *Flow) addNextSteps(ctx context.Context, r Request, result Result, err error) (Result, error) {
	if len(result.Next) > 0 {
		return result, err
	}
	ending := &hold.Refusal{Reason: manifest.Done}
	if result.Status == "replayed" {
		ending.Reason = position.ReasonReplayed
	} else if err != nil {
		ending = hold.AsRefusal(err)
	}
	succeeded := ending.Reason == manifest.Done
	record, seen, failed := f.observeGoal(context.WithoutCancel(ctx))
	if failed != nil {
		return result, err // the result is valid without next commands
	}
	// The Goal's state is that command's work in progress.
	if ending.Reason == "lock_timeout" && f.findRunningCommand() != "" {
		p := position.Locate(record, seen)
		retry := p.Remedy("wait until that process has finished", r)
		retry.Ends = r.To.Kind
		result.Agents = p.Agents()
		result.Next = []Way{retry}
		return result, err
	}
	executed := ""
	if r.Execute && result.Status != "replayed" {
		executed = r.Command
	}
	f.findDamageAfterCommand(ctx, executed, err, record, &seen)
	p := position.Locate(record, seen)
	if newest := p.Newest(); r.Execute && succeeded && newest.Cursor != 0 {
		// If this fails, a later loss of commits may go unnoticed.
		_ = side.Remember(context.WithoutCancel(ctx), f.Goal(), newest)
	}
	// A rollback from a lost server runs as an adoption.
	adopted := r.Command == CommandAdopt || r.Command == CommandRollback
	// Do not urge a migration after adopt.
	idle := p.Row().Idle || adopted && p.Live() && p.Record == position.RecordNone
	result.Agents = p.Agents()
	result.Next = p.AfterRefusal(r, ending).Ways()
	result.Idle = succeeded && idle
	return result, err
}
