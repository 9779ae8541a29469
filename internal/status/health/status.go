package health

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Status is the state of a Goal. Health says whether agents can work; the rest describes the migration.
type Status struct {
	Health      Health
	Manifest    *manifest.Manifest
	Observation fence.Observation
	Position    states.Position
	Verdict     fence.Verdict // which store is the authority, and why
	State       string        // the Goal's state in one word
	// Tripped lists the retired stores that were written to after their retirement.
	Tripped []storeops.Violation
	// Nothing is set if no file of the Goal was found: its id may be mistyped.
	Nothing bool
	// Next lists the possible next commands, best first. Idle is set if all of them are optional.
	Next []states.NextStep
	Idle bool
}

// Examine returns the Goal's status at one moment, and changes nothing. After an error, Health.Answer is "unknown".
func Examine(ctx context.Context, env *observe.Env) (Status, error) {
	return AtOneMoment(ctx, env.Place, func(ctx context.Context) (s Status, err error) {
		defer askGivenUpServers(ctx, env)(&s)
		defer reportRecordedAddress(env, &s)
		return buildStatus(ctx, env, nil)
	})
}

// ExamineWithLoopX runs [CheckLoopX], including LoopX's dry run of a write, and then returns the status.
// A failed check is reported in Health, not as an error.
func ExamineWithLoopX(ctx context.Context, env *observe.Env) (Status, error) {
	return AtOneMoment(ctx, env.Place, func(ctx context.Context) (s Status, err error) {
		defer askGivenUpServers(ctx, env)(&s)
		defer reportRecordedAddress(env, &s)
		asking := *env
		asking.LoopX = env.LoopX.With(loopx.DryRunEachGoal)
		checked, err := CheckLoopX(ctx, &asking)
		if checked == nil && err != nil {
			return Status{Health: Unexamined(env.Place.GoalID(), err)}, err
		}
		return buildStatus(ctx, env, checked)
	})
}

// AtOneMoment repeats examine if a command changes the Goal meanwhile. If no examination gives an answer, the
// health is [Unexamined].
func AtOneMoment(
	ctx context.Context,
	place authority.Place,
	examine func(context.Context) (Status, error),
) (Status, error) {
	s, err := moment.Read(ctx, place, moment.BriefWait, examine)
	if s.Health.Answer == "" {
		s.Health = Unexamined(place.GoalID(), err)
	}
	return s, err
}

func buildStatus(ctx context.Context, env *observe.Env, freshReport *loopx.Report) (Status, error) {
	return AtOneMoment(ctx, env.Place, func(ctx context.Context) (Status, error) {
		return buildStatusOnce(ctx, env, freshReport)
	})
}

func buildStatusOnce(ctx context.Context, env *observe.Env, freshReport *loopx.Report) (Status, error) {
	running := env.FindRunningCommand()
	record, seen, err := env.Observe(ctx)
	if err != nil {
		return Status{Health: Unexamined(env.Place.GoalID(), err)}, err
	}
	if running = cmp.Or(env.FindRunningCommand(), running); observe.RunsMigrationSteps(running) {
		observe.IgnoreStoresBeingMoved(record, &seen)
	} else {
		env.FindDamage(ctx, record, &seen)
	}
	s, err := observation{env: env, record: record, facts: seen, freshReport: freshReport}.toStatus(ctx)
	if s.Nothing {
		return s, nil
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		s.Health = Unexamined(env.Place.GoalID(), err)
		s.Idle = false
	}
	if running != "" { // any other command would only wait for the running one
		s.Next = []states.NextStep{s.Position.Remedy("", request.Request{Command: "status"})}
		s.Idle = false
	}
	return s, err
}

// observation is what a status is derived from.
type observation struct {
	env         *observe.Env
	record      states.LoadedManifest
	facts       states.Facts
	database    reconcile.DatabaseCheck
	freshReport *loopx.Report // of a LoopX check that the caller has just run, or nil
}

func (o observation) state() observe.State {
	return observe.State{
		Snapshot:    manifest.Snapshot{Manifest: o.record.Manifest},
		Observation: o.facts.Observation,
		Verdict:     o.facts.Authority(),
	}
}

