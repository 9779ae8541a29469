package reconcile

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// GivenUpServer is a server on the list of lost servers, with its current state.
type GivenUpServer struct {
	records.LostServer
	// Ref and Now are zero unless the same database has answered.
	Ref driver.Ref
	Now authority.Glance
	// Owned is set if the database has answered, and this runtime root still owns the Goal there.
	Owned bool
	// Unknown says why it is not known whether the server is back, or is "".
	Unknown string
	// IsUnreadable is set if that is because the server finds the Goal's head or fence corrupt.
	IsUnreadable bool
}

// MayCloseServer reports whether adopt would close a server that was given up and is back, or that cannot be ruled out.
func MayCloseServer(ctx context.Context, g *storeops.Goal) bool {
	current, err := g.Folder.Load()
	if err != nil {
		return true
	}
	servers, err := AskGivenUpServers(ctx, g, current.Manifest)
	return err != nil || slices.ContainsFunc(servers, func(s GivenUpServer) bool { return s.Owned })
}

// AskGivenUpServers asks each server that was given up whether it has come back, until ctx ends. It leaves out
// one that the Goal is using, unless an interrupted adoption was returning to it. m may be nil.
func AskGivenUpServers(ctx context.Context, g *storeops.Goal, m *manifest.Manifest) (found []GivenUpServer, err error) {
	listed, err := records.ListLostServers(g.Folder)
	if len(listed) == 0 {
		return nil, err
	}
	inUse := storeops.LocateInServer(g, m)
	if away, _ := transferlog.Open(g.Folder); away != nil && away.Store.Tenant != "" { // an abort of the hand-over needs those rows
		inUse = away.Store
	}
	returning := !m.UsesServer() && isSwitchingListedServer(g, inUse)
	for _, server := range listed {
		if server.Identity == inUse.Identity && server.Tenant == inUse.Tenant && !returning {
			continue
		}
		urls := server.URLs
		if g.Server != "" && !slices.Contains(urls, g.Server) { // it may have come back under another address or role
			urls = append([]string{g.Server}, urls...)
		}
		found = append(found, askGivenUpServer(ctx, g, server, urls))
	}
	return found, nil
}

func askGivenUpServer(ctx context.Context, g *storeops.Goal, server records.LostServer, urls []string) GivenUpServer {
	s := GivenUpServer{LostServer: server}
	for _, url := range urls {
		ref := driver.Ref{
			Kind:     authority.KindPostgreSQL,
			Goal:     g.Place.GoalID(),
			Server:   loginAt(withGoalsURL(ctx, g), g, url).URL,
			Tenant:   server.Tenant,
			Identity: server.Identity,
		}
		now, err := g.Stores.Glance(ctx, ref)
		switch {
		case err == nil && now.Identity == server.Identity && !now.Standby:
			return GivenUpServer{LostServer: server, Ref: ref, Now: now, Owned: records.IsOwner(g.Folder, now)}
		case ctx.Err() != nil:
			s.Unknown = "it did not answer in time"
		case err != nil && !diagnosis.Of(err).Condition.Gone():
			s.Unknown = diagnosis.Describe(err)
			s.IsUnreadable = diagnosis.Of(err).Condition == diagnosis.Corrupt
		}
	}
	return s
}

// FindReturnedServer returns the server at ref if this runtime root has given it up, or the copy in it.
// Otherwise it returns nil.
func FindReturnedServer(ctx context.Context, g *storeops.Goal, ref driver.Ref) (*GivenUpServer, error) {
	root, _, err := g.Folder.Root()
	if root.ID == "" {
		return nil, err
	}
	listed, err := records.ListLostServers(g.Folder)
	if err != nil {
		return nil, err
	}
	now, err := g.Stores.Glance(ctx, ref)
	switch {
	case err != nil && len(listed) == 0:
		return nil, ctx.Err() // the request is a join, which has its own errors
	case err != nil:
		return nil, err
	}
	s := &GivenUpServer{Ref: ref, Now: now, Owned: records.IsOwner(g.Folder, now)}
	s.Ref.Identity = now.Identity
	i := slices.IndexFunc(listed, func(l records.LostServer) bool { return l.Identity == now.Identity && l.Tenant == ref.Tenant })
	switch {
	case i >= 0:
		s.LostServer = listed[i]
	case s.Owned && (s.IsClosedByAdoption() || IsServerCopyGivenUp(g, now)):
		s.LostServer = records.LostServer{Identity: now.Identity, Tenant: ref.Tenant, URLs: []string{ref.Server}, Owner: root.Name, At: now.LeadAt.UTC()}
	default:
		return nil, nil
	}
	return s, nil
}

// IsClosedByAdoption reports whether the Goal's fence in the server is that of the adopt command.
func (s GivenUpServer) IsClosedByAdoption() bool {
	return fenceid.IsOfKind(s.Now.Fence, fenceid.Adoption)
}

// IsSelected reports whether the selector names the server.
func (s GivenUpServer) IsSelected(o fence.Observation) bool {
	selected := o.Selector.Selection
	return selected != nil && selected.StoreIdentity == s.Identity && selected.TenantID == s.Tenant
}

