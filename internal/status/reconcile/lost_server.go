package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FactOwnsGoal is set in the outcome of an adoption that made this runtime root the Goal's owner.
const FactOwnsGoal = "owner"

func recordsOwnership(o manifest.Outcome) bool { return o.Facts[FactOwnsGoal] != "" }

// LostServer is a PostgreSQL server that the Goal depends on, and that is unreachable, refuses this host, no
// longer has the Goal, or has it damaged.
type LostServer struct {
	records.LostServer
	Cause string // what was found at its address instead
	Err   error  // the connection error or the damage; nil if an empty database answered
	// Damaged is what could be read of the Goal, if the server answers and is given up for its damage.
	Damaged *Copy

	refusal diagnosis.Cause  // set if a login or a certificate was refused
	seen    []string         // the operation ids of the last commits that this host saw in the server
	lacking authority.Cursor // how many of those the copy that continues lacks
}

// FindLostServer returns the server that this runtime root may give up, or nil. It is nil if the Goal does not
// depend on a server, if another root owns the Goal, and if the server is a standby, is starting or is busy. A server
// that refuses the login or the certificate is lost only if accepted has the hold server_lost. m may be nil.
func FindLostServer(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, accepted []manifest.Accepted) (*LostServer, error) {
	store := storeops.LocateInServer(g, m)
	if !mayGiveUp(g, m, store) {
		return nil, nil
	}
	return AskWhetherLost(ctx, g, m, store, accepted)
}

// mayGiveUp reports whether the Goal depends on a store in PostgreSQL, and this runtime root owns it there.
func mayGiveUp(g *storeops.Goal, m *manifest.Manifest, store manifest.Binding) bool {
	isServer := store.Identity != "" && store.Tenant != storename.ServiceTenant
	return isServer && dependsOnServer(g, m, store) && OwnsGoalIn(g, m, store)
}

// AskWhetherLost is [FindLostServer] for a caller that has shown by its own records that this runtime root owns
// the Goal in store.
func AskWhetherLost(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, store manifest.Binding, accepted []manifest.Accepted) (*LostServer, error) {
	host, err := g.Folder.LoadHost()
	if err != nil {
		return nil, err
	}
	ownerDecided := Accepts(accepted, reason.ServerLost) || isSwitchingListedServer(g, store)
	used := readServer(ctx, g, g.Live(store, driver.AccessReadOnly))
	given := used.signOfLoss()
	if used.url == "" || given.What == "" || given.Condition.RefusesClient() && !ownerDecided || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	look := DatabaseCheck{g: g, store: store}
	look.examine(WithFullWaits(ctx), used)
	if err := cmp.Or(ctx.Err(), look.refuseLoss()); err != nil {
		return nil, err
	}
	lost := newLostServer(g, m, store, used.url, host.Postgres)
	lost.Cause = given.What
	lost.Err = used.err
	switch recorded := look.recorded.signOfLoss(); {
	case recorded.Condition.RefusesClient() && !ownerDecided:
		refusal := failure.Refuse(failure.KindUnreachable, unreadable,
			"%s; the server at which this host last used the Goal, %s, refuses this host, and may still have the Goal",
			look.describeInputs(), host.Postgres)
		refusal.Err = &RefusedError{Tenant: store.Tenant, Cause: recorded}
		return nil, refusal
	case recorded.Condition.RefusesClient():
		lost.refusal = recorded
	case given.Condition.RefusesClient():
		lost.refusal = given
	}
	return lost, nil
}

// newLostServer returns a server with its addresses, and with the last commits that this host knows it to have had.
func newLostServer(g *storeops.Goal, m *manifest.Manifest, store manifest.Binding, url, recordedURL string) *LostServer {
	lost := &LostServer{}
	lost.LostServer = records.LostServer{Identity: store.Identity, Tenant: store.Tenant, URLs: []string{url}}
	if recordedURL != "" && recordedURL != pgurl.Effective(url) {
		lost.URLs = append(lost.URLs, recordedURL)
	}
	lost.Cursor = max(store.Cursor, LastKnownCursor(g, m, store))
	if seen, err := g.Folder.Seen(); err == nil && seen.Identity == store.Identity {
		lost.seen = seen.Operations
	}
	return lost
}

// explainsRefusal reports whether what another role found at the same address is why the recorded role was refused:
// the database is gone, or was installed anew without that role. A refused password may be another project's.
func explainsRefusal(found, recorded diagnosis.Cause) bool {
	const noDatabase, noPrivilege = "3D000", "42501"
	if !recorded.Condition.RefusesClient() || found.Condition == diagnosis.NoAnswer {
		return false
	}
	return found == diagnosis.OfAnswer(noDatabase, "") || recorded == diagnosis.OfAnswer(noPrivilege, "")
}

// RefusedError says that the Goal's recorded server refuses the login or the certificate, so that only its owner can
// decide whether it is lost.
type RefusedError struct {
	Tenant string
	Cause  diagnosis.Cause
}

// Error returns the cause of the refusal.
func (e *RefusedError) Error() string { return e.Cause.What }

