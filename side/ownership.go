package side

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ownerIdentity is who this runtime root is to a server, and what its record knows there.
func ownerIdentity(f *manifest.Folder, m *manifest.Manifest) (lead authority.Lead) {
	host, err := f.LoadHost()
	if err != nil || host.Place == nil {
		return lead // nobody: the server refuses to change what somebody leads
	}
	lead.Root, lead.Name = host.Place.ID, host.Place.Name
	if m.Lead != nil {
		lead.Epoch, lead.Step, lead.Done = m.Lead.Epoch, m.Lead.Step, m.Lead.Done
	}
	if i := m.Intent; i != nil {
		lead.Doing = authority.Operation{Principal: i.Principal, ID: i.OperationID, Command: i.Command, Fingerprint: i.Fingerprint, Migration: m.MigrationID}
	}
	return lead
}

// Moves is what a command is about to do with a Goal in a server.
type Moves int

// The moves. Leaves is out of the server that the selector names, Enters into the record's target. What
// stays mends or ends something, and is refused only where another root leads.
const (
	Stays Moves = iota
	Leaves
	Enters
)

// Leads refuses what would change a Goal in a server from a copy of the runtime root that leads it
// there, and every move that the server would refuse, before anything is frozen. The server compares
// all of it again in each change.
func Leads(ctx context.Context, g *Goal, moves Moves) error {
	snap, err := g.Folder.Load()
	if err != nil {
		return nil //nolint:nilerr // whoever reads the record says what is the matter with it
	}
	root, copied, err := g.Folder.Root()
	if err != nil {
		return err
	}
	if copied && InServer(g, snap.Manifest).Identity != "" {
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "this runtime root is a copy, or was moved or restored: %s has owned the "+
			"goal in its server since %s", root.Name, root.At.Format("2006-01-02 15:04 MST"))
	}
	there := manifest.Binding{}
	if selected := fence.ReadSelector(g.Place).Selection; moves != Enters && selected != nil {
		there = manifest.Binding{Kind: selected.Provider, Tenant: selected.TenantID}
	} else if moves == Enters && snap.Manifest != nil {
		there = manifest.Binding{Kind: snap.Manifest.Target.Kind, Tenant: snap.Manifest.Target.Tenant}
	}
	if there.Tenant == "" {
		return checkManifestCurrent(ctx, g, snap)
	}
	err = checkOwnership(ctx, g, there, snap.Lead())
	if moves == Stays && err != nil && hold.AsRefusal(err).Reason != hold.LedElsewhere {
		return nil // what is begun can be ended without more than that
	}
	return err
}

// checkManifestCurrent refuses every command on a record from before the last step of this runtime root in the server:
// the root was restored from a backup, and the Goal may be live there. So it may be where another root took the
// lead while this one was taking the Goal out of the server.
func checkManifestCurrent(ctx context.Context, g *Goal, snap manifest.Snapshot) error {
	if !snap.Manifest.Served() {
		return nil
	}
	there := snap.Manifest.Target
	if there.Tenant == "" {
		there = snap.Manifest.Source
	}
	err := checkOwnership(ctx, g, there, snap.Lead())
	if err == nil {
		return nil
	}
	if reason := hold.AsRefusal(err).Reason; reason == hold.Outdated || reason == hold.LedElsewhere && leavesServer(snap.Manifest) {
		return err
	}
	return nil
}

// leavesServer reports whether a step is open that takes the Goal out of a server.
func leavesServer(m *manifest.Manifest) bool {
	if m.Rollback != nil {
		return m.Target.Tenant != "" && m.Phase != manifest.PhaseRolledBack
	}
	return m.Source.Tenant != "" && m.Fence != nil && m.Promotion == nil && m.Phase != manifest.PhaseAborted
}

