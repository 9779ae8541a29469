package cutover

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/versioned"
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
	Verdict     fence.Verdict // who the authority is
	State       string        // one word for where the Goal stands
	// Tripped names retired stores that somebody wrote to since.
	Tripped []side.Trip
	// Nothing is set where no file of such a Goal was found: its id may be mistyped.
	Nothing bool
	// Next lists the possible next steps, best first. Idle is set where nothing has to be done.
	Next []Way
	Idle bool
}

// Status examines the Goal and changes nothing. With an error, the answer of Health is "unknown".
func (f *Flow) Status(ctx context.Context) (Status, error) { return f.status(ctx, nil) }

// Check is Status after [Flow.CheckLoopX] with LoopX's dry run of a write. A check that fails is reported by
// Health, and is no error.
func (f *Flow) Check(ctx context.Context) (Status, error) {
	asking := *f
	asking.LoopX = f.LoopX.With(loopx.DryRunEachGoal)
	checked, err := asking.CheckLoopX(ctx)
	if checked == nil && err != nil {
		return Status{Health: Unexamined(f.Place.GoalID(), err)}, err
	}
	return f.status(ctx, checked)
}

func (f *Flow) status(ctx context.Context, checked *loopx.Report) (Status, error) {
	running := f.otherCommand()
	record, seen, err := f.observeConsistently(ctx)
	if err != nil {
		return Status{Health: Unexamined(f.Place.GoalID(), err)}, err
	}
	if running = cmp.Or(f.otherCommand(), running); isMove(running) {
		ignoreStoresInTransit(record, &seen)
	} else {
		f.findDamage(ctx, record, &seen)
	}
	p := position.Locate(record, seen)
	s := Status{Health: HealthOf(f.Place.GoalID(), p), Manifest: record.Manifest, Observation: seen.Observation, Position: p,
		Verdict: p.Authority, State: p.State(), Next: p.Ways(), Idle: p.Row().Idle}
	if s.Nothing, err = f.isUnknownGoal(seen.Observation); s.Nothing {
		s.Next, s.Idle, s.Health = nil, false, Unexamined(f.Place.GoalID(), goalNotFoundError())
		s.Health.err = goalNotFoundError()
		return s, nil
	}
	if err == nil {
		s.Tripped, err = f.Goal().Tripped(ctx, record.Manifest, false)
	}
	if err == nil {
		f.examineHealth(ctx, &s, Seen{Snapshot: manifest.Snapshot{Manifest: record.Manifest}, Observation: seen.Observation, Verdict: seen.Observation.Authority()}, checked)
		err = ctx.Err()
	}
	if err != nil {
		s.Health, s.Idle = Unexamined(f.Place.GoalID(), err), false
	}
	if running != "" { // any other command would only wait for it
		s.Next, s.Idle = []Way{p.Remedy("", Request{Command: "status"})}, false
	}
	return s, err
}

func goalNotFoundError() error {
	return hold.Refuse(hold.KindRefused, "goal_not_found",
		"the runtime root has no Goal with this id; for a Goal in Markdown files, give --registry or --state-file")
}

// currentPosition says where the Goal stands now.
func (f *Flow) currentPosition(ctx context.Context) (Position, error) {
	record, seen, err := f.observeConsistently(ctx)
	return position.Locate(record, seen), err
}

// checkOwnedAndConsistent refuses a command unless this runtime root owns the Goal and the heads of its copies fit together.
func (f *Flow) checkOwnedAndConsistent(ctx context.Context, r Request) error {
	if err := side.Leads(ctx, f.Goal(), storeMoves[r.Command]); err != nil {
		return err
	}
	p, err := f.currentPosition(ctx)
	if err != nil {
		return err
	}
	return p.Refusal(r)
}

// observeConsistently gathers what position.Locate needs. It takes no lock, and a migration that advances meanwhile would look
// like a restore, so it looks again if the manifest or the selector changed.
func (f *Flow) observeConsistently(ctx context.Context) (position.Record, position.Sight, error) {
	const tries = 20
	for try := 1; ; try++ {
		snap, unreadable := f.Folder.Load()
		if _, newer := errors.AsType[*versioned.NewerError](unreadable); newer {
			return position.Record{}, position.Sight{}, unreadable
		}
		record, seen, err := f.observeOnce(ctx, snap, unreadable)
		if err != nil || try == tries {
			return record, seen, err
		}
		if p := position.Locate(record, seen); p.Live() && p.Row().Idle {
			return record, seen, err
		}
		if now, _ := f.Folder.Load(); now.Digest == snap.Digest && bytes.Equal(fence.ReadSelector(f.Place).Text, seen.Selector.Text) {
			return record, seen, nil
		}
	}
}

