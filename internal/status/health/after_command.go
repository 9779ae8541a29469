package health

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ExamineAfterCommand returns the status after a command, which may have failed. checked is the result of that
// command's LoopX check, or nil.
func ExamineAfterCommand(
	ctx context.Context,
	env *observe.Env,
	r request.Request,
	checked *loopx.Report,
	failure error,
) (Status, error) {
	s, err := buildStatus(ctx, env, checked)
	if err == nil && FoundNothingToDo(failure) { // a server that has come back may have the work that was meant
		askGivenUpServers(ctx, env)(&s)
	}
	applyDamageToHealth(ctx, env, r, &s, failure)
	doubtHealthAfterFullServer(&s, failure)
	return s, err
}

// SummarizeWithoutTurn words the answer "yes" so that it promises writes, but no turn.
func SummarizeWithoutTurn(h Health) string { return "agents can write to " + h.describeGoal() }

// applyDamageToHealth corrects the health after a command has met damage in the authority. The quick checks at the
// end of a command read only the head.
func applyDamageToHealth(ctx context.Context, env *observe.Env, r request.Request, s *Status, failure error) {
	h := &s.Health
	damage, _ := errors.AsType[*authority.Error](failure)
	if !diagnosis.IsDamaged(failure) || damage.Kind != s.Verdict.Kind || !h.Live || h.Answer == No {
		return
	}
	live := observe.State{Observation: s.Observation, Verdict: s.Observation.Authority()}.Authority()
	var report writable.Report
	if head, err := env.LoadHead(ctx, storeops.QuickReadRef(env.Goal(), live)); err == nil {
		report, _ = writable.Check(ctx, env.Goal(), live, head) // after an error, nothing more is known
	}
	isMove := slices.Contains(observe.MigrationCommands, r.Command)
	hasReadAuthority := isMove || r.Command == "export" || (r.Command == "restore" && live.Tenant != "")
	switch {
	case report.Obstacle != nil:
		examination{Status: s, env: env}.markWritesBlocked(*report.Obstacle)
	case hasReadAuthority: // any other command may have read a second store of that kind
		h.Answer = Yes // so that this doubt replaces a lesser one
		h.downgradeAnswer(Unknown, writable.Damaged().Code, writable.Damaged().Cause)
	}
}

// SummarizeAfterFailure words the Goal's health so that it neither repeats the failure's cause nor reads as a
// second one.
func SummarizeAfterFailure(s Status, h *Health, failure *failure.Refusal) {
	quotesCheck := h.LoopX != nil && h.QuotedReport == h.LoopX
	switch {
	case s.Nothing:
		h.Summary = "the Goal's state is unknown"
	case preflight.FindWrongDatabase(failure) != nil && h.Answer == Unknown && h.database.Err != nil && !h.Live:
		h.Summary = WithheldVerdict(h.goal)
	case h.Answer == Unknown && h.Live && quotesCheck && h.LoopX.Version == "":
		h.Summary = "the Goal is in " + s.Position.AuthorityBinding().Kind.Called() +
			" and is not frozen (not checked with LoopX: " + h.Cause + ")"
	case h.Reason == states.FenceLost && h.Agents == states.AgentsWork:
		h.Summary = "agents can write to " + h.goal + ", but its migration is not closed"
	case h.Answer == No && h.Reason == failure.Reason && len(failure.Holds) > 0:
		h.Summary = "agents cannot work on " + h.goal
	case failure.Reason == loopx.CheckFailed && quotesCheck:
		h.Summary = h.verdict
	default:
		return
	}
	h.QuotedReport = nil
}

// WithheldVerdict is the summary of a command that has not reached the agents' database.
func WithheldVerdict(goal string) string {
	return "this command cannot tell whether agents can work on " + goal
}

// MayShowGivenUpWork reports whether a command has accepted a loss of commits, and the state file shows work that the
// authority lacks.
func MayShowGivenUpWork(r request.Request, h Health) bool {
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
		return remark.Code == storeops.WorkOutside || remark.Code == hold.CommitsMissing
	})
}

// doubtHealthAfterFullServer withdraws the promise that agents can work. The rows of a failed statement keep their
// room, and no check short of a commit shows whether any is left.
func doubtHealthAfterFullServer(s *Status, failed error) {
	h := &s.Health
	selected := s.Observation.Selector.Selection
	isInServer := selected != nil && selected.TenantID != ""
	if !isInServer || !h.Live || h.Answer == No || diagnosis.Of(failed) != diagnosis.ServerDiskFull {
		return
	}
	h.Answer = Yes // so that this doubt replaces a lesser one
	h.downgradeAnswer(Unknown, failure.AsRefusal(failed).Reason,
		"their commits need room in the server too, and the rows of a failed write keep theirs until VACUUM runs")
	h.Agents = states.AgentsUnknown
}
