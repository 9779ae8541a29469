package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// manifestReader derives the attempts that one manifest records. It reads the steps and not the phase, because a
// restore or an adoption closes any manifest as aborted.
type manifestReader struct {
	m         *manifest.Manifest
	outcomes  []manifest.Outcome
	now       time.Time
	isCurrent bool
}

func (r manifestReader) attempts() []Attempt {
	var migrations, rollbacks []Attempt
	var lastUndone manifest.Undone
	for _, u := range r.m.Undone {
		switch {
		case !endsAttempt(u):
		case u.Command == "rollback" || r.m.Promotion != nil && u.At.After(r.m.Promotion.PublishedAt):
			rollbacks = append(rollbacks, r.undoneAttempt(Rollback, u))
		default:
			migrations = append(migrations, r.undoneAttempt(Migration, u))
			lastUndone = u
		}
	}
	steps := r.stepsOfLastMigration(lastUndone.At)
	abort := r.findStep(manifest.PhaseAborted)
	switch {
	case len(steps) == 0 && abort != nil && lastUndone.Why == manifest.GivenUp:
		r.addAbort(&migrations[len(migrations)-1], *abort)
	case len(steps) > 0 || r.m.Fence != nil || r.m.Intent != nil:
		migrations = append(migrations, r.lastMigration(steps, abort))
	}
	if r.m.Rollback != nil || r.m.Intent != nil && r.m.Intent.Command == "rollback" {
		rollbacks = append(rollbacks, r.lastRollback())
	}
	return append(migrations, rollbacks...)
}

// endsAttempt is false for an interrupted stage, such as import, after which the same attempt went on.
func endsAttempt(u manifest.Undone) bool {
	return !u.FrozenAt.IsZero() || slices.Contains([]string{"cutover", "freeze", "rollback"}, u.Command)
}

func (r manifestReader) newAttempt(action string, operations ...string) Attempt {
	a := Attempt{Action: action, MigrationID: r.m.MigrationID, From: r.m.Source.Kind, To: r.m.Target.Kind}
	if action == Rollback {
		a.From = r.m.Target.Kind
		a.To = r.m.Source.Kind
	}
	for _, accepted := range r.m.Accepted {
		wasTyped := accepted.Hold != hold.WritersRunning // the program supplies that reason
		isNew := !slices.Contains(a.Reasons, accepted.Reason)
		if wasTyped && isNew && slices.Contains(operations, accepted.OperationID) {
			a.Reasons = append(a.Reasons, accepted.Reason)
		}
	}
	return a
}

func (r manifestReader) undoneAttempt(action string, u manifest.Undone) Attempt {
	a := r.newAttempt(action, u.OperationID)
	a.At = u.At
	a.Result = Undone
	a.ReasonCode = u.Why
	if u.Why == manifest.GivenUp {
		a.Result = Aborted
		a.ReasonCode = interrupted
	}
	if !u.FrozenAt.IsZero() {
		a.At = u.FrozenAt
		a.DowntimeMillis = millisBetween(u.FrozenAt, u.At)
	}
	for _, o := range r.outcomes {
		if o.OperationID == u.OperationID && o.Exit != 0 {
			a.Principal = o.Principal
		}
	}
	return a
}

// stepsOfLastMigration returns the finished stages of the attempt that began at or after a time.
func (r manifestReader) stepsOfLastMigration(since time.Time) (steps []manifest.Step) {
	stages := []string{"cutover", "freeze", "import", "compare", "promote"}
	for _, s := range r.m.Steps {
		if slices.Contains(stages, s.Command) && !s.StartedAt.Before(since) {
			steps = append(steps, s)
		}
	}
	return steps
}

// findStep returns the first step that ended in a phase, or nil.
func (r manifestReader) findStep(phase manifest.Phase) *manifest.Step {
	if i := slices.IndexFunc(r.m.Steps, func(s manifest.Step) bool { return s.Phase == phase }); i >= 0 {
		return &r.m.Steps[i]
	}
	return nil
}

