package follow

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Import runs an import and then follows the source until ctx ends or r.For has passed. The import
// itself runs only once: repeating the request continues from the last commit that was copied.
func Import(ctx context.Context, flow *cutover.Flow, r request.Request, show func(Stand)) (cutover.Result, error) {
	initial := r
	if r.Execute {
		initial.For = 0
	}
	result, err := flow.Run(ctx, initial)
	if err != nil || !r.Execute {
		return result, err
	}
	f := &Follower{Flow: flow, Migration: result.MigrationID, Show: show, For: r.For}
	progress, err := f.Run(ctx)
	result.Status, result.Observed = "done", nil
	if err != nil {
		result.Status = "ended"
	}
	result.Facts = map[string]string{"followed_since": progress.Since.String(), "copied_through": progress.Proved.String(),
		"source_cursor": progress.Source.String(), "behind": strconv.FormatUint(progress.Behind(), 10)}
	if err == nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = ctx.Err() // the command's timeout expired, which unlike the end of r.For is an error
	}
	return withNextSteps(ctx, flow, r, result, err), err
}

// withNextSteps adds the Goal's phase and next steps to the result after following has stopped.
func withNextSteps(ctx context.Context, flow *cutover.Flow, r request.Request, result cutover.Result, err error) cutover.Result {
	s, failed := flow.Status(context.WithoutCancel(ctx))
	if failed != nil {
		return result // the result is still valid without next steps
	}
	result.Phase, result.Next, result.Idle = s.Position.Phase, s.Next, false
	if err != nil {
		refusal := failure.AsRefusal(err)
		result.Next = s.Position.AfterRefusal(r, refusal).NextSteps()
		if refusal.Reason == "history_rewritten" && s.Manifest != nil {
			result.Next = adviseSavingCopiedCommits(flow, s, result.Next)
		}
	}
	return result
}

// adviseSavingCopiedCommits corrects the steps after the source has lost commits that the candidate has.
func adviseSavingCopiedCommits(flow *cutover.Flow, s health.Status, steps []states.NextStep) []states.NextStep {
	for i := range steps {
		if steps[i].Do.Command == request.CommandAbort { // the source may have as many commits again
			steps[i].Loses = reason.LosesWithCopy
		}
	}
	target := flow.Goal().Endpoint(s.Manifest, storeops.Target)
	candidate, err := target.Ref(storeops.Staged, driver.AccessReadOnly)
	isDatabase := candidate.Path != "" && !target.Traits().HasNoFence
	if err != nil || s.Manifest.Source.Tenant == "" || !isDatabase {
		return steps
	}
	restore := request.Request{Command: "restore", Backup: candidate.Path}
	steps = slices.DeleteFunc(steps, func(w states.NextStep) bool { return w.Do.Command == restore.Command })
	return slices.Insert(steps, 0, s.Position.Remedy("stop the agents, so that the server can get them back", restore))
}
