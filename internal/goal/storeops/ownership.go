package storeops

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// runtimeRootIdentity returns what this runtime root tells a server about itself: its id and name,
// the running command, and the last change in the server that the manifest records.
func runtimeRootIdentity(f *manifest.Folder, m *manifest.Manifest) (lead authority.Lead) {
	host, err := f.LoadHost()
	if err != nil || host.Place == nil {
		return lead // anonymous: the server then refuses to change a Goal that has an owner
	}
	lead.Root, lead.Name = host.Place.ID, host.Place.Name
	if m.Lead != nil {
		lead.Epoch, lead.Step, lead.Done = m.Lead.Epoch, m.Lead.Step, m.Lead.RecordEpoch
	}
	if i := m.Intent; i != nil {
		lead.Doing = authority.Operation{Principal: i.Principal, ID: i.OperationID, Command: i.Command, Fingerprint: i.Fingerprint, Migration: m.MigrationID}
	}
	return lead
}

// ServerMove is the direction in which a command moves a Goal: into a server, out of it, or neither.
type ServerMove int

// OutOfServer moves the Goal out of the server that the selector names, and IntoServer moves it into the
// manifest's target. NoServerMove is for all other commands, such as those that repair or finish a
// migration. If the selector names a server, a NoServerMove command is refused only when another runtime
// root owns the Goal there.
const (
	NoServerMove ServerMove = iota
	OutOfServer
	IntoServer
)

// CheckOwner checks, before anything is frozen, that this runtime root may change the Goal in its
// server. It refuses a copy of the owning runtime root, and every move that the server would
// refuse. The server repeats these checks in each change.
func CheckOwner(ctx context.Context, g *Goal, moves ServerMove) error {
	snap, err := g.Folder.Load()
	if err != nil {
		return nil //nolint:nilerr // the command reports an unreadable manifest when it reads it
	}
	root, copied, err := g.Folder.Root()
	if err != nil {
		return err
	}
	if copied && LocateInServer(g, snap.Manifest).Identity != "" {
		return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "this runtime root is a copy, or was moved or restored: %s has owned the "+
			"Goal in its server since %s", root.Name, root.At.Format("2006-01-02 15:04 MST"))
	}
	server := manifest.Binding{}
	if selected := fence.ReadSelector(g.Place).Selection; moves != IntoServer && selected != nil {
		server = manifest.Binding{Kind: selected.Provider, Tenant: selected.TenantID}
	} else if moves == IntoServer && snap.Manifest != nil {
		server = manifest.Binding{Kind: snap.Manifest.Target.Kind, Tenant: snap.Manifest.Target.Tenant}
	}
	if server.Tenant == "" {
		return checkManifestAgainstServer(ctx, g, snap)
	}
	err = checkOwnership(ctx, g, server, snap.Ownership())
	if moves == NoServerMove && err != nil && failure.AsRefusal(err).Reason != hold.LedElsewhere {
		return nil // a command that has begun can still be finished or undone
	}
	return err
}

// checkManifestAgainstServer returns a refusal if the Goal may be live in the server without the
// manifest saying so. There are two such cases. The manifest may be older than this runtime root's
// last change in the server, which means that the root was restored from a backup. Or another runtime
// root may have taken ownership while this one was moving the Goal out of the server.
func checkManifestAgainstServer(ctx context.Context, g *Goal, snap manifest.Snapshot) error {
	if !snap.Manifest.UsesServer() {
		return nil
	}
	err := checkOwnership(ctx, g, records.ServerOf(snap.Manifest), snap.Ownership())
	if err == nil {
		return nil
	}
	if reason := failure.AsRefusal(err).Reason; reason == hold.Outdated || reason == hold.LedElsewhere && isMovingOutOfServer(snap.Manifest) {
		return err
	}
	return nil
}

// isMovingOutOfServer reports whether an unfinished migration or rollback is moving the Goal out of
// a server.
func isMovingOutOfServer(m *manifest.Manifest) bool {
	if m.Rollback != nil {
		return m.Target.Tenant != "" && m.Phase != manifest.PhaseRolledBack
	}
	return m.Source.Tenant != "" && m.Fence != nil && m.Promotion == nil && m.Phase != manifest.PhaseAborted
}

// RefreshFromServer updates the manifest in memory if an interrupted run changed the Goal in the server but did
// not save that change. The next change then gets a new step id. The server needs the new id to
// recognize a backup from before that next change as outdated.
func RefreshFromServer(ctx context.Context, g *Goal, m *manifest.Manifest) {
	for _, role := range []Role{Source, Target} {
		s, is := g.Endpoint(m, role).(postgresStore)
		if !is || m.Lead == nil {
			continue
		}
		ref := s.defaultLocationRef(driver.AccessReadOnly)
		seen, err := g.Stores.Glance(ctx, ref)
		if err == nil && seen.Lead == ref.Lead.Root && seen.LeadStep == m.Lead.Step {
			m.Lead.RecordEpoch(seen.LeadEpoch)
		}
	}
}

