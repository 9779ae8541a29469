package adopt

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Adoptions is the preview or the result of adopt --all for the Goals of a registry.
type Adoptions struct {
	Holds  []GoalHold
	Plans  []cutover.Plan // one for each Goal that has something to adopt
	Digest string         // covers the plans of all Goals
	// Next is the request to run next, or nil after an execution.
	Next *request.Request
	// Adopted is how many Goals were adopted.
	Adopted int

	// copyFolders has, for each Goal with missing commits that are not accepted, the folder of its local copy.
	copyFolders []string
}

// GoalHold is a hold of one Goal.
type GoalHold struct {
	Goal string
	hold.Hold
}

// RunAll previews or executes adopt for each of the Goals that has something to adopt. An
// execution covers exactly the Goals that the preview listed, and each of their holds must be
// accepted.
func RunAll(ctx context.Context, ids []string, flows func(id string) (*cutover.Flow, error), r request.Request) (*Adoptions, error) {
	var all Adoptions
	var executions []func() error
	var digests []string
	next := request.Request{Command: r.Command, OperationID: r.OperationID, Accept: r.Accept}
	for _, id := range ids {
		flow, err := flows(id)
		if err != nil {
			return nil, err
		}
		request, plan, err := previewAdoption(ctx, flow, r)
		if err != nil {
			return nil, nameGoalInError(id, err)
		}
		if plan == nil {
			continue
		}
		all.Plans = append(all.Plans, *plan)
		for _, h := range plan.Holds {
			all.Holds = append(all.Holds, GoalHold{id, h})
			if !h.Accepted && !isAccepted(next.Accept, h) {
				next.Accept = append(next.Accept, manifest.Accepted{Hold: h.Code, Record: h.Record})
			}
			if known, _ := flow.Folder.Known(); isLoss(h) && !h.Accepted && known.LocalCopy != "" {
				all.copyFolders = append(all.copyFolders, filepath.Dir(known.LocalCopy))
			}
		}
		digests = append(digests, id, request.PlanDigest)
		executions = append(executions, func() error { _, err := Run(ctx, flow, request); return err })
	}
	if len(executions) == 0 {
		return nil, failure.Refuse(failure.KindRefused, "nothing_to_adopt", "no Goal in the registry has anything to adopt").
			WithRemedy(reason.NothingToDo)
	}
	sum, err := manifest.DigestOf(digests)
	if err != nil {
		return nil, err
	}
	all.Digest = "sha256:" + sum.String()
	return all.previewOrExecute(r, next, executions)
}

// previewOrExecute adopts the Goals if the request accepts every hold and has the digest of the
// preview. For a preview, or while a hold is not accepted, it only sets all.Next to the request that
// the operator should run next.
func (all *Adoptions) previewOrExecute(r, next request.Request, executions []func() error) (*Adoptions, error) {
	switch {
	case len(next.Accept) > len(r.Accept):
		next.OperationID, all.Next = "", &next
		code := next.Accept[len(r.Accept)].Hold
		refusal := failure.Refuse(failure.KindRefused, code, "each hold must be accepted, with your name and a reason")
		if folders := all.copyFolders; len(folders) > 1 && slices.Min(folders) == slices.Max(folders) {
			restore := cmdline.Shell([]string{"loopx-migrate", "restore", folders[0], "--all", "--confirm"})
			return all, refusal.WithRemedy("if this host's local copies have those commits, run `" + restore + "` first")
		}
		for _, h := range all.Holds {
			if h.Code == hold.CommitsMissing && h.Remedy != "" && !h.Accepted {
				return all, refusal.WithRemedy(h.Remedy)
			}
		}
		return all, refusal
	case !r.Execute:
		next.Execute, next.PlanDigest, all.Next = true, all.Digest, &next
		return all, nil
	case r.PlanDigest != all.Digest:
		return nil, failure.Refuse(failure.KindConflict, "plan_changed", "the Goals have changed since the preview")
	}
	for _, adopt := range executions {
		if err := adopt(); err != nil {
			return all, err
		}
		all.Adopted++
	}
	return all, nil
}

// previewAdoption previews adopt for one Goal. It returns the plan and the request that executes
// it, which keeps only the acceptances that match this Goal's holds. The plan is nil if there is
// nothing to adopt.
func previewAdoption(ctx context.Context, flow *cutover.Flow, r request.Request) (request.Request, *cutover.Plan, error) {
	r.Execute, r.PlanDigest = false, ""
	wanted := r.Accept
	r.Accept = nil
	result, err := Run(ctx, flow, r)
	if result.Plan == nil && hasNothingToAdopt(flow, err) {
		return r, nil, nil
	}
	if result.Plan == nil {
		return r, nil, err
	}
	for _, h := range result.Plan.Holds {
		for _, a := range wanted {
			if a.Hold == h.Code && a.Record == h.Record {
				r.Accept = append(r.Accept, a)
			}
		}
	}
	if result, err = Run(ctx, flow, r); result.Plan == nil {
		return r, nil, err
	}
	r.Execute, r.PlanDigest = true, result.PlanDigest
	return r, result.Plan, nil
}

// hasNothingToAdopt reports whether a refusal only says that all is well. A host that uses another's Goal is refused as
// a stranger then. A copied runtime root gets the same refusal, but has to act on it.
func hasNothingToAdopt(flow *cutover.Flow, err error) bool {
	refusal, isRefusal := errors.AsType[*failure.Refusal](err)
	if isRefusal && refusal.Reason == hold.LedElsewhere {
		_, isCopied, err := flow.Folder.Root()
		return err == nil && !isCopied
	}
	return isRefusal && refusal.Reason == "nothing_to_adopt"
}

// nameGoalInError puts the id into the sentence, since a screen does not show what an error is wrapped in.
func nameGoalInError(id string, err error) error {
	refusal, isRefusal := errors.AsType[*failure.Refusal](err)
	if !isRefusal {
		return fmt.Errorf("Goal %s: %w", id, err)
	}
	named := *refusal
	named.Sentence = "for " + id + ", " + refusal.Sentence
	return &named
}

func isAccepted(accepted []manifest.Accepted, h hold.Hold) bool {
	return slices.ContainsFunc(accepted, func(a manifest.Accepted) bool {
		return a.Hold == h.Code && a.Record == h.Record
	})
}
