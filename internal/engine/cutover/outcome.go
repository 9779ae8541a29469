package cutover

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

func (f *Flow) outcomeStore() storeops.Outcomes { return storeops.Outcomes{Goal: f.Goal()} }

// findCompletionInManifests returns the manifest that records this operation as completed, if any. A command
// leaves such a manifest without an outcome if it is killed just before it stores the outcome. The manifests
// of earlier migrations are searched too, since a new migration may have begun since.
func (op Operation) findCompletionInManifests(seen observe.State) (manifest.Snapshot, error) {
	if m := seen.Snapshot.Manifest; m != nil && m.StepOf(op.Principal, op.OperationID) != nil {
		return seen.Snapshot, nil
	}
	for _, id := range observe.ClosedMigrationIDs(seen) {
		if m := seen.Snapshot.Manifest; m != nil && m.MigrationID == id {
			continue // an export is open for as long as it is current
		}
		snap, err := op.f.Folder.LoadClosed(id)
		if err != nil || snap.Manifest != nil && snap.Manifest.StepOf(op.Principal, op.OperationID) != nil {
			return snap, err
		}
	}
	return manifest.Snapshot{}, nil
}

// storeCompletedOutcome stores and returns the outcome of a command that the manifest records as completed.
// After an abort, it first makes the previous migration's manifest current again, which can then
// still be used for a rollback.
func (op Operation) storeCompletedOutcome(ctx context.Context, run *run, phase manifest.Phase) (Result, error) {
	if err := op.f.Folder.Reinstate(run.m); err != nil {
		return Result{}, err
	}
	return op.storeSuccess(ctx, Result{
		MigrationID: run.m.MigrationID,
		Phase:       phase,
		Facts:       run.facts,
		Report:      run.report,
		Notes:       run.notes,
	})
}

// storeSuccess stores r as the outcome of a successful command, and returns it.
func (op Operation) storeSuccess(ctx context.Context, r Result) (Result, error) {
	err := op.storeOutcome(ctx, manifest.Outcome{
		MigrationID: r.MigrationID,
		Phase:       r.Phase,
		ReasonCode:  manifest.Done,
		Sentence:    "done",
		Facts:       r.Facts,
	})
	r.Command = op.Kind
	r.Status = "done"
	r.OperationID = op.OperationID
	return r, err
}

func (op Operation) storeRefusal(ctx context.Context, r *failure.Refusal) error {
	return op.storeOutcome(ctx, manifest.Outcome{
		Exit:       int(r.Kind),
		ReasonCode: r.Reason,
		Sentence:   r.Sentence,
		Holds:      r.Holds,
	})
}

// storeOutcome stores o as this operation's outcome, at the current time.
func (op Operation) storeOutcome(ctx context.Context, o manifest.Outcome) error {
	o.SchemaVersion = manifest.OutcomeSchema
	o.Command = op.Kind
	o.OperationID = op.OperationID
	o.Principal = op.Principal
	o.GoalID = op.GoalID
	o.Fingerprint = op.Fingerprint
	o.At = op.f.Now()
	return op.f.outcomeStore().Save(ctx, op.Command, o)
}

// storeErrorIfFinal stores err as the operation's outcome if it is a final refusal rather than a
// transient failure, and returns it. Callers use it only when the command has left nothing
// unfinished.
func (op Operation) storeErrorIfFinal(ctx context.Context, err error) error {
	refusal := failure.AsRefusal(err)
	if !refusal.Kind.IsFinal() {
		return err
	}
	return errors.Join(refusal, op.storeRefusal(ctx, refusal))
}

// replayOutcome returns the operation's stored outcome together with the Goal's current state, and
// changes nothing. Reusing an operation id with other arguments is a conflict. The boolean is false
// if no outcome is stored, so that the command has to run.
func (op Operation) replayOutcome(ctx context.Context) (Result, bool, error) {
	stored, err := op.f.outcomeStore().Find(ctx, op.Command, op.Fingerprint)
	if err != nil || stored == nil {
		return Result{}, err != nil, err
	}
	if stored.Fingerprint != op.Fingerprint || stored.Command != op.Kind {
		return Result{}, true, failure.Refuse(failure.KindConflict, "operation_identity_mismatch",
			"the operation id %s was already used for a different %s", op.OperationID, stored.Command)
	}
	m, err := op.loadManifestOfOutcome(stored)
	if err == nil && stored.Exit == 0 {
		err = op.checkStoreNotReplaced(ctx, m, stored.Facts)
	}
	if err != nil {
		return Result{}, true, err
	}
	result := Result{
		Command:     stored.Command,
		Status:      "replayed",
		OperationID: stored.OperationID,
		MigrationID: stored.MigrationID,
		Phase:       stored.Phase,
		Facts:       stored.Facts,
		Observed:    op.describeCurrentState(ctx),
	}
	if stored.Exit != 0 {
		// Earlier releases stored these suffixes as part of the sentence.
		cause := strings.TrimSuffix(strings.TrimSuffix(stored.Sentence, "; nothing was changed"), "; nothing was done")
		refusal := failure.Refuse(failure.Kind(stored.Exit), stored.ReasonCode, "%s", cause)
		refusal.Holds = stored.Holds
		return result, true, refusal
	}
	return result, true, nil
}