// observeOnce reads selector and fence, and asks each store one question. err is why the manifest is unreadable.
func (f *Flow) observeOnce(ctx context.Context, snap manifest.Snapshot, err error) (position.Record, position.Sight, error) {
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
	_ = gateway.RecordOldTrail(f.Place, o.Authority().Identity) // status must work on a read-only disk
	if seen.Known, err = f.Folder.Known(); err != nil {
		return record, seen, err
	}
	if seen.Transfer, err = f.transferState(); err != nil {
		return record, seen, err
	}
	a, b := record.Stores(o)
	m := record.Manifest
	if m == nil || m.Source.Kind != a.Kind || m.Target.Kind != b.Kind {
		m = &manifest.Manifest{Source: a, Target: b, Lead: snap.Lead()} // what stands here is not what the record speaks of
	}
	if b.Kind != "" {
		seen.B = toGlance(g.Stands(ctx, m, side.Target), m.Target)
	}
	seen.A = toGlance(g.Stands(ctx, m, side.Source), m.Source) // second, so that a copy that follows it never looks longer
	if there := side.InServer(g, record.Manifest); !m.Served() && there.Tenant != "" {
		seen.Server = toGlance(g.Stands(ctx, &manifest.Manifest{Source: there, Lead: snap.Lead()}, side.Source), there)
		if seen.Server.Fence == "" {
			seen.Join = Target{Kind: there.Kind, Server: g.Live(there, side.AccessUntouched).Server, Tenant: there.Tenant}
		}
	}
	seen.Begin = f.suggestedMigration(a)
	return record, seen, nil
}

// suggestedMigration is what a migration of a store asks for: a target that suits it.
func (f *Flow) suggestedMigration(live manifest.Binding) Request {
	r := Request{To: Target{Kind: side.TargetOf(live.Kind)}}
	if r.WritersStopped = f.Goal().Store(&manifest.Manifest{Source: live}, side.Source).Traits().Files; r.WritersStopped {
		r.HandoffMode = side.SuggestMode(f.Goal())
	}
	return r
}

// toGlance says of a store what position.Locate wants to know.
func toGlance(s side.Stand, b manifest.Binding) position.Glance {
	places := map[side.Place]position.Where{side.OwnPlace: position.WhereHome, side.Staged: position.WhereStaged, side.Retired: position.WhereAside, side.Quarantine: position.WhereAside}
	g := position.Glance{Where: position.WhereNowhere, Name: s.Name, Asked: s.Asked, Err: s.Err, Identity: s.Identity, End: s.End, Fence: s.Fence, Lacks: s.Lacks, Lead: s.Lead, LeadName: s.LeadName, Went: s.Went, Mark: s.Mark, Other: s.Other, Ahead: s.Ahead,
		Missing: s.Missing, Rewound: s.Rewound, Superseded: s.Superseded}
	switch {
	case b.Elsewhere:
		g.Where = position.WhereOther
	case len(s.At) > 1:
		g.Where = position.WhereTwo
	case len(s.At) == 1:
		g.Where = places[s.At[0]]
	}
	return g
}

// addNextSteps says which ways lead on after a command, unless its answer names one. Why it was
// refused is known here, and nowhere else a next command is decided.
func (f *Flow) addNextSteps(ctx context.Context, r Request, result Result, err error) (Result, error) {
	if len(result.Next) > 0 {
		return result, err
	}
	reason, holds := manifest.Done, []hold.Hold(nil)
	if result.Status == "replayed" {
		reason = position.ReasonReplayed
	} else if err != nil {
		refusal := hold.AsRefusal(err)
		reason, holds = refusal.Reason, refusal.Holds
	}
	record, seen, failed := f.observeConsistently(context.WithoutCancel(ctx))
	if failed != nil {
		return result, err // what cannot be seen now takes nothing from the answer
	}
	executed := ""
	if r.Execute && result.Status != "replayed" {
		executed = r.Command
	}
	f.findDamageAfterCommand(ctx, executed, err, record, &seen)
	p := position.Locate(record, seen)
	if newest := p.Newest(); r.Execute && err == nil && reason == manifest.Done && newest.Cursor != 0 {
		_ = side.Remember(context.WithoutCancel(ctx), f.Goal(), newest) // where it cannot be kept, a loss of commits is not noticed
	}
	idle := p.Row().Idle || r.Command == CommandAdopt && p.Live() && p.Record == position.RecordNone // nobody asked for a migration
	result.Agents = p.Agents()
	result.Next, result.Idle = p.After(r, reason, holds...).Ways(), err == nil && reason == manifest.Done && idle
	return result, err
}
