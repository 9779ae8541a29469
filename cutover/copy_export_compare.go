package cutover

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// The commands in this file store no outcome, because the copy or archive itself shows how far they came. A
// repeated operation continues its own unfinished copy, and leaves its finished copy unchanged. It never
// touches the copy of another operation.

// CopyAlone copies a history from one store to another outside any migration, for rehearsals and inspection.
// It uses no fence and no manifest, and does not change the authority. The target's identity is derived from
// the operation id. The command that a preview suggests in Result.Next has no --from flag: only the caller
// knows what the user typed for the source.
func (f *Flow) CopyAlone(ctx context.Context, r Request, from, to side.Ref) (Result, error) {
	err := f.Goal().SuitsCopy(to)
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
		Place:     Target{Path: to.Path, Tenant: to.Tenant}.Place(),
	}
	plan, err := planStandaloneCopy(ctx, f, r, from, target, "copy every transaction into the store given by --to",
		"verify the copy in full and compare the logical digests",
		"the authority, its fences and the manifest are not changed")
	if err != nil {
		return Result{}, err
	}
	if !r.Execute {
		r.Through = plan.Source.Cursor // the source may take more commits before the execution
		return f.PreviewCopy(r, plan)
	}
	if err := errors.Join(Held(plan), SamePlan(plan, r)); err != nil {
		return Result{}, err
	}
	g := f.Goal()
	source, err := g.Prove(ctx, from, nil, authority.Bookmark{})
	if err != nil {
		return Result{}, err
	}
	result := Result{
		Command:     r.Command,
		Status:      "done",
		OperationID: r.OperationID,
		Facts: map[string]string{
			"copied_through": source.End.Cursor.String(),
			"logical_digest": source.Logical.String(),
			"store_identity": string(to.Identity),
		},
	}
	there, err := g.Prove(ctx, to, nil, authority.Bookmark{})
	if err == nil && there.Identity == to.Identity && bootstrap.Done(source.Lineage, there.Lineage) == nil {
		result.Status = "replayed"
		return result, nil
	}
	return result, copyAndVerify(ctx, *g, from, to)
}

// copyAndVerify copies a history and verifies the copy. It reports a failure after the first write
// as copy_unfinished.
func copyAndVerify(ctx context.Context, g side.Goal, from, to side.Ref) error {
	var written atomic.Bool
	caller := g
	g.Watch = func(p side.Progress) { written.Store(true); caller.Tell(p) }
	copied, err := g.CopyInto(ctx, side.Rows{From: from}, to)
	// A target with another history is refused before a row is added to it.
	if _, foreign := errors.AsType[*bootstrap.DivergedError](err); foreign || err != nil && !written.Load() {
		return err
	}
	if err != nil {
		return unfinishedCopyError(err, "the copy in "+to.Kind.Called()+" is incomplete and must not be used")
	}
	verified, err := g.Prove(ctx, to, nil, authority.Bookmark{})
	if err == nil {
		err = bootstrap.Done(copied, verified.Lineage)
	}
	return unfinishedCopyError(err, "the copy in "+to.Kind.Called()+" was written but is not verified")
}

// unfinishedCopyError wraps the error of a copy that failed after it wrote to the target. leftoverText tells
// the user what remains there. An interruption keeps its exit status.
func unfinishedCopyError(err error, leftoverText string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return &hold.Refusal{
			Kind:     hold.KindInterrupted,
			Reason:   "interrupted",
			Sentence: "stopped: " + leftoverText,
			Err:      err,
		}
	}
	return &hold.Refusal{
		Kind:     hold.KindUnproved,
		Reason:   "copy_unfinished",
		Sentence: hold.AsRefusal(err).Sentence + "; " + leftoverText,
		Err:      err,
	}
}

