package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/ending"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/goal/health"
	"github.com/loopx-project/loopx-migrate/internal/goal/preflight"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/records/fact"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// failedCommand is a request that has failed, with the Goal's status afterwards.
type failedCommand struct {
	flow      *Flow
	request   Request
	status    Status
	statusErr error
}

// finish gives a failure its cause, its next steps and its effect. statusCtx outlasts an interruption of ctx.
func (c failedCommand) finish(ctx, statusCtx context.Context, result Result, err error) (Result, error) {
	p := c.status.Position
	if _, isStoppedCheck := errors.AsType[stoppedCheckError](err); isStoppedCheck {
		health.SummarizeAfterFailure(c.status, result.Health, hold.AsRefusal(err))
		result.Next = []NextStep{p.Remedy("", Request{Command: "status", CheckLoopX: true})}
		return result, err
	}
	err = preflight.Failure{
		Goal:     c.flow.Goal(),
		LoopX:    c.flow.LoopX,
		Request:  c.request,
		Err:      err,
		Database: health.DatabaseOf(c.status.Health),
	}.NameCause(statusCtx)
	health.SummarizeAfterFailure(c.status, result.Health, hold.AsRefusal(err))
	if result.Plan != nil && preflight.FindWrongDatabase(err) != nil { // it describes another database
		result = Result{Health: result.Health, Agents: result.Agents}
	}
	result.Next, err = health.AdviseStoppedAgents(c.status, c.chooseNextSteps(result, err), err)
	result.Effect = c.describeEffect(result)

	// A signal can cause any error. Keep that only if the operator has to act: the Goal is unwritable, a command is
	// unfinished, or LoopX cannot use the Goal.
	isSettled := hold.AsRefusal(err).Kind == hold.KindInterrupted || (p.Live() && p.Walk == position.NotInterrupted)
	if errors.Is(ctx.Err(), context.Canceled) && isSettled && !result.LoopX.Unusable() {
		err = &hold.Refusal{
			Kind:     hold.KindInterrupted,
			Reason:   "interrupted",
			Err:      errors.Join(err, ctx.Err()),
			Sentence: "stopped: " + cmp.Or(result.Effect, "nothing was changed"),
		}
	}
	return result, err
}

// chooseNextSteps returns the steps that the command has proposed, unless the cause or the status calls for others.
func (c failedCommand) chooseNextSteps(result Result, err error) []NextStep {
	r, s := c.request, c.status
	refusal := hold.AsRefusal(err)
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
		return []NextStep{s.Position.Remedy(refusal.Remedy, Request{Command: CommandProject})}
	}
	return result.Next
}

// adviseAfterRefusedLogin returns the next steps if the request named another server than the Goal's, and the Goal's
// refuses this host. The Goal's state, from which next steps usually follow, describes only the named server.
func adviseAfterRefusedLogin(r Request, refused *reconcile.RefusedError) []NextStep {
	giveUp := Request{Command: r.Command, Backup: r.Backup, Take: r.Take}
	giveUp.Accept = append(slices.Clone(r.Accept), manifest.Accepted{Hold: reason.ServerLost, Record: refused.Tenant})
	return []NextStep{
		{Do: Request{Command: "status"}, Need: "name that server in --postgres; " + refused.Cause.Remedy},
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
	effect := cmp.Or(ending.Effect(r, c.status.Manifest, c.status.Position), result.Effect)
	if _, runsSteps := migrationCommands()[r.Command]; c.statusErr != nil || !runsSteps {
		return cmp.Or(effect, "the "+position.Noun(r.Command)+" did not finish, and may have changed something")
	}
	return effect
}
