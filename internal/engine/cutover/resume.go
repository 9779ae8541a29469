package cutover

import (
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Resume previews or executes the rest of an interrupted command. That command is finished under
// its original operation id, so that a retry of it gets the outcome.
func (f *Flow) Resume(ctx context.Context, r request.Request) (Result, error) {
	r.Command = request.CommandResume
	if _, err := f.checkOwnedAndConsistent(ctx, r); err != nil {
		return f.replayOutcomeOrRefuse(ctx, r, err)
	}
	before, _ := f.Folder.Load() // planResume reports an unreadable manifest
	result, err := f.Once(ctx, r, Action{
		Plan: func(ctx context.Context) (Plan, error) { return f.planResume(ctx, r) },
		Do:   func(ctx context.Context, _ Operation) (Result, error) { return f.executeResume(ctx, r) },
	})
	wasMigrating := before.Manifest != nil && before.Manifest.Intent != nil && before.Manifest.Rollback == nil
	if err == nil && wasMigrating {
		result.Notes = append(result.Notes, f.renderStateFileAfterImport(ctx, r, result)...)
	}
	keepOptionsOfUndoneCommand(result.Next, before.Manifest)
	return f.addLoopXCompatibility(ctx, r, result, err)
}

// keepOptionsOfUndoneCommand updates the suggested next steps after a resume. If one of them repeats the
// command that was interrupted, it gets that command's original options from manifest m. m may be nil.
func keepOptionsOfUndoneCommand(next []states.NextStep, m *manifest.Manifest) {
	for i := range next {
		if do := &next[i].Do; m != nil && m.Intent != nil && do.Command == m.Intent.Command {
			do.MaxStall = max(do.MaxStall, time.Duration(m.Intent.MaxStallMillis)*time.Millisecond)
			if m.Export != nil {
				do.To = request.Target{Kind: m.Source.Kind}
				next[i].Ends = m.Source.Kind
			}
			do.Parity = parityOptionsFromManifest(m.Intent.Parity)
			if m.Mode != nil && do.Command != request.CommandRollback {
				do.HandoffMode = m.Mode.To
			}
		}
	}
}

// planResume plans to finish the interrupted command. If there is none, it plans to repair a
// mismatch between the manifest, the selector and the fences.
func (f *Flow) planResume(ctx context.Context, r request.Request) (Plan, error) {
	seen, err := f.ReadState(ctx)
	if err != nil {
		return Plan{}, err
	}
	if err := f.RequireManifest(seen.Snapshot.Manifest); err != nil {
		return Plan{}, err
	}
	m := seen.Snapshot.Manifest
	p := planner{f, seen, r}.newPlan()
	if m != nil && m.Intent != nil {
		p.Effects = []string{"finish " + m.Intent.Command + ", begun by operation " + m.Intent.OperationID}
		return p, f.useRecordedStateFile(seen, r)
	}
	current, err := f.env().ReadState(ctx)
	if err != nil {
		return Plan{}, err
	}
	repair := current.NeededFix()
	isOpen := m != nil && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted
	if repair == states.FixNothing && isOpen {
		return Plan{}, failure.Refuse(failure.KindRefused, "nothing_to_resume",
			"its move to %s is unfinished, but needs its next command and not resume", m.Target.Kind.Called())
	}
	if repair == states.FixNothing {
		return Plan{}, nothingToResumeError()
	}
	p.Effects = []string{repairEffects[repair]}
	return p, f.useRecordedStateFile(seen, r)
}

func (f *Flow) executeResume(ctx context.Context, r request.Request) (Result, error) {
	snap, err := f.Folder.Load()
	if err != nil {
		return Result{}, err
	}
	if snap.Manifest == nil { // only a leftover fence is repaired without a manifest
		current, err := f.env().ReadState(ctx)
		if err != nil {
			return Result{}, err
		}
		if current.NeededFix() != states.FixFence {
			return Result{}, nothingToResumeError()
		}
		return f.liftFenceFromAuthority(ctx)
	}
	if snap.Manifest.Intent == nil {
		run := f.newRun(snap, r)
		err := errors.Join(run.repairInconsistency(ctx), run.releaseLoopXLocks())
		return Result{MigrationID: run.m.MigrationID, Phase: run.m.Phase, Facts: run.facts}, err
	}
	intent := *snap.Manifest.Intent
	interrupted := request.Request{
		Command:     intent.Command,
		OperationID: intent.OperationID,
		Execute:     true,
		PlanDigest:  "sha256:" + intent.PlanDigest.String(),
		Parity:      parityOptionsFromManifest(intent.Parity),
		MaxStall:    time.Duration(intent.MaxStallMillis) * time.Millisecond,
	}
	id := manifest.Command{
		Kind:        intent.Command,
		OperationID: intent.OperationID,
		Principal:   intent.Principal,
		GoalID:      f.Place.GoalID(),
	}
	return Operation{f, id, intent.Fingerprint}.executeSteps(ctx, migrationCommands()[intent.Command], interrupted)
}
