package cutover

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Action is a command that runs through [Flow.Once] instead of the migration steps, such as grant, adopt or
// restore. The manifest does not record that such a command has begun. To survive a crash, the command must
// therefore make a single durable change, be safe to repeat, or record its own progress.
type Action struct {
	// Plan says what would be done. It changes nothing.
	Plan func(context.Context) (Plan, error)
	// Found detects an earlier run that made the change but was killed before it stored the outcome. It
	// returns that run's result, or nil if there was no such run. The field may be left nil if the command is
	// safe to repeat.
	Found func(context.Context, Operation) (*Result, error)
	Do    func(context.Context, Operation) (Result, error)
}

// Operation identifies one execution of a command: its operation id, its user and the fingerprint
// of its arguments.
type Operation struct {
	f *Flow
	manifest.Command
	Fingerprint authority.Digest
}

// Once previews or executes the command d. An execution checks the grant, replays a stored outcome
// if there is one, takes the operator lock, requires the previewed plan, and stores the outcome.
func (f *Flow) Once(ctx context.Context, r request.Request, d Action) (Result, error) {
	if err := f.validateAndSetDefaults(r); err != nil {
		return Result{}, err
	}
	var result Result
	var err error
	if r.Execute {
		result, err = f.executeUnderOperatorLock(ctx, r, func(op Operation) (Result, error) {
			return op.executeAndStoreOutcome(ctx, r, d)
		})
	} else if plan, failed := f.planAction(ctx, r, d); failed != nil {
		err = failed
	} else if denied, failed := storeops.PermissionHolds(f.Goal(), f.Principal); failed != nil {
		err = failed
	} else {
		result, err = f.buildPreviewResult(r, plan, denied...)
	}
	return f.addNextSteps(ctx, r, result, err)
}

func (op Operation) executeAndStoreOutcome(ctx context.Context, r request.Request, d Action) (Result, error) {
	if d.Found != nil {
		if found, err := d.Found(ctx, op); err != nil {
			return Result{}, err
		} else if found != nil {
			return op.storeSuccess(ctx, *found)
		}
	}
	plan, err := op.f.planAction(ctx, r, d)
	if err == nil {
		err = errors.Join(CheckHolds(plan), CheckSamePlan(plan, r))
	}
	if err != nil {
		return Result{}, op.storeErrorIfFinal(ctx, err)
	}
	result, err := d.Do(ctx, op)
	if err != nil {
		if result.begunOperation == "" && !failure.AsRefusal(err).Kind.IsFinal() {
			result.begunOperation = op.OperationID
		}
		return Result{begunOperation: result.begunOperation, Effect: result.Effect}, op.storeExplicitRefusal(ctx, err)
	}
	return op.storeSuccess(ctx, result)
}

// storeExplicitRefusal stores err as the operation's outcome if it contains a *failure.Refusal that is final. It
// never stores a plain error from a journal or database, so that the same command can be retried after one.
func (op Operation) storeExplicitRefusal(ctx context.Context, err error) error {
	var decided *failure.Refusal
	if !errors.As(err, &decided) {
		return err
	}
	return op.storeErrorIfFinal(ctx, decided)
}

// buildPreviewResult builds a preview's result: the plan, its holds, and the command that executes it. It
// lists extraHolds first, because resolving the plan's own holds would not help while those remain.
func (f *Flow) buildPreviewResult(r request.Request, plan Plan, extraHolds ...hold.Hold) (Result, error) {
	digest, err := plan.Digest()
	if err != nil {
		return Result{}, err
	}
	for _, a := range r.Accept {
		if !slices.ContainsFunc(plan.Holds, func(h hold.Hold) bool { return h.Code == a.Hold }) {
			plan.Notes = append(plan.Notes, Note{human.WarningLabel, "--accept " + a.Hold + " is not needed here"})
		}
	}
	for _, flag := range request.Ignored(r) {
		plan.Notes = append(plan.Notes, Note{human.WarningLabel, flag + " has no effect on " + r.Command})
	}
	plan.Holds = append(extraHolds, plan.Holds...)
	result := Result{
		Command:     r.Command,
		Status:      "preview",
		OperationID: r.OperationID,
		MigrationID: plan.MigrationID,
		Phase:       plan.Phase,
		Plan:        &plan,
		PlanDigest:  digest,
		Report:      plan.report,
	}
	if err := errors.Join(CheckHolds(plan), plan.damageToCopy, storeops.CheckParityPassed(plan.report)); err != nil {
		return result, err
	}
	if err := checkDowntimeMayFit(plan, r.MaxStall); err != nil {
		result.fittingLimit = plan.fittingLimit
		return result, err
	}
	r.Execute = true
	r.PlanDigest = digest
	result.Next = []states.NextStep{{Do: r}}
	return result, nil
}

// PreviewCopy builds the preview's result for a command outside any migration, such as a copy or an
// export. It does not check the grant; the caller does.
func (f *Flow) PreviewCopy(r request.Request, plan Plan) (Result, error) {
	result, err := f.buildPreviewResult(r, plan)
	result.Phase = ""
	return result, err
}

// foundResult returns the result of an earlier run that has left these facts, or nil if there are none.
func foundResult(facts map[string]string, err error) (*Result, error) {
	if facts == nil {
		return nil, err
	}
	return &Result{Facts: facts}, err
}
