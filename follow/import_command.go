package follow

import (
	"context"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
)

// Import runs an import and then follows the source until ctx ends or r.For has passed. The import
// itself runs only once: repeating the request continues from the last commit that was copied.
func Import(ctx context.Context, flow *cutover.Flow, r cutover.Request, show func(Stand)) (cutover.Result, error) {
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
func withNextSteps(ctx context.Context, flow *cutover.Flow, r cutover.Request, result cutover.Result, err error) cutover.Result {
	s, failed := flow.Status(context.WithoutCancel(ctx))
	if failed != nil {
		return result // the result is still valid without next steps
	}
	result.Phase, result.Next, result.Idle = s.Manifest.Phase, s.Next, false
	if err != nil {
		refusal := hold.AsRefusal(err)
		result.Next = s.Position.AfterRefusal(r, refusal).NextSteps()
	}
	return result
}
