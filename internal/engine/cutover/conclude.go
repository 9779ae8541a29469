package cutover

import (
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// finalStatusTimeout limits how long Conclude examines the Goal after the command was interrupted
// or timed out.
const finalStatusTimeout = 4 * time.Second

// Conclude completes the result of a command with the Goal's health and, after a failure, with what
// the command changed. migrate.Goal calls it. It also works after ctx has ended.
func (f *Flow) Conclude(ctx context.Context, r request.Request, result Result, err error) (Result, error) {
	isPreview := err == nil && result.Plan != nil
	isUsageError := err != nil && failure.AsRefusal(err).Kind == failure.KindUsage
	if isPreview || isUsageError {
		return result, err
	}
	statusCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(finalStatusTimeout, stop) })()
	checked := result.LoopX
	if result.Plan != nil {
		checked = nil // a preview's report describes the planned store, not the current one
	}
	s, statusErr := health.ExamineAfterCommand(statusCtx, f.env(), r, checked, err)
	h := s.Health
	// LoopX was not asked about a turn, or did not tell.
	if result.LoopX != nil && !result.LoopX.Turn.Given && h.Answer == health.Yes {
		h.Summary = health.SummarizeWithoutTurn(h)
	}
	result.Health = &h
	result.Agents = h.Agents
	if shell := health.DatabaseOf(h).Err; shell != nil && shell.OnlyHookLogsIn { // the server is not lost
		result.Next = slices.DeleteFunc(slices.Clone(result.Next), givesUpServer)
	}
	if err == nil {
		return withStatusSteps(r, result, s), nil
	}
	return failedCommand{f, r, s, statusErr}.finish(ctx, statusCtx, result, err)
}

func givesUpServer(step states.NextStep) bool {
	return reconcile.Accepts(step.Do.Accept, reason.ServerLost)
}

// withStatusSteps gives a successful result the status's next steps if the Goal is otherwise idle and has a problem
// that stops agents. Otherwise the command's own suggestion stays: the next step of an open migration, or a rollback
// after a finished one.
func withStatusSteps(r request.Request, result Result, s health.Status) Result {
	isIdleButStopped := !s.Idle && s.Position.Row().Idle && result.Health.Answer == health.No
	if result.Idle && isIdleButStopped {
		result.Next = s.Next
		result.Idle = false
	} else if health.MayShowGivenUpWork(r, *result.Health) {
		const remedy = "copy the state file, if you want to repeat the work that only it shows"
		result.Next = []states.NextStep{s.Position.Remedy(remedy, request.Request{Command: CommandProject})}
		result.Idle = false
	}
	return result
}

// addNextSteps fills in the result's next commands, unless it already has some. Package states chooses them
// from the Goal's current state and the reason for any refusal. After a successful execution, addNextSteps
// also records the newest commit, so that a later loss of commits is noticed.
func (f *Flow) addNextSteps(ctx context.Context, r request.Request, result Result, err error) (Result, error) {
	if len(result.Next) > 0 {
		return result, err
	}
	ending := &failure.Refusal{Reason: manifest.Done}
	if result.Status == "replayed" {
		ending.Reason = states.ReasonReplayed
	} else if err != nil {
		ending = failure.AsRefusal(err)
	}
	succeeded := ending.Reason == manifest.Done
	record, seen, failed := f.env().Observe(context.WithoutCancel(ctx))
	if failed != nil {
		return result, err // the result is valid without next commands
	}
	// The Goal's state is that command's work in progress.
	if ending.Reason == "lock_timeout" && f.env().FindRunningCommand() != "" {
		p := states.Locate(record, seen)
		retry := p.Remedy("wait until that process has finished", r)
		retry.Ends = r.To.Kind
		result.Agents = p.Agents()
		result.Next = []states.NextStep{retry}
		return result, err
	}
	executed := ""
	if r.Execute && result.Status != "replayed" {
		executed = r.Command
	}
	f.env().FindDamageAfterCommand(ctx, executed, err, record, &seen)
	p := states.Locate(record, seen)
	// A detached copy is about to get a database of its own, which may be older.
	if newest := p.Newest(); r.Execute && succeeded && newest.Cursor != 0 && !r.Detach {
		f.recordSeenCommit(context.WithoutCancel(ctx), newest)
	}
	// A rollback from a lost server runs as an adoption.
	adopted := r.Command == request.CommandAdopt || r.Command == request.CommandRollback
	// Do not urge a migration after adopt.
	idle := p.Row().Idle || adopted && p.Live() && p.Record == states.ManifestNone
	result.Agents = p.Agents()
	result.Next = p.AfterRefusal(r, ending).NextSteps()
	result.Idle = succeeded && idle
	return result, err
}

// recordSeenCommit skips a commit that may be in a copy of the database, since agents would be refused for lacking it.
func (f *Flow) recordSeenCommit(ctx context.Context, newest manifest.Seen) {
	g := f.Goal()
	if !reconcile.MayReadCopy(ctx, g) {
		_ = storeops.SaveLastSeen(ctx, g, newest) // if this fails, a later loss of commits may go unnoticed
	}
}
