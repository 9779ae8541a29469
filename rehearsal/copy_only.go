package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Workbench is the NoKV workbench for a NoKV arm, which uses a tenant of its own there.
type Workbench struct {
	Name   string
	Config string // the path of the NoKV connection settings
}

// ref returns a reference to the arm's store, which is in NoKV and not in the copied runtime root.
func (w *Workbench) ref(goal, tenant string, access driver.Access) driver.Ref {
	return driver.Ref{
		Kind:      authority.KindNoKV,
		Goal:      goal,
		Server:    w.Config,
		Workbench: w.Name,
		Tenant:    tenant,
		Access:    access,
	}
}

// checkCopyOnlyArm refuses a copy-only arm if the source is Markdown files, which have no history to copy.
func checkCopyOnlyArm(source, kind authority.Kind) error {
	if source != authority.KindLegacy {
		return nil
	}
	return failure.Refuse(failure.KindUsage, "arm_not_possible",
		"an arm of %s is a copy of a store's history, and this goal is in Markdown files", string(kind))
}

// checkCapacity refuses an arm whose store is too small for the source's history, before anything is
// written to it.
func (a *arm) checkCapacity(ctx context.Context, source, to driver.Ref) error {
	goal := a.flow.Goal()
	identity, err := goal.CopyIdentity(ctx, to, to.Tenant)
	if err != nil {
		return err
	}
	target := manifest.Binding{
		Kind:     to.Kind,
		Identity: identity,
		Tenant:   to.Tenant,
	}
	found, err := storeops.VerifyLive(ctx, goal, source, target, 0)
	if err != nil || len(found.Oversized) == 0 {
		return err
	}
	refusal := failure.Refuse(failure.KindRefused, found.Oversized[0].Code,
		"an arm of %s cannot hold this goal: %s", string(a.kind), found.Oversized[0].Detail)
	refusal.Holds = found.Oversized
	return refusal
}

// copyFrom copies the source's history to an arm whose store cannot be the authority.
func (a *arm) copyFrom(ctx context.Context, source, to driver.Ref) error {
	_, err := a.flow.Goal().CopyInto(ctx, storeops.CopyRequest{From: source}, to)
	return err
}

// filter returns the arms that have this role.
func (as role) filter(arms []*arm) (all []*arm) {
	for _, a := range arms {
		if a.role == as {
			all = append(all, a)
		}
	}
	return all
}