// toStatus first asks which database was observed, so that nothing is concluded from a wrong one.
func (o observation) toStatus(ctx context.Context) (Status, error) {
	isInServer := reconcile.IsInServer(o.env.Goal(), o.record.Manifest)
	if isInServer || o.hasDoubtfulServer() {
		o.database = preflight.AskDatabase(ctx, o.env.Goal(), o.record.Manifest, o.env.LoopX)
	}
	switch {
	case o.database.Err != nil && isInServer:
		return o.statusOfWrongDatabase(ctx), nil
	case o.database.Err != nil:
		return o.statusWithoutServer(ctx)
	}
	s, err := o.deriveStatus(ctx)
	if s.Health.err != nil || !isInServer {
		nameOtherAddresses(&s)
	}
	return s, err
}

// deriveStatus derives the Goal's state from what was observed, and runs the health checks.
func (o observation) deriveStatus(ctx context.Context) (s Status, err error) {
	env, record, seen := o.env, o.record, o.facts
	p := states.Locate(record, seen)
	s = Status{
		Health:      FromState(env.Place.GoalID(), p),
		Manifest:    record.Manifest,
		Observation: seen.Observation,
		Position:    p,
		Verdict:     p.Authority,
		State:       p.State(),
		Next:        p.NextSteps(),
		Idle:        p.Row().Idle,
	}
	s.Health.database = o.database
	if s.Nothing, err = env.IsUnknownGoal(seen.Observation); s.Nothing {
		s.Next = nil
		s.Idle = false
		s.Health = Unexamined(env.Place.GoalID(), GoalNotFoundError())
		s.Health.err = GoalNotFoundError()
		return s, nil
	}
	if err == nil {
		s.Tripped, err = findWritesToRetiredStore(ctx, env, &s, seen.A.Err)
		// The store with later work is no stray file.
		s.Tripped = slices.DeleteFunc(s.Tripped, func(t storeops.Violation) bool { return t.Where == seen.Outdated.Where })
	}
	if err == nil {
		examineHealth(ctx, env, &s, o.state(), o.freshReport)
	}
	return s, err
}

// GoalNotFoundError returns the refusal for a Goal of which no file was found.
func GoalNotFoundError() error {
	return failure.Refuse(failure.KindRefused, "goal_not_found",
		"the runtime root has no Goal with this id")
}

// findWritesToRetiredStore looks for commits that were added to the source after it was fenced or retired.
// Agents do not use that store, so a failure to read it is only a warning. sourceErr is from the source's last query.
func findWritesToRetiredStore(
	ctx context.Context,
	env *observe.Env,
	s *Status,
	sourceErr error,
) (violations []storeops.Violation, err error) {
	if _, isWrongShell := errors.AsType[*login.ShellError](sourceErr); isWrongShell {
		return nil, nil
	}
	m := s.Manifest
	if !errors.Is(sourceErr, reconcile.ErrLate) {
		violations, err = env.Goal().FindViolations(ctx, m, false)
	} else if m.UsesServer() && m.Source.Tenant != "" {
		err = sourceErr
	}
	if ctx.Err() != nil || !diagnosis.IsUnread(err) && !observe.IsOtherDatabase(err) {
		return violations, err
	}
	remedy := ""
	if m.Source.Tenant != "" && m.Phase == manifest.PhasePromoted {
		remedy = ". If that database has moved, " + reconcile.AdviseRecordingAddress("URL") +
			"; if it is gone for good, run " + spellGivingUpRollback(ctx, env)
	}
	switch {
	case m.Final():
	case errors.Is(err, reconcile.ErrLate):
		s.Health.warn(string(authority.ReasonReadUnavailable),
			"it is unknown whether a rollback is possible: the server that the Goal was migrated from did not answer within a second"+remedy)
	default:
		s.Health.warn("retired_store_lost",
			"the store that the Goal was migrated from cannot be read, so a rollback is not possible now: "+
				failure.AsRefusal(err).Sentence+remedy)
	}
	return nil, nil
}