// Accepts reports whether a request's acceptances include a hold with this code.
func Accepts(accepted []manifest.Accepted, code string) bool {
	return slices.ContainsFunc(accepted, func(a manifest.Accepted) bool { return a.Hold == code })
}

// isSwitchingListedServer reports whether an interrupted adoption was giving the server up, or returning to it.
func isSwitchingListedServer(g *storeops.Goal, store manifest.Binding) bool {
	known, err := g.Folder.Known()
	return err == nil && known.Adopting && records.IsLostIdentity(g.Folder, store.Identity, store.Tenant)
}

// dependsOnServer reports whether the Goal's newest commits are in the server: it is selected, or was when a
// migration froze the Goal, or when an interrupted command began to give it up. It is also true if the Goal has
// left the server, and an unfinished command cannot end without it.
func dependsOnServer(g *storeops.Goal, m *manifest.Manifest, store manifest.Binding) bool {
	selector := fence.ReadSelector(g.Place)
	if s := selector.Selection; s != nil && s.TenantID != "" {
		return true
	}
	if isSwitchingListedServer(g, store) {
		return true
	}
	switch {
	case selector.Selection != nil && m != nil && m.Intent != nil && m.Source.Tenant != "" && m.Promotion != nil:
		return true
	case selector.Frozen == nil || m == nil || selector.Frozen.MigrationID != m.MigrationID:
		return false
	case m.Target.Tenant != "":
		return m.Promotion != nil
	}
	return m.Promotion == nil || m.Rollback != nil && !m.Rollback.RestoredAt.IsZero()
}

// OwnsGoalIn reports whether this runtime root's own records show it as the owner of the Goal in a server: it
// moved the Goal there, or adopted it.
func OwnsGoalIn(g *storeops.Goal, m *manifest.Manifest, store manifest.Binding) bool {
	root, copied, err := g.Folder.Root()
	if err != nil || copied || root.ID == "" {
		return false
	}
	if m.UsesServer() && (m.Target.Identity == store.Identity || m.Source.Identity == store.Identity) ||
		isSwitchingListedServer(g, store) {
		return true
	}
	outcomes, _ := g.Folder.Outcomes() // an unreadable outcome is no evidence
	return slices.ContainsFunc(outcomes, func(o manifest.Outcome) bool {
		isOwner := recordsOwnership(o) || fact.PreviousOwner(o.Facts) != ""
		return o.Tenant == store.Tenant && fact.AdoptingRoot(o.Facts) == root.Name && isOwner
	})
}

// CompareWith notes which of the server's known commits are not among the operations of the copy that continues. That
// copy may have a higher cursor and still lack them.
func (s *LostServer) CompareWith(operations []string) {
	lacking := slices.DeleteFunc(slices.Clone(s.seen), func(id string) bool { return IsEpochCommit(id) || slices.Contains(operations, id) })
	s.lacking = authority.Cursor(len(lacking))
}

// CountLost returns how many commits are known to be lost if the Goal continues from a copy that ends at cursor end.
func (s *LostServer) CountLost(end authority.Cursor) authority.Cursor {
	return max(s.lacking, s.Cursor-min(s.Cursor, end))
}

// Hold returns the hold that the owner accepts to give up the server and continue from a copy that ends at cursor
// end.
func (s *LostServer) Hold(end authority.Cursor) hold.Hold {
	detail := fmt.Sprintf("if you give up the server, the Goal continues from cursor %s: %s. Other hosts may still be writing there, and nothing stops them",
		end, DescribeLoss(end+s.CountLost(end), end))
	if s.Damaged != nil {
		detail = s.describeLossAfterDamage(end)
	}
	if s.refusal.What != "" {
		detail += ". The server may be live, since it only refuses this host"
	}
	return hold.Hold{Code: reason.ServerLost, Record: s.Tenant, Acceptable: true, Detail: detail}
}

// Describe says for a preview what was found at the server's address, and what to try before giving it up.
func (s *LostServer) Describe() string {
	if s.Damaged != nil {
		return "only this Goal leaves the database, and nothing is deleted there"
	}
	if s.refusal.What == "" {
		return s.Cause + ". If the database has only moved, " + AdviseRecordingAddress("URL")
	}
	return s.refusal.What + ", so the server may be live. Before you give it up, " + s.refusal.Remedy
}

// DescribeLoss says what is lost if a Goal that is known to have reached cursor known continues from end.
func DescribeLoss(known, end authority.Cursor) string {
	if known <= end {
		return "every commit after cursor " + end.String() + " is lost, and their number is unknown"
	}
	return "at least " + human.Count(known-end, "commit") + " lost, for which agents may hold receipts"
}

// GiveUp puts the server on the list of lost servers, with the owner and reason of its accepted hold.
func (s *LostServer) GiveUp(g *storeops.Goal, accepted []manifest.Accepted) error {
	entry := s.LostServer
	entry.At = g.Clock().UTC()
	if i := slices.IndexFunc(accepted, func(a manifest.Accepted) bool { return a.Hold == reason.ServerLost }); i >= 0 {
		entry.Owner, entry.Reason = accepted[i].Owner, accepted[i].Reason
	}
	return records.AddLostServer(g.Folder, entry)
}
