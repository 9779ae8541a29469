package health

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// reportServerBehind handles a server that has lost commits. restore can bring them back, so it comes before the step
// that gives them up.
func (x examination) reportServerBehind(ctx context.Context) {
	h := &x.Health
	selected := x.Observation.Selector.Selection
	if selected == nil || selected.TenantID == "" || h.Joined {
		return
	}
	switch {
	case x.Position.Row().ID == "server_commits_missing": // that state has its own steps
		if h.Answer == Unknown {
			h.Answer = No
			h.Agents = states.AgentsRead
			h.Summary = "agents on this host can read " + h.goal + " and cannot write it"
		}
		if len(x.Next) > 0 && x.Next[0].Do.Command == "restore" {
			x.Next = slices.Insert(x.Next, 1, x.adviseRescueFromFormerPrimary(ctx, *selected))
		}
		x.adviseCheckOfHostsFirst()
		return
	case h.showsLostCommits() && h.database.Finding == reconcile.AddressOutdated:
		x.Next = []states.NextStep{x.Position.Remedy("", request.Request{Command: request.CommandAdopt})}
	case h.showsLostCommits():
	case x.hasLostCommitsOfFormerIdentity(ctx, *selected), x.hasLostMoveAndCommits(ctx):
		h.warnOfWorkAtRisk(hold.CommitsMissing, "the database also lacks commits that this host has seen")
	default:
		return
	}
	if x.Position.Lead != states.OwnerAnother {
		known, _ := x.env.Folder.Known() // the status has read it before
		file, need := reason.ChooseFileWithLostCommits(known.LocalCopy)
		restore := x.Position.Remedy(need, request.Request{Command: "restore", Backup: file})
		restore.Ends = selected.Provider
		x.Next = slices.Insert(x.Next[:min(2, len(x.Next))], 0, restore)
	}
	x.adviseCheckOfHostsFirst()
}

// adviseCheckOfHostsFirst applies to a URL with several hosts. A former primary among them lacks commits too, and the
// other steps would continue the Goal there.
func (x examination) adviseCheckOfHostsFirst() {
	g := x.env.Goal()
	address, _ := pgurl.Parse(g.Live(storeops.LocateInServer(g, nil), driver.AccessReadOnly).Server) // it was used
	if len(x.Next) == 0 || !strings.Contains(address.Host(), ",") {
		return
	}
	const check = "make sure that only one of the URL's hosts takes writes: stop a former primary, and run status again"
	const otherwise = ". If commits are still missing, "
	x.Next[0].Need = strings.TrimSuffix(check+otherwise+x.Next[0].Need, otherwise)
}

// adviseRescueFromFormerPrimary returns the restore of the commits that only a replaced server has. That server must
// not take over again, because other Goals may have written to the new one.
func (x examination) adviseRescueFromFormerPrimary(ctx context.Context, selected fence.Selection) states.NextStep {
	export := "export --from OLD-URL --tenant " + selected.TenantID + " --to sqlite:FILE --confirm"
	need := "if only the former primary has them, start it at an address that no agent uses, and run " +
		cmdline.GoalCommand(ctx, x.env.Place.GoalID(), export)
	return x.Position.Remedy(need, request.Request{Command: "restore", Backup: "FILE"})
}

// showsLostCommits reports whether the state file is from a commit that the store lacks.
func (h Health) showsLostCommits() bool {
	return slices.ContainsFunc(h.Display.Remarks, func(r hold.Hold) bool { return r.Code == hold.CommitsMissing })
}

// hasLostCommitsOfFormerIdentity examines a database whose new identity this host has not adopted yet. After an error
// it reports false, since adopt asks again.
func (x examination) hasLostCommitsOfFormerIdentity(ctx context.Context, selected fence.Selection) bool {
	present := x.Observation.Selected
	g := x.env.Goal()
	if present == "" || present == selected.StoreIdentity || records.WasDetached(g.Folder) {
		return false
	}
	ref := g.Live(manifest.Binding{Kind: selected.Provider, Tenant: selected.TenantID}, driver.AccessReadOnly)
	if isRotated, _ := reconcile.IsRotated(ctx, g, ref, selected.StoreIdentity, present); !isRotated {
		return false
	}
	state, _ := markdown.ReadState(g.Registration.StateFile)
	shown := reconcile.ShownCursorOf(state, string(selected.StoreIdentity))
	seen, _ := g.Folder.Seen()
	if seen.Identity == selected.StoreIdentity {
		seen.Identity = present
	}
	missing, now, err := storeops.CheckLastSeen{Goal: g, Seen: seen}.CountMissing(ctx, ref)
	return err == nil && now.Open && !now.Standby && (missing > 0 || shown > now.End.Cursor)
}

// hasLostMoveAndCommits reports whether the server is from before the Goal's last move, and lacks seen commits that a
// restore could append.
func (x examination) hasLostMoveAndCommits(ctx context.Context) bool {
	if x.Position.Row().ID != "restore_detected" {
		return false
	}
	g := x.env.Goal()
	seen, _ := g.Folder.Seen() // adopt reports a damaged file
	ref := g.Live(storeops.LocateInServer(g, nil), driver.AccessReadOnly)
	missing, now, err := storeops.CheckLastSeen{Goal: g, Seen: seen}.CountMissing(ctx, ref)
	return err == nil && now.Open && !now.Standby && missing > 0
}