// DescribeOtherUsers returns the notes of a plan about others whom a move concerns: hosts that use the Goal
// in the server that it leaves, and other tenants of the destination server that have a Goal with the
// same id. A store that is not in a server is passed with an empty tenant.
func DescribeOtherUsers(ctx context.Context, g *Goal, from, to manifest.Binding) (notes []string, err error) {
	if to.Tenant != "" {
		if others := NameOtherTenants(ctx, g, to); others != "" {
			notes = append(notes, "tenant "+to.Tenant+" gets a separate Goal: the server has one of this name under "+others)
		}
	}
	left, err := DescribeLostAccess(ctx, g, from)
	if left != "" {
		notes = append(notes, left)
	}
	return notes, err
}

// DescribeLostAccess returns a note that names the other hosts that lose access when the Goal is moved out of its
// server, or "" if there are none.
func DescribeLostAccess(ctx context.Context, g *Goal, server manifest.Binding) (note string, err error) {
	if server.Tenant == "" {
		return "", nil
	}
	err = g.withOwnedStore(ctx, g.Live(server, driver.AccessReadOnly), func(owned driver.OwnedStore) error {
		names, err := owned.Users(ctx)
		if len(names) > 0 {
			note = strings.Join(names, ", ") + ": agents on these other hosts lose access to the Goal"
		}
		return err
	})
	if _, reason := authority.ReasonOf(err); reason == "loopx_migrate_not_installed" {
		return "run pg install again to see whether other hosts use the Goal there", nil
	}
	return note, err
}

// NameOtherTenants names the other tenants that have a Goal with the same id, as a hint that the given
// tenant may be mistyped. It returns "" if there are none. No decision depends on it, so errors are
// ignored.
func NameOtherTenants(ctx context.Context, g *Goal, to manifest.Binding) (others string) {
	_ = g.withOwnedStore(ctx, g.Live(to, driver.AccessReadOnly), func(owned driver.OwnedStore) (err error) {
		others, err = owned.Tenants(ctx)
		return err
	})
	return others
}

// serverQueryTimeout limits the queries for ownership and stored outcomes. An unreachable server
// must not block an abort.
const serverQueryTimeout = 3 * time.Second

// checkOwnership asks the server whether this runtime root may fence or open the Goal. It returns
// only conflicts; the plan reports any other problem with the server.
func checkOwnership(ctx context.Context, g *Goal, server manifest.Binding, lead *manifest.Ownership) error {
	ref := g.Live(server, driver.AccessWrite)
	ref.Lead = runtimeRootIdentity(g.Folder, &manifest.Manifest{Lead: lead})
	if ref.Lead.Root == "" {
		ref.Lead.Root = "unknown" // an id that owns no Goal
	}
	ctx, cancel := context.WithTimeout(ctx, serverQueryTimeout+deadline.ExtraPatience)
	defer cancel()
	err := g.withOwnedStore(ctx, ref, func(owned driver.OwnedStore) error { return owned.Leads(ctx) })
	var refused *authority.Error
	if !errors.As(err, &refused) || refused.Class != authority.ClassConflict {
		return nil //nolint:nilerr // the plan reports errors other than conflicts
	}
	if cause := diagnosis.Of(err); cause.IsNotOperator() {
		return failure.Refuse(failure.KindRefused, string(refused.Reason), "%s", cause.What).WithRemedy(cause.Remedy)
	}
	detail := refused.Detail
	if now, err := g.Stores.Glance(ctx, ref); err == nil && refused.Reason == hold.LedElsewhere {
		detail = "the Goal is owned by " + now.LeadName + ", whose last step there was on " + now.LeadAt.UTC().Format("2006-01-02 15:04 MST")
		if now.Went != "" {
			detail = hold.DescribeMove(now.Went) + "; " + detail
		}
	}
	return failure.Refuse(failure.KindRefused, string(refused.Reason), "%s", detail)
}

// withOwnedStore opens a store and calls do, unless that kind of store cannot have an owner.
func (g *Goal) withOwnedStore(ctx context.Context, ref driver.Ref, do func(driver.OwnedStore) error) error {
	return g.With(ctx, ref, func(store authority.History) error {
		if owned, ok := store.(driver.OwnedStore); ok {
			return do(owned)
		}
		return nil
	})
}
