package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// failedCommand is a request that has failed, with the Goal's status afterwards.
type failedCommand struct {
	flow      *Flow
	request   request.Request
	status    health.Status
	statusErr error
}

// finish gives a failure its cause, its next steps and its effect. statusCtx outlasts an interruption of ctx.
func (c failedCommand) finish(ctx, statusCtx context.Context, result Result, err error) (Result, error) {
	p := c.status.Position
	if _, isStoppedCheck := errors.AsType[stoppedCheckError](err); isStoppedCheck {
		health.SummarizeAfterFailure(c.status, result.Health, failure.AsRefusal(err))
		result.Next = []states.NextStep{p.Remedy("", request.Request{Command: "status", CheckLoopX: true})}
		return result, err
	}
	err = preflight.Failure{
		Goal:     c.flow.Goal(),
		LoopX:    c.flow.LoopX,
		Request:  c.request,
		Err:      err,
		Database: health.DatabaseOf(c.status.Health),
	}.NameCause(statusCtx)
	health.SummarizeAfterFailure(c.status, result.Health, failure.AsRefusal(err))
	if result.Plan != nil && preflight.FindWrongDatabase(err) != nil { // it describes another database
		result = Result{Health: result.Health, Agents: result.Agents}
	}
	result.Next, err = health.AdviseStoppedAgents(c.status, c.chooseNextSteps(result, err), err)
	result.Effect = c.describeEffect(result)

	// A signal can cause any error. Keep that only if the operator has to act: the Goal is unwritable, a command is
	// unfinished, or LoopX cannot use the Goal.
	isSettled := failure.AsRefusal(err).Kind == failure.KindInterrupted || (p.Live() && p.Walk == states.NotInterrupted)
	if errors.Is(ctx.Err(), context.Canceled) && isSettled && !result.LoopX.Unusable() {
		err = &failure.Refusal{
			Kind:     failure.KindInterrupted,
			Reason:   "interrupted",
			Err:      errors.Join(err, ctx.Err()),
			Sentence: "stopped: " + cmp.Or(result.Effect, "nothing was changed"),
		}
	}
	return result, err
}

// chooseNextSteps returns the steps that the command has proposed, unless the cause or the status calls for others.
func (c failedCommand) chooseNextSteps(result Result, err error) []states.NextStep {
	r, s := c.request, c.status
	refusal := failure.AsRefusal(err)
	refusedLogin, _ := errors.AsType[*reconcile.RefusedError](err)
	_, namesInput := errors.AsType[*login.ShellError](err)
	hasRolledBack := result.Plan == nil && result.Phase == manifest.PhaseRolledBack
	isLoss := refusal.Reason == hold.CommitsMissing && preflight.RuleOf(r).Work == preflight.Refuse
	switch input := preflight.FindWrongDatabase(err); {
	case refusedLogin != nil:
		return adviseAfterRefusedLogin(r, refusedLogin)
	case hasRolledBack && result.LoopX.Unusable() && c.statusErr == nil:
		return s.Next // the repair of LoopX, and not the migration that was just undone
	case input != nil:
		return health.AdviseCorrectingShell(c.flow.env(), r, s, input)
	case namesInput:
		return s.Position.AfterRefusal(r, refusal).NextSteps()
	case isLoss && s.Position.Live(): // only the state file shows it
		return []states.NextStep{s.Position.Remedy(refusal.Remedy, request.Request{Command: CommandProject})}
	}
	return result.Next
}

// adviseAfterRefusedLogin returns the next steps if the request named another server than the Goal's, and the Goal's
// refuses this host. The Goal's state, from which next steps usually follow, describes only the named server.
func adviseAfterRefusedLogin(r request.Request, refused *reconcile.RefusedError) []states.NextStep {
	giveUp := request.Request{Command: r.Command, Backup: r.Backup, Take: r.Take}
	giveUp.Accept = append(slices.Clone(r.Accept), manifest.Accepted{Hold: reason.ServerLost, Record: refused.Tenant})
	return []states.NextStep{
		{Do: request.Request{Command: "status"}, Need: "name that server in --postgres; " + refused.Cause.Remedy},
		{Do: giveUp, Need: reason.ConfirmServerGone},
	}
}

// describeEffect says what the command has changed, or returns "".
func (c failedCommand) describeEffect(result Result) string {
	r := c.request
	if r.Follow && fact.HasCopied(result.Facts) {
		return "the copy made so far is kept"
	}
	if r.OperationID = result.begunOperation; r.OperationID == "" {
		return result.Effect
	}
	effect := cmp.Or(describeEnding(r, c.status.Manifest, c.status.Position), result.Effect)
	if _, runsSteps := migrationCommands()[r.Command]; c.statusErr != nil || !runsSteps {
		return cmp.Or(effect, "the "+request.Noun(r.Command)+" did not finish, and may have changed something")
	}
	return effect
}
