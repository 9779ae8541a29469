package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FormerServer is this runtime root's record of the copy that the Goal left in a database.
type FormerServer struct {
	transferlog.FencedHead
	Identity authority.Identity
	Tenant   string

	at time.Time
}

// ListFormerServers returns the databases in which the Goal has left a copy that was not given up. It asks no server.
// m may be nil.
func ListFormerServers(g *storeops.Goal, m *manifest.Manifest) []FormerServer {
	return slices.DeleteFunc(listFormerServersWithGivenUp(g, m), func(s FormerServer) bool {
		return IsServerCopyGivenUp(g, authority.Glance{Identity: s.Identity, Fence: s.Fence})
	})
}

// HasLeftACopy reports whether the Goal has left a copy in a database, even one that was given up. m may be nil.
func HasLeftACopy(g *storeops.Goal, m *manifest.Manifest) bool {
	return len(listFormerServersWithGivenUp(g, m)) > 0
}

func listFormerServersWithGivenUp(g *storeops.Goal, m *manifest.Manifest) (left []FormerServer) {
	moves := listServerMoves(g, m)
	for i, s := range moves {
		superseded := slices.ContainsFunc(moves[:i], func(later FormerServer) bool { return later.Identity == s.Identity && later.Tenant == s.Tenant })
		if superseded || s.Fence == "" || records.IsLostIdentity(g.Folder, s.Identity, s.Tenant) {
			continue
		}
		left = append(left, s)
	}
	return left
}

// listServerMoves returns the finished moves into and out of a server, newest first. A move into one has no fence.
func listServerMoves(g *storeops.Goal, current *manifest.Manifest) (moves []FormerServer) {
	add := func(server manifest.Binding, fenceID string, head manifest.Binding, at time.Time) {
		left := transferlog.FencedHead{Fence: fenceID, Cursor: head.Cursor, Digest: head.LogicalDigest}
		moves = append(moves, FormerServer{FencedHead: left, Identity: server.Identity, Tenant: server.Tenant, at: at})
	}
	transfers := transferlog.History(g.Folder)
	if open, _ := transferlog.Open(g.Folder); open != nil { // status reports an unreadable record
		transfers = append(transfers, open)
	}
	for _, r := range transfers {
		if r.Store.Tenant != "" && (r.State == transferlog.HandedOver || r.State == transferlog.Returned) {
			add(r.Store, r.FenceID(), r.Store, r.At)
		}
	}
	for _, m := range records.Manifests(g.Folder, current) {
		rolledBack := m.Rollback != nil && !m.Rollback.RestoredAt.IsZero() // closing a manifest overwrites its phase
		switch at := records.LastUsed(m); {
		case !m.UsesServer() || m.Promotion == nil:
		case m.Source.Tenant != "" && !rolledBack:
			add(m.Source, fenceid.Of(m.MigrationID), m.Source, at)
		case m.Target.Tenant != "" && rolledBack:
			add(m.Target, fenceid.OfRollback(m.MigrationID), m.Rollback.RolledBackFrom, at)
		default:
			add(records.ServerOf(m), "", manifest.Binding{}, at)
		}
	}
	slices.SortStableFunc(moves, func(a, b FormerServer) int { return b.at.Compare(a.at) })
	return moves
}

// WasLeftByThisRoot reports whether this runtime root's own migration or hand-over closed a copy in a server. Only then
// would its records show a decision to give that copy up. m may be nil.
func WasLeftByThisRoot(g *storeops.Goal, m *manifest.Manifest, c Copy) bool {
	if m != nil && c.Fence == fenceid.Of(m.MigrationID) {
		return true
	}
	return c.Fence != "" && slices.ContainsFunc(listServerMoves(g, m), func(s FormerServer) bool { return s.Fence == c.Fence })
}

// UnreadServers are the former servers whose copies a recovery could not compare.
type UnreadServers struct {
	Servers []FormerServer
	// Err is why the server whose URL this host has could not be read, or nil.
	Err error
}

// FindUnreadServers returns the former servers other than the one at asked, from which the copies were read. m may be nil.
func FindUnreadServers(g *storeops.Goal, m *manifest.Manifest, asked manifest.Binding, copies []Copy) []FormerServer {
	return slices.DeleteFunc(ListFormerServers(g, m), func(s FormerServer) bool {
		read := slices.ContainsFunc(copies, func(c Copy) bool { return c.Fence == s.Fence }) // its identity may have been rotated
		return read || s.Identity == asked.Identity && s.Tenant == asked.Tenant
	})
}

// String describes the copy as a clause.
func (s FormerServer) String() string {
	return fmt.Sprintf("a PostgreSQL server that the Goal has left had its commits through cursor %s (tenant %s), and was not read", s.Cursor, s.Tenant)
}

// Remedy says what would let a recovery read the servers.
func (u UnreadServers) Remedy() string {
	if u.Err != nil {
		return cmp.Or(diagnosis.Of(u.Err).Remedy, "make that server reachable")
	}
	return "give that server's URL in --postgres, and its tenant in --tenant"
}

// NameInHolds names in the hold for a loss each server whose recorded head the continuing history lacks, and returns
// those heads. notes has a sentence about every server.
func (u UnreadServers) NameInHolds(holds []hold.Hold, continues History) (givenUp []transferlog.FencedHead, notes []string) {
	for _, s := range u.Servers {
		switch {
		case continues.Has(s.Cursor, s.Digest):
			notes = append(notes, s.String()+"; none of them is lost")
		case AddToHoldForLoss(holds, s.String()+"; its copy is given up"):
			givenUp = append(givenUp, s.FencedHead)
			notes = append(notes, "was not read; to save its commits, first "+u.Remedy())
		default:
			notes = append(notes, s.String()+"; to compare it, "+u.Remedy())
		}
	}
	return givenUp, notes
}
