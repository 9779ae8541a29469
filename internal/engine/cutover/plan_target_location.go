package cutover

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// targetLocationHolds returns a hold if the location of m's target has a store that the plan does not clear, or
// belongs to another runtime root.
func (pl planner) targetLocationHolds(ctx context.Context, p Plan, m *manifest.Manifest) ([]hold.Hold, error) {
	g := pl.f.Goal()
	taken, err := g.Endpoint(m, storeops.Target).FindOccupant(ctx)
	if err != nil || p.Target.Elsewhere || p.clearsTarget {
		return nil, err
	}
	var server authority.Glance
	if m.Target.Tenant != "" {
		if server, err = g.Stores.Glance(ctx, g.Live(m.Target, driver.AccessReadOnly)); err != nil {
			return nil, err
		}
	}
	found := hold.Hold{Code: "target_in_the_way", Record: taken}
	switch {
	case server.Lead != "" && !records.IsOwner(pl.f.Folder, server):
		if taken == "" {
			found = hold.Hold{Code: hold.LedElsewhere, Record: m.Target.Tenant}
		}
		ref := g.Live(m.Target, driver.AccessReadOnly)
		isRelated := reconcile.SharesFirstCommit(ctx, g, ref, server, pl.seen.Authority())
		found.Detail, found.Remedy = describeOtherOwner(server, isRelated)
		found.Local = "owner: " + server.LeadName
	case taken == "":
		return nil, nil
	case records.IsLostIdentity(pl.f.Folder, server.Identity, m.Target.Tenant):
		found.Detail = "this server was given up, and still has its copy of the Goal"
		found.Remedy = "run status to compare the two, and adopt to close that copy"
	default:
		found.Detail = "there is already a store at the target's location; nothing is ever overwritten"
		found.Remedy = "find out whose it is, and move it away"
		if m.Target.Tenant != "" {
			found.Remedy = "find out whose it is with `pg goals`; if it is another Goal, choose another --tenant"
		}
	}
	return []hold.Hold{found}, nil
}

// describeOtherOwner says when ownership may be taken. Only the operator can know whether that is so, and the command
// is therefore never printed as a next step.
func describeOtherOwner(server authority.Glance, isRelated bool) (cause, remedy string) {
	cause = "another runtime root owns the Goal in this server"
	remedy = "only if that root has handed the Goal over or is gone for good, run adopt --take-the-lead with --tenant, and with the role that owns the tables in --postgres"
	if server.Open {
		cause += ", and has it open"
		remedy = "if that root gave the server up, run adopt there first. " +
			"Use adopt --take-the-lead only if that root is gone for good (docs/recovery.md)"
	}
	if isRelated {
		return cause, remedy + ". If this is a separate copy of that Goal, choose another --tenant"
	}
	return cause, "if that is an unrelated Goal, choose another --tenant; " + remedy
}
