package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Workbench is where an arm of NoKV works, under a tenant that is the rehearsal's own.
type Workbench struct {
	Name   string
	Config string // the file that says how NoKV is reached
}

// ref is the arm's store, which no copy of a runtime root holds.
func (w *Workbench) ref(goal, tenant string, access side.Access) side.Ref {
	return side.Ref{Kind: authority.KindNoKV, Goal: goal, Server: w.Config, Workbench: w.Name, Tenant: tenant, Access: access}
}

// checkCopyOnlyArm refuses an arm whose history could not be that of the source.
func checkCopyOnlyArm(source, kind authority.Kind) error {
	if source != authority.KindLegacy {
		return nil
	}
	return hold.Refuse(hold.KindUsage, "arm_not_possible",
		"an arm of %s is a copy of a store's history, and this goal is in Markdown files", string(kind))
}

// checkCapacity refuses an arm whose store cannot hold the source's history, before anything is written there.
func (a *arm) checkCapacity(ctx context.Context, source, to side.Ref) error {
	goal := a.flow.Goal()
	identity, err := goal.CopyIdentity(ctx, to, to.Tenant)
	if err != nil {
		return err
	}
	found, err := side.ProveLive(ctx, goal, source, manifest.Binding{Kind: to.Kind, Identity: identity, Tenant: to.Tenant}, 0)
	if err != nil || len(found.Oversized) == 0 {
		return err
	}
	refusal := hold.Refuse(hold.KindRefused, found.Oversized[0].Code, "an arm of %s cannot hold this goal: %s", string(a.kind), found.Oversized[0].Detail)
	refusal.Holds = found.Oversized
	return refusal
}

// copyFrom gives an arm that cannot be the authority the source's history.
func (a *arm) copyFrom(ctx context.Context, source, to side.Ref) error {
	_, err := a.flow.Goal().CopyInto(ctx, side.Rows{From: source}, to)
	return err
}

// filter are the arms with a role.
func (as role) filter(arms []*arm) (all []*arm) {
	for _, a := range arms {
		if a.role == as {
			all = append(all, a)
		}
	}
	return all
}
