package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/failure/ending"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/stores/writable"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// finalStatusTimeout limits how long Conclude examines the Goal after the command was interrupted
// or timed out.
const finalStatusTimeout = 4 * time.Second

// Conclude completes the result of a command with the Goal's health and, after a failure, with what
// the command changed. migrate.Goal calls it. It also works after ctx has ended.
func (f *Flow) Conclude(ctx context.Context, r Request, result Result, err error) (Result, error) {
	isPreview := err == nil && result.Plan != nil
	isUsageError := err != nil && hold.AsRefusal(err).Kind == hold.KindUsage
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
	s, statusErr := f.buildStatus(statusCtx, checked)
	f.applyDamageToHealth(statusCtx, r, &s, err)
	doubtHealthAfterFullServer(&s, err)
	h := s.Health
	// LoopX was not asked about a turn, or did not tell.
	if result.LoopX != nil && !result.LoopX.Turn.Given && h.Answer == yes {
		h.Summary = "agents can write to " + h.describeGoal()
	}
	result.Health = &h
	result.Agents = h.Agents
	if err == nil {
		return withStatusSteps(r, result, s), nil
	}
	h.Summary = summarizeAfterFailure(s, h, hold.AsRefusal(err))
	if _, done := errors.AsType[stoppedCheckError](err); done {
		result.Next = []Way{s.Position.Remedy("", Request{Command: "status", CheckLoopX: true})}
		return result, err
	}
	result, err = f.blameShell(statusCtx, r, s, result, err)
	if checked.Unusable() && result.Phase == manifest.PhaseRolledBack && statusErr == nil {
		result.Next = s.Next // the repair of LoopX, and not the migration that was just undone
	}
	if r.Follow && result.Facts["copied_through"] != "" {
		result.Effect = "the copy made so far is kept"
	} else if result.begunOperation != "" {
		r.OperationID = result.begunOperation
		result.Effect = cmp.Or(ending.Effect(r, s.Manifest, s.Position), result.Effect)
		if _, runsSteps := migrationCommands()[r.Command]; statusErr != nil || !runsSteps {
			unfinished := "the " + position.Noun(r.Command) + " did not finish, and may have changed something"
			result.Effect = cmp.Or(result.Effect, unfinished)
		}
	}
	// A signal can make the command fail with an unrelated error, so report any error after a signal as an
	// interruption. Keep the original error if the operator has to act: the Goal is unwritable, a command is
	// unfinished, or LoopX cannot use the Goal.
	stopped := hold.AsRefusal(err).Kind == hold.KindInterrupted ||
		s.Position.Live() && s.Position.Walk == position.WalkStanding
	if errors.Is(ctx.Err(), context.Canceled) && stopped && !result.LoopX.Unusable() {
		err = &hold.Refusal{
			Kind:     hold.KindInterrupted,
			Reason:   "interrupted",
			Err:      errors.Join(err, ctx.Err()),
			Sentence: "stopped: " + cmp.Or(result.Effect, "nothing was changed"),
		}
	}
	return result, err
}

// applyDamageToHealth corrects the health after a command has met damage in the authority. The quick checks at the
// end of a command read only the head.
func (f *Flow) applyDamageToHealth(ctx context.Context, r Request, s *Status, failure error) {
	h := &s.Health
	damage, _ := errors.AsType[*authority.Error](failure)
	if !diagnosis.IsDamaged(failure) || damage.Kind != s.Verdict.Kind || !h.Live || h.Answer == no {
		return
	}
	live := Seen{Observation: s.Observation, Verdict: s.Observation.Authority()}.Authority()
	var report writable.Report
	if head, err := f.loadHead(ctx, side.Beside(f.Goal(), live)); err == nil {
		report, _ = writable.Check(ctx, f.Goal(), live, head) // after an error, nothing more is known
	}
	_, isMove := migrationCommands()[r.Command]
	switch {
	case report.Obstacle != nil:
		examination{Status: s, f: f}.markWritesBlocked(*report.Obstacle)
	case isMove || r.Command == "export": // any other command may have read a second store of that kind
		h.Answer = yes // so that this doubt replaces a lesser one
		h.downgradeAnswer(unknown, writable.Damaged().Code, writable.Damaged().Cause)
	}
}

// withStatusSteps gives a successful result the status's next steps if the Goal is otherwise idle and has a problem
// that stops agents. Otherwise the command's own suggestion stays: the next step of an open migration, or a rollback
// after a finished one.
func withStatusSteps(r Request, result Result, s Status) Result {
	isIdleButStopped := !s.Idle && s.Position.Row().Idle && result.Health.Answer == no
	if result.Idle && isIdleButStopped {
		result.Next = s.Next
		result.Idle = false
	} else if mayShowGivenUpWork(r, *result.Health) {
		const remedy = "copy the state file, if you want to repeat the work that only it shows"
		result.Next = []Way{s.Position.Remedy(remedy, Request{Command: CommandProject})}
		result.Idle = false
	}
	return result
}

// summarizeAfterFailure words the Goal's health so that it neither repeats the failure's cause nor reads as a
// second one.
func summarizeAfterFailure(s Status, h Health, failure *hold.Refusal) string {
	onlyLacksLoopX := h.LoopX != nil && h.LoopX.Version == "" && h.Cause == h.LoopX.Doubt
	switch {
	case s.Nothing:
		return "the Goal's state is unknown"
	case h.Answer == unknown && h.Live && onlyLacksLoopX:
		return "the Goal is in " + s.Position.Leading().Kind.Called() +
			" and is not frozen (not checked with LoopX: " + h.Cause + ")"
	case h.Reason == "fence_lost" && h.Agents == position.AgentsWork:
		return "agents can write to " + h.goal + ", but its migration is not closed"
	case h.Answer == no && h.Reason == failure.Reason && len(failure.Holds) > 0:
		return "agents cannot work on " + h.goal
	case failure.Reason == loopx.CheckFailed && strings.HasSuffix(failure.Sentence, h.Cause):
		return strings.TrimSuffix(h.Summary, ": "+h.Cause)
	}
	return h.Summary
}

// mayShowGivenUpWork reports whether a command has accepted a loss of commits, and the state file shows work that the
// authority lacks.
func mayShowGivenUpWork(r Request, h Health) bool {
	losses := []string{
		hold.CommitsMissing,
		hold.OtherCommits,
		hold.CommitsLost,
		hold.TargetRewound,
		reason.ServerLost,
	}
	acceptsLoss := slices.ContainsFunc(r.Accept, func(a manifest.Accepted) bool {
		return slices.Contains(losses, a.Hold)
	})
	return acceptsLoss && slices.ContainsFunc(h.Display.Remarks, func(remark hold.Hold) bool {
		return remark.Code == side.WorkOutside || remark.Code == hold.CommitsMissing
	})
}
