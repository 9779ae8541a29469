package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A preview and an execution both make their plan after the preflight, the execution under the operator lock. A stored
// outcome and an interrupted run make no plan, and so have no preflight.

// applyPreflight returns the plan with the preflight's warning, or its refusal.
func applyPreflight(found preflight.Report, p Plan) (Plan, error) {
	if found.Warning != "" {
		p.Notes = append(p.Notes, Note{human.WarningLabel, found.Warning})
	}
	return p, found.Refusal(p.Holds, CheckHolds(p))
}

// planAction makes the plan of a command without steps.
func (f *Flow) planAction(ctx context.Context, r request.Request, d Action) (Plan, error) {
	if r.Command == request.CommandRollback { // from a lost server, which is an adoption
		r.Command = request.CommandAdopt
	}
	found := preflight.Check(ctx, f.env(), r, nil)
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