// replayOutcomeOrRefuse handles a command that may not run in this runtime root. If the operation has already
// run, here or on another host, it returns the stored outcome. Otherwise it returns refusalErr.
func (f *Flow) replayOutcomeOrRefuse(ctx context.Context, r request.Request, refusalErr error) (Result, error) {
	if op, err := f.newOperation(r); r.Execute && err == nil && f.authorize() == nil {
		if result, done, err := op.replayOutcome(ctx); done {
			return f.addNextSteps(ctx, r, result, err)
		}
	}
	return f.addNextSteps(ctx, r, Result{}, refusalErr)
}

// loadManifestOfOutcome returns the manifest of an outcome's migration, or nil if the outcome has
// none on this host. If the manifest contradicts the outcome, one of them was tampered with, and it
// returns an error.
func (op Operation) loadManifestOfOutcome(o *manifest.Outcome) (*manifest.Manifest, error) {
	if o.MigrationID == "" || o.Host != "" {
		return nil, nil
	}
	snap, err := op.f.Folder.Load()
	if err != nil {
		return nil, err
	}
	if snap.Manifest == nil || snap.Manifest.MigrationID != o.MigrationID {
		if snap, err = op.f.Folder.LoadClosed(o.MigrationID); err != nil {
			return nil, err
		}
	}
	contradiction := func(format string, args ...any) error {
		return &manifest.TamperedError{
			File:   "the outcome of operation " + o.OperationID,
			Detail: fmt.Sprintf(format, args...),
		}
	}
	if snap.Manifest == nil {
		return nil, contradiction("there is no manifest of migration %s", o.MigrationID)
	}
	if o.Command == request.CommandResume {
		return snap.Manifest, nil // resume completes another operation, and has no entry of its own
	}
	step := snap.Manifest.StepOf(o.Principal, o.OperationID)
	if step == nil || step.Command != o.Command || step.Fingerprint != o.Fingerprint {
		return nil, contradiction("the manifest of migration %s has no such step", o.MigrationID)
	}
	return snap.Manifest, nil
}

// describeCurrentState describes the Goal's current state, to be shown with a replayed outcome. A
// failure to read the state is reported as a fact and does not fail the replay.
func (op Operation) describeCurrentState(ctx context.Context) map[string]string {
	seen, err := op.f.ReadState(ctx)
	if err != nil {
		return map[string]string{"unreadable": failure.AsRefusal(err).Reason}
	}
	facts := map[string]string{"phase": string(seen.Snapshot.Phase()), "authority": string(seen.Verdict.Kind)}
	if seen.Verdict.Blocked {
		facts["authority"] = "none: " + seen.Verdict.Reason
	}
	if m := seen.Snapshot.Manifest; m != nil && m.Intent != nil {
		facts["unfinished"] = m.Intent.Command
	}
	return facts
}

func (f *Flow) newOperation(r request.Request) (Operation, error) {
	if r.OperationID == "" || r.PlanDigest == "" {
		return Operation{}, failure.Refuse(failure.KindUsage, "plan_required",
			"--execute needs --operation-id and --plan-digest of a preview; run %s without --execute first", r.Command)
	}
	if err := checkOperationID(r.OperationID); err != nil {
		return Operation{}, err
	}
	command := manifest.Command{
		Kind:        r.Command,
		OperationID: r.OperationID,
		Principal:   f.Principal,
		GoalID:      f.Place.GoalID(),
		Arguments:   request.Arguments(r),
	}
	fingerprint, err := command.Fingerprint()
	return Operation{f, command, fingerprint}, err
}

func parityOptionsToManifest(o parity.Options) manifest.Parity {
	return manifest.Parity{
		MinimumOperations: o.MinimumOperations,
		RequireEventKinds: o.RequireEventKinds,
		PageSizes:         o.PageSizes,
	}
}

func parityOptionsFromManifest(p manifest.Parity) parity.Options {
	return parity.Options{
		MinimumOperations: p.MinimumOperations,
		RequireEventKinds: p.RequireEventKinds,
		PageSizes:         p.PageSizes,
	}
}