// TakeUp has the record know the change that a run made in a server and died before it saved. What the
// next run changes is then another step, and a backup from before it can be told.
func TakeUp(ctx context.Context, g *Goal, m *manifest.Manifest) {
	for _, end := range []End{Source, Target} {
		s, is := g.Store(m, end).(postgresStore)
		if !is || m.Lead == nil {
			continue
		}
		ref := s.defaultRef(AccessUntouched)
		seen, err := g.Stores.Glance(ctx, ref)
		if err == nil && seen.Lead == ref.Lead.Root && seen.LeadStep == m.Lead.Step {
			m.Lead.Done(seen.LeadEpoch)
		}
	}
}

// Bystanders says whom a move of the Goal concerns in a server beside this host: the hosts that use it
// there, and other tenants with a Goal of this name. A side that is not in a server is left empty.
func Bystanders(ctx context.Context, g *Goal, from, to manifest.Binding) (notes []string, err error) {
	if to.Tenant != "" {
		if others := Misnamed(ctx, g, to); others != "" {
			notes = append(notes, "tenant "+to.Tenant+" gets a goal of its own: the server has one of this name under "+others)
		}
	}
	left, err := Left(ctx, g, from)
	if left != "" {
		notes = append(notes, left)
	}
	return notes, err
}

// Left says what becomes of the other hosts that use a Goal in a server when it is taken out of there; it
// is empty where nobody else does.
func Left(ctx context.Context, g *Goal, there manifest.Binding) (note string, err error) {
	if there.Tenant == "" {
		return "", nil
	}
	err = g.With(ctx, g.Live(there, AccessUntouched), func(store History) error {
		owned, able := store.(Led)
		if !able {
			return nil
		}
		names, err := owned.Users(ctx)
		if len(names) > 0 {
			note = strings.Join(names, ", ") + ": agents on these other hosts lose access to the Goal"
		}
		return err
	})
	if _, reason := authority.ReasonOf(err); reason == "not_installed" {
		return "run pg install again to see whether other hosts use the goal there", nil
	}
	return note, err
}

// Misnamed names the other tenants under which a server has a Goal of this name, empty for none: the one
// that was given may be mistyped. Nothing depends on it, and an error says nothing.
func Misnamed(ctx context.Context, g *Goal, to manifest.Binding) (others string) {
	_ = g.With(ctx, g.Live(to, AccessUntouched), func(store History) (err error) {
		if owned, able := store.(Led); able {
			others, err = owned.Tenants(ctx)
		}
		return err
	})
	return others
}

// serverQueryTimeout is how long a server is asked who leads. One that is away must keep nobody from giving up.
const serverQueryTimeout = 3 * time.Second

// checkOwnership asks the server. Whatever else is the matter there the plan says.
func checkOwnership(ctx context.Context, g *Goal, there manifest.Binding, lead *manifest.Lead) error {
	ref := g.Live(there, AccessWrite)
	ref.Lead = ownerIdentity(g.Folder, &manifest.Manifest{Lead: lead})
	if ref.Lead.Root == "" {
		ref.Lead.Root = "unknown" // it is not one that leads anything
	}
	ctx, cancel := context.WithTimeout(ctx, serverQueryTimeout)
	defer cancel()
	err := g.With(ctx, ref, func(store History) error {
		if owned, able := store.(Led); able {
			return owned.Leads(ctx)
		}
		return nil
	})
	var refused *authority.Error
	if !errors.As(err, &refused) || refused.Class != authority.ClassConflict {
		return nil //nolint:nilerr // see above
	}
	detail := refused.Detail
	if now, err := g.Stores.Glance(ctx, ref); err == nil && refused.Reason == hold.LedElsewhere {
		detail = "the Goal is owned by " + now.LeadName + ", whose last step there was on " + now.LeadAt.UTC().Format("2006-01-02 15:04 MST")
		if now.Went != "" {
			detail = hold.Gone(now.Went) + "; " + detail
		}
	}
	return hold.Refuse(hold.KindRefused, string(refused.Reason), "%s", detail)
}
