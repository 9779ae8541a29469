package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/engine/storecopy"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// The commands in this file store no outcome, because the copy or archive itself shows how far they came. A
// repeated operation continues its own unfinished copy, and leaves its finished copy unchanged. It never
// touches the copy of another operation.

// CopyAlone copies a history from one store to another outside any migration, for rehearsals and inspection.
// It uses no fence and no manifest, and does not change the authority. The target's identity is derived from
// the operation id. The command that a preview suggests in Result.Next has no --from flag: only the caller
// knows what the user typed for the source.
func (f *Flow) CopyAlone(ctx context.Context, r request.Request, from, to driver.Ref) (Result, error) {
	err := f.Goal().CheckCopyTarget(to)
	if err == nil {
		to.Identity, err = f.Goal().CopyIdentity(ctx, to, r.OperationID)
	}
	if err != nil {
		return Result{}, err
	}
	target := PlanSide{
		Kind:      to.Kind,
		Identity:  to.Identity,
		Tenant:    to.Tenant,
		Elsewhere: true,
		Place:     request.Target{Path: to.Path, Tenant: to.Tenant}.LocationDigest(),
	}
	plan, err := planStandaloneCopy(ctx, f, r, from, target, "copy every transaction into the store given by --to",
		human.StepVerifyCopy,
		human.StepKeepAuthority)
	if err != nil {
		return Result{}, err
	}
	if !r.Execute {
		r.Through = plan.Source.Cursor // the source may take more commits before the execution
		return f.PreviewCopy(r, plan)
	}
	if err := errors.Join(CheckHolds(plan), CheckSamePlan(plan, r)); err != nil {
		return Result{}, err
	}
	copied, err := storecopy.ToStore(ctx, f.Goal(), from, to)
	if copied.Facts == nil {
		return Result{}, err
	}
	return newResult(r, copied.Status, copied.Facts), err
}

// planStandaloneCopy plans a copy outside any migration, and records the source's newest commit in the plan.
// The copy will contain at least that commit, and may contain later ones.
func planStandaloneCopy(
	ctx context.Context,
	f *Flow,
	r request.Request,
	from driver.Ref,
	to PlanSide,
	effects ...string,
) (Plan, error) {
	p := Plan{
		SchemaVersion: PlanSchema,
		Command:       r.Command,
		GoalID:        from.Goal,
		OperationID:   r.OperationID,
		Target:        to,
		Effects:       effects,
	}
	if r.Execute && (r.OperationID == "" || r.PlanDigest == "") {
		return p, failure.Refuse(failure.KindUsage, "plan_required",
			"--execute needs --operation-id and --plan-digest of a preview; run %s without --execute first", r.Command)
	}
	target := manifest.Binding{
		Kind:     to.Kind,
		Identity: to.Identity,
		Tenant:   to.Tenant,
		Cursor:   to.Cursor,
	}
	found, err := storeops.VerifyLive(ctx, f.Goal(), from, target, r.Through)
	p.Source = PlanSide{Kind: from.Kind, Identity: found.Identity}
	p.pinCommit(&p.Source, found.At)
	p.Holds = found.Oversized
	hold.Sort(p.Holds)
	return p, err
}

// ExportArchive writes a store's history as LoopX's portable archive, without changing the
// authority. If path already holds an archive of the same history, it is only verified.
func (f *Flow) ExportArchive(ctx context.Context, r request.Request, from driver.Ref, path string) (Result, error) {
	target := PlanSide{Kind: "archive", Elsewhere: true, Place: request.Target{Path: path}.LocationDigest()}
	plan, err := planStandaloneCopy(ctx, f, r, from, target,
		"write every transaction as one line of an archive, and read all of it back",
		human.StepKeepAuthority)
	if err != nil {
		return Result{}, err
	}
	if !r.Execute {
		r.Through = plan.Source.Cursor // the source may take more commits before the execution
		return f.PreviewCopy(r, plan)
	}
	if err := CheckSamePlan(plan, r); err != nil {
		return Result{}, err
	}
	pin := plan.Source
	pinned := manifest.Binding{Cursor: pin.Cursor, Revision: pin.Revision, LogicalDigest: pin.Logical}
	written, err := storecopy.ToArchive(ctx, f.Goal(), from, path, pinned)
	if err != nil {
		return Result{}, err
	}
	return newResult(r, written.Status, written.Facts), nil
}

// CompareAlone compares two stores outside any migration, and records nothing.
func (f *Flow) CompareAlone(ctx context.Context, options parity.Options, left, right driver.Ref) (parity.Report, error) {
	return storeops.ReadWithFallback(ctx, right, func(right driver.Ref) (parity.Report, error) { // agents may be writing to either
		return storeops.ReadWithFallback(ctx, left, func(left driver.Ref) (parity.Report, error) {
			return f.Goal().Compare(ctx, options, []string{"left", "right"}, left, right)
		})
	})
}