// CheckCanContinue refuses to make the server the authority again if the Goal may be writable in a place that this
// host cannot fence. state is the Goal's state in one word, as status gives it. m may be nil.
func (s GivenUpServer) CheckCanContinue(m *manifest.Manifest, o fence.Observation, state string) error {
	refuse := func(code, why string) error {
		return failure.Refuse(failure.KindRefused, code, "the Goal cannot continue in the server that was given up: %s", why).
			WithRemedy("follow `status`, which says where the Goal is and what can be done about that server")
	}
	selected := o.Selector.Selection
	switch {
	case s.Now.Standby:
		return diagnosis.StandbyError(s.Now)
	case !s.Owned:
		return refuse(hold.LedElsewhere, "this runtime root does not own it there")
	case state == transferlog.HandedOver, fenceid.IsOfKind(s.Now.Fence, fenceid.HandOver):
		return refuse("handed_over", "it was handed over, and may be live on another machine")
	case m.UsesServer(), selected != nil && selected.TenantID != "" && !s.IsSelected(o):
		return refuse("goal_in_server", "it has moved to a server or a service since")
	case state == "unfinished", m != nil && !m.Phase.Closed() && m.Phase != manifest.PhasePromoted:
		return refuse("wrong_phase", "a migration or another command is unfinished")
	case selected == nil && o.Authority().Blocked:
		return refuse("no_store_is_authority", "this host cannot tell where it is now")
	case s.Now.Candidate != "", s.Now.Fence != "" && !fenceid.IsOurs(s.Now.Fence):
		return refuse("wrong_phase", "the copy there was never opened, or another program has fenced it")
	}
	return nil
}

// ReadServer verifies the Goal in a server whose state is now, or the rows that were quarantined under its fence. The
// copy has no commits if there is neither.
func ReadServer(ctx context.Context, g *storeops.Goal, ref driver.Ref, now authority.Glance) (c Copy, err error) {
	if now.End.Cursor == 0 && now.Fence != "" {
		err = g.With(ctx, ref, func(store authority.History) (err error) {
			if owned, able := store.(driver.OwnedStore); able {
				ref.Quarantine, err = owned.Aside(ctx)
			}
			return err
		})
	}
	if err != nil || now.End.Cursor == 0 && ref.Quarantine == "" {
		return Copy{Ref: ref}, err
	}
	return Examine(ctx, g, ref)
}

// Comparison counts the commits with agents' work that only a returned server has, and those that only the Goal's
// authority has.
type Comparison struct {
	OnlyServer, OnlyHere int
	// Markdown is set if the authority is Markdown files, which may have any work.
	Markdown bool
	// Err is why the copies could not be compared.
	Err error
}

// CompareWithAuthority reads the Goal's authority, and compares the server's copy with it. After a hand-over, it reads
// the store that was handed over.
func CompareWithAuthority(ctx context.Context, g *storeops.Goal, server Copy, live manifest.Binding) Comparison {
	if away, _ := transferlog.Open(g.Folder); away != nil && away.State == transferlog.HandedOver {
		live = away.Store
	}
	switch {
	case server.Damaged:
		return Comparison{Err: errServerDamaged}
	case live.Kind == "":
		return Comparison{Err: errors.New("no store on this host is the authority")}
	case live.Kind == authority.KindLegacy:
		return Comparison{OnlyServer: len(server.WorkAfter(0)), Markdown: true}
	}
	here, err := storeops.ReadWithFallback(ctx, storeops.QuickReadRef(g, live),
		func(ref driver.Ref) (Copy, error) { return Read(ctx, g, ref) })
	if err != nil {
		return Comparison{Err: err}
	}
	shared := here.Shared(server.History)
	return Comparison{OnlyServer: len(server.WorkAfter(shared)), OnlyHere: len(here.WorkAfter(shared))}
}

// Compare reads the server and the Goal's authority, and compares them.
func (s GivenUpServer) Compare(ctx context.Context, g *storeops.Goal, live manifest.Binding) Comparison {
	server, err := ReadServer(ctx, g, s.Ref, s.Now)
	if err != nil {
		return Comparison{Err: err}
	}
	return CompareWithAuthority(ctx, g, server, live)
}

var errServerDamaged = errors.New("the server's copy is damaged")

// IsServerDamaged reports whether the server's copy does not verify, so that the Goal cannot continue with it.
func (c Comparison) IsServerDamaged() bool { return errors.Is(c.Err, errServerDamaged) }

// FavoursServer reports whether the server has all of this host's work, and more.
func (c Comparison) FavoursServer() bool { return c.OnlyServer > 0 && c.OnlyHere == 0 && !c.Markdown }

// String gives both counts as a clause.
func (c Comparison) String() string {
	switch {
	case c.Err != nil:
		return "the two copies could not be compared: " + diagnosis.Describe(c.Err)
	case c.Markdown:
		return "the server has " + human.Count(c.OnlyServer, "commit") + ", and this host's Markdown files keep no history to compare"
	}
	return human.Count(c.OnlyServer, "commit") + " only in the server, " + human.Count(c.OnlyHere, "commit") + " only on this host"
}