// planStandaloneCopy plans a copy outside any migration, and records the source's newest commit in the plan.
// The copy will contain at least that commit, and may contain later ones.
func planStandaloneCopy(
	ctx context.Context,
	f *Flow,
	r Request,
	from side.Ref,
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
		return p, hold.Refuse(hold.KindUsage, "plan_required",
			"--execute needs --operation-id and --plan-digest of a preview; run %s without --execute first", r.Command)
	}
	target := manifest.Binding{
		Kind:     to.Kind,
		Identity: to.Identity,
		Tenant:   to.Tenant,
		Cursor:   to.Cursor,
	}
	found, err := side.ProveLive(ctx, f.Goal(), from, target, r.Through)
	p.Source = PlanSide{Kind: from.Kind, Identity: found.Identity}
	p.pinCommit(&p.Source, found.At)
	p.Holds = found.Oversized
	hold.Sort(p.Holds)
	return p, err
}

// ExportArchive writes a store's history as LoopX's portable archive, without changing the
// authority. If path already holds an archive of the same history, it is only verified.
func (f *Flow) ExportArchive(ctx context.Context, r Request, from side.Ref, path string) (Result, error) {
	target := PlanSide{Kind: "archive", Elsewhere: true, Place: Target{Path: path}.Place()}
	plan, err := planStandaloneCopy(ctx, f, r, from, target,
		"write every transaction as one line of an archive, and read all of it back",
		"the authority, its fences and the manifest are not changed")
	if err != nil {
		return Result{}, err
	}
	if !r.Execute {
		r.Through = plan.Source.Cursor // the source may take more commits before the execution
		return f.PreviewCopy(r, plan)
	}
	if err := SamePlan(plan, r); err != nil {
		return Result{}, err
	}
	status := "done"
	seal := export.Seal{}
	_, before := os.Lstat(path)
	err = f.Goal().With(ctx, from, func(store side.History) error {
		seal, err = export.WriteArchive(ctx, path, pinnedSource{store, plan.Source.Cursor})
		return err
	})
	if errors.Is(err, fs.ErrExist) {
		status = "replayed"
		seal, err = export.ProveArchive(ctx, path)
		end := seal.Lineage.End
		isPlanned := end.Revision == plan.Source.Revision &&
			end.Cursor == plan.Source.Cursor &&
			seal.Lineage.Logical == plan.Source.Logical
		if err == nil && !isPlanned {
			err = hold.Refuse(hold.KindConflict, "archive_exists",
				"there is already another archive; nothing is ever overwritten")
		}
	} else if _, after := os.Lstat(path); before != nil && after == nil {
		err = unfinishedCopyError(err, "the archive was written but is not verified")
	}
	if err != nil {
		return Result{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return Result{}, err
	}
	return Result{
		Command:     r.Command,
		Status:      status,
		OperationID: r.OperationID,
		Facts: map[string]string{
			"archive_sha256": seal.SHA256.String(),
			"cursor":         seal.Lineage.End.Cursor.String(),
			"logical_digest": seal.Lineage.Logical.String(),
			"bytes":          strconv.FormatInt(info.Size(), 10),
		},
	}, nil
}

// pinnedSource presents a store as if its history ended at the commit that a plan pinned.
type pinnedSource struct {
	side.History
	through authority.Cursor
}

func (s pinnedSource) Load(ctx context.Context) (authority.Head, error) {
	head, err := s.History.Load(ctx)
	if err != nil || head.Cursor == s.through {
		return head, err
	}
	page, err := s.Scan(ctx, s.through-1, 1)
	if err != nil || len(page.Transactions) == 0 {
		changed := hold.Refuse(hold.KindConflict, "plan_changed", "the history no longer has cursor %s", s.through)
		return head, cmp.Or(err, error(changed))
	}
	pinned := page.Transactions[0]
	return authority.Head{Cursor: pinned.Cursor, Revision: pinned.Revision, Projection: pinned.Projection}, nil
}

// CompareAlone compares two stores outside any migration, and records nothing.
func (f *Flow) CompareAlone(ctx context.Context, options ParityOptions, left, right side.Ref) (Report, error) {
	return side.Patiently(ctx, right, func(right side.Ref) (Report, error) { // agents may be writing to either
		return side.Patiently(ctx, left, func(left side.Ref) (Report, error) {
			return f.Goal().Compare(ctx, options, []string{"left", "right"}, left, right)
		})
	})
}
