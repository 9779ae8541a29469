package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/goal/health"
	"github.com/loopx-project/loopx-migrate/internal/goal/preflight"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A preview and an execution both make their plan after the preflight, the execution under the operator lock. A stored
// outcome and an interrupted run make no plan, and so have no preflight.

// applyPreflight returns the plan with the preflight's warning, or its refusal.
func applyPreflight(found preflight.Report, p Plan) (Plan, error) {
	if found.Warning != "" {
		p.Notes = append(p.Notes, Note{screen.WarningLabel, found.Warning})
	}
	return p, found.Refusal(p.Holds, CheckHolds(p))
}

// planAction makes the plan of a command without steps.
func (f *Flow) planAction(ctx context.Context, r Request, d Action) (Plan, error) {
	if r.Command == CommandRollback { // from a lost server, which is an adoption
		r.Command = CommandAdopt
	}
	found := preflight.Check(ctx, f.env(), r)
	p, err := d.Plan(ctx)
	if err == nil && r.HandOver && p.Source.Tenant != "" {
		snapshot, _ := f.Folder.Load() // the plan has read it
		server := manifest.Binding{Kind: p.Source.Kind, Tenant: p.Source.Tenant}
		err = preflight.CheckServerCanFence(ctx, f.Goal(), snapshot, server)
	}
	if err != nil {
		return p, err
	}
	return applyPreflight(found, p)
}

// adviseAfterPreflight chooses the next steps of a failure that the preflight has explained. s is the Goal's status.
func (f *Flow) adviseAfterPreflight(r Request, s Status, result Result, err error) Result {
	_, namesInput := errors.AsType[*login.ShellError](err)
	refusal := hold.AsRefusal(err)
	isLoss := refusal.Reason == hold.CommitsMissing && preflight.RuleOf(r).Work == preflight.Refuse
	switch input := preflight.FindWrongDatabase(err); {
	case input != nil:
		if result.Plan != nil { // it describes another database
			result = Result{Health: result.Health, Agents: result.Agents}
		}
		result.Next = health.AdviseCorrectingShell(f.env(), r, s, input)
	case namesInput:
		result.Next = s.Position.AfterRefusal(r, refusal).NextSteps()
	case isLoss && s.Position.Live(): // only the state file shows it
		result.Next = []NextStep{s.Position.Remedy(refusal.Remedy, Request{Command: CommandProject})}
	}
	return result
}
