package cutover

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Deed is a command that changes something beside the line: it has no intent on record, since
// its whole effect is one durable change that names its operation.
type Deed struct {
	// Plan says what would be done. It changes nothing.
	Plan func(context.Context) (Plan, error)
	// Found is the result of an earlier run that died between its effect and its outcome, nil
	// for none. It is nil itself for a deed that can be done again.
	Found func(context.Context, Operation) (*Result, error)
	Do    func(context.Context, Operation) (Result, error)
}

// Operation is a command that is executed.
type Operation struct {
	f *Flow
	manifest.Command
	Fingerprint authority.Digest
}

// Once previews or executes a deed, by the protocol of every command that changes something.
func (f *Flow) Once(ctx context.Context, r Request, d Deed) (Result, error) {
	if err := f.admitRequest(r); err != nil {
		return Result{}, err
	}
	var result Result
	var err error
	if r.Execute {
		result, err = f.executeGuarded(ctx, r, func(op Operation) (Result, error) {
			return op.executeOnce(ctx, r, d)
		})
	} else if plan, failed := d.Plan(ctx); failed != nil {
		err = failed
	} else if denied, failed := side.Denied(f.Goal(), f.Principal); failed != nil {
		err = failed
	} else {
		result, err = f.previewResult(r, plan, denied...)
	}
	return f.addNextSteps(ctx, r, result, err)
}

func (op Operation) executeOnce(ctx context.Context, r Request, d Deed) (Result, error) {
	if d.Found != nil {
		if found, err := d.Found(ctx, op); err != nil {
			return Result{}, err
		} else if found != nil {
			return op.storeSuccess(ctx, *found)
		}
	}
	plan, err := d.Plan(ctx)
	if err == nil {
		err = errors.Join(Held(plan), SamePlan(plan, r))
	}
	if err != nil {
		return Result{}, op.storeIfFinal(ctx, err)
	}
	result, err := d.Do(ctx, op)
	if err != nil {
		if result.begunOperation == "" && !hold.AsRefusal(err).Kind.Decided() {
			result.begunOperation = op.OperationID
		}
		return Result{begunOperation: result.begunOperation, Effect: result.Effect}, op.storeIfFinalRefusal(ctx, err)
	}
	return op.storeSuccess(ctx, result)
}

// storeIfFinalRefusal stores what was decided against a command. An error of a store is passing trouble,
// whatever it is: the same command tries again.
func (op Operation) storeIfFinalRefusal(ctx context.Context, err error) error {
	var decided *hold.Refusal
	if !errors.As(err, &decided) {
		return err
	}
	return op.storeIfFinal(ctx, decided)
}

// previewResult is what the preview of a plan answers: what stands against it, and the request that
// executes it. More holds come before all others: to clear these would not lead on.
func (f *Flow) previewResult(r Request, plan Plan, more ...hold.Hold) (Result, error) {
	digest, err := plan.Digest()
	if err != nil {
		return Result{}, err
	}
	for _, a := range r.Accept {
		if !slices.ContainsFunc(plan.Holds, func(h hold.Hold) bool { return h.Code == a.Hold }) {
			plan.Notes = append(plan.Notes, Note{"Warning", "--accept " + a.Hold + " is not needed here"})
		}
	}
	for _, flag := range request.Ignored(r) {
		plan.Notes = append(plan.Notes, Note{"Warning", flag + " has no effect on " + r.Command})
	}
	plan.Holds = append(more, plan.Holds...)
	result := Result{Command: r.Command, Status: "preview", OperationID: r.OperationID, MigrationID: plan.MigrationID,
		Phase: plan.Phase, Plan: &plan, PlanDigest: digest, Report: plan.report}
	if err := errors.Join(Held(plan), side.Unqualified(plan.report)); err != nil {
		return result, err
	}
	r.Execute, r.PlanDigest = true, digest
	result.Next = []Way{{Do: r}}
	return result, nil
}

// PreviewCopy answers the preview of a command that works beside any record: who may run it was
// asked before.
func (f *Flow) PreviewCopy(r Request, plan Plan) (Result, error) {
	result, err := f.previewResult(r, plan)
	result.Phase = ""
	return result, err
}