func (r manifestReader) lastMigration(steps []manifest.Step, abort *manifest.Step) Attempt {
	a := r.beginAttempt(Migration, steps)
	promotion := r.m.Promotion
	// The step of an export ends in the phase of a rollback.
	isFinished := r.findStep(manifest.PhasePromoted) != nil || r.findStep(manifest.PhaseRolledBack) != nil
	switch {
	case abort != nil:
		r.addAbort(&a, *abort)
	case promotion != nil && (isFinished || !r.isCurrent):
		a.Result = Done
		a.DowntimeMillis = &promotion.StallMillis
	case promotion != nil:
		a.Result = Unfinished
		a.DowntimeMillis = &promotion.StallMillis
	case r.m.Fence != nil:
		r.leaveOpen(&a, r.m.Fence.FrozenAt)
	default:
		r.leaveOpen(&a, time.Time{})
	}
	return a
}

func (r manifestReader) lastRollback() Attempt {
	back := cmp.Or(r.m.Rollback, &manifest.Rollback{})
	if step := r.findStep(manifest.PhaseRolledBack); step != nil {
		a := r.beginAttempt(Rollback, []manifest.Step{*step})
		a.Result = Done
		a.DowntimeMillis = &back.StallMillis
		return a
	}
	a := r.beginAttempt(Rollback, nil)
	r.leaveOpen(&a, back.FrozenAt)
	if !back.RestoredAt.IsZero() {
		a.Frozen = false
		a.DowntimeMillis = millisBetween(back.FrozenAt, back.RestoredAt)
	}
	return a
}

// beginAttempt describes who began an attempt and when, from its finished steps or else from the unfinished command.
func (r manifestReader) beginAttempt(action string, steps []manifest.Step) Attempt {
	if intent := r.m.Intent; len(steps) == 0 && intent != nil {
		steps = []manifest.Step{{OperationID: intent.OperationID, Principal: intent.Principal, StartedAt: intent.At}}
	}
	var operations []string
	for _, s := range steps {
		operations = append(operations, s.OperationID)
	}
	a := r.newAttempt(action, operations...)
	switch {
	case len(steps) > 0:
		a.At = steps[0].StartedAt
		a.Principal = steps[0].Principal
	case action == Rollback:
		a.At = r.m.Rollback.FrozenAt
	default:
		a.At = r.m.Fence.FrozenAt
	}
	if slices.ContainsFunc(steps, func(s manifest.Step) bool { return !s.ResumedAt.IsZero() }) {
		a.ReasonCode = interrupted
	}
	return a
}

// addAbort ends a migration with the step that aborted it.
func (r manifestReader) addAbort(a *Attempt, abort manifest.Step) {
	a.Result = Aborted
	a.AbortedBy = abort.Principal
	if fence := r.m.Fence; fence != nil {
		a.DowntimeMillis = millisBetween(fence.FrozenAt, abort.FinishedAt)
		if fence.FrozenAt.Before(a.At) {
			a.At = fence.FrozenAt
		}
	}
	for _, u := range r.m.Undone {
		if u.Why == manifest.GivenUp && !u.At.Before(a.At) {
			a.ReasonCode = interrupted
		}
	}
	for _, o := range r.outcomes {
		foundDifference := o.Exit == int(failure.KindDiffers) || o.ReasonCode == "candidate_diverged"
		if foundDifference && !o.At.Before(a.At) && !o.At.After(abort.FinishedAt) {
			a.ReasonCode = o.ReasonCode
		}
	}
	if len(r.m.Incidents) > 0 {
		a.ReasonCode = r.m.Incidents[0].Code
	}
}

// leaveOpen completes an attempt whose end is not recorded. In a closed manifest, a restore or an adoption ended it.
func (r manifestReader) leaveOpen(a *Attempt, frozenAt time.Time) {
	if !r.isCurrent {
		a.Result = Aborted
		return
	}
	a.Result = Unfinished
	if !frozenAt.IsZero() {
		a.Frozen = true
		a.DowntimeMillis = millisBetween(frozenAt, r.now)
	}
}

func millisBetween(from, until time.Time) *int64 {
	millis := max(0, until.Sub(from).Milliseconds())
	return &millis
}
