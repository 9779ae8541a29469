package position

import (
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A runtime root, a store and a server can each be restored from any moment. The functions here
// compare their heads. Where these do not fit together the Goal is not healthy, and no command opens
// or moves a store until adopt has compared the histories.

// conflict is how a runtime root disagrees with the server that has, or had, its Goal.
type conflict int

const (
	noConflict       conflict = iota
	outOfStep                 // one of the two is from an earlier time than the other
	ownedByOtherRoot          // the server has the Goal from another root, and this one has a store too
	adoptInterrupted          // adopt has begun to settle one
)

// serverStore is the Goal in PostgreSQL, whether or not the current migration involves it.
func (p Position) serverStore(seen Sight) (Spot, Glance) {
	switch {
	case p.A.inServer:
		return p.A, seen.A
	case p.B.inServer:
		return p.B, seen.B
	}
	return newSpot(manifest.Binding{}, seen.Server), seen.Server
}

func (p Position) findConflict(seen Sight) conflict {
	found := p.findServerConflict(seen)
	if seen.Adopting && found != ownedByOtherRoot { // ownership is taken first, also by a repeated run
		return adoptInterrupted
	}
	return found
}

func (p Position) findServerConflict(seen Sight) conflict {
	s, g := p.serverStore(seen)
	if !g.Asked || p.Record == RecordUnreadable || p.Record == RecordMissing {
		return noConflict
	}
	oldStore, _ := p.oldAndNewStore()
	twoWriters := s.writable && p.expectsServerFenced(s)
	switch {
	case g.Err != nil: // only an original root can prove that it never selected the server
		return outOfStep.onlyIf(seen.Copied && p.authorityIsLocal())
	case g.Lead != "" && g.Lead == seen.Root.ID:
		atRest := p.authorityStore().inServer && p.seemsWritable() && p.interrupted == ""
		longer := p.authorityIsLocal() && p.Writers != GateAbsent && p.authorityStore().seemsIntact() && s.lastCursor > p.authorityStore().lastCursor // legacy files have no cursor
		return outOfStep.onlyIf(twoWriters || longer || g.Rewound || g.Ahead && !atRest)
	case g.Lead == "" && s.inServer:
		emptied := s.lastCursor == 0 && !s.otherIdentity && seen.Root.ID != "" && p.inProgress() && (oldStore.inServer || p.Reached >= ReachedOpened)
		// The first release opened its target before it selected it; resume and abort handle that.
		unfencedEarly := p.interrupted != "" && !p.authorityIsLocal() && s.How == HowBound
		return outOfStep.onlyIf(twoWriters && !unfencedEarly || emptied)
	case seen.Root.ID != "" && !seen.Copied && !g.Superseded:
		return noConflict // a detached copy, or a host that shares the Goal
	}
	return ownedByOtherRoot.onlyIf(twoWriters || p.expectsServerFenced(s) && g.Lead != "" && g.Fence != "")
}

func (c conflict) onlyIf(found bool) conflict {
	if found {
		return c
	}
	return noConflict
}

// authorityIsLocal reports whether the authority is in the runtime root.
func (p Position) authorityIsLocal() bool { return p.Leads != EndNone && !p.authorityStore().inServer }

// expectsServerFenced reports whether the runtime root relies on the server refusing writes.
func (p Position) expectsServerFenced(server Spot) bool {
	oldStore, _ := p.oldAndNewStore()
	switch {
	case p.Selector != SelectorFrozen:
		return p.authorityIsLocal()
	case !server.inServer:
		return true
	case oldStore.inServer:
		return p.inDowntime()
	}
	return p.inProgress() && p.Reached < ReachedOpened && !p.Incident
}

// hasConflict reports whether the heads do not say which store has every commit.
func (p Position) hasConflict() bool { return p.conflict != noConflict }

// countMissingCommits is how many commits the authority lacks at least, of those that this host saw there.
func (p Position) countMissingCommits(seen manifest.Seen) authority.Cursor {
	s := p.authorityStore()
	if p.fencedByOwner() || s.How != HowBound && s.How != HowLonger || s.actualID != seen.Identity {
		return 0
	}
	return max(s.missingCommits, seen.Cursor-min(s.lastCursor, seen.Cursor))
}

// withAdoptIfShorter adds adopt to the ways on from a store that was restored: another copy may have what it lacks.
func (s Spot) withAdoptIfShorter(steps ...Way) []Way {
	if s.How == HowShorter {
		return append(steps, newStep(CommandAdopt, ""))
	}
	return steps
}

// describeGap says where the missing commits were.
func (p Position) describeGap() string {
	if end := p.authorityStore().lastCursor; end+p.missingCommits == p.seenCursor {
		return "after cursor " + end.String()
	}
	return "up to cursor " + p.seenCursor.String()
}

// Refusal is why a command may not run until adopt has reconciled the Goal, or nil.
func (p Position) Refusal(r Request) error {
	s := p.authorityStore()
	switch {
	case p.rollbackPruned && r.Command == CommandRollback:
		return hold.Refuse(hold.KindRefused, "wrong_phase", "prune has given up the rollback of this migration; only cutover can move the Goal")
	case p.conflict == outOfStep, p.conflict == adoptInterrupted:
		return hold.Refuse(hold.KindRefused, hold.Outdated, "%s", p.Means())
	case p.conflict == ownedByOtherRoot && r.To.Tenant == "": // a plan for that server has a hold that says so
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "%s", p.Means())
	case r.Command != CommandFreeze && r.Command != CommandCutover && r.Command != CommandRollback, p.hasNoAuthority():
		return nil
	case p.seenDamaged:
		return hold.Refuse(hold.KindUnproved, "seen_unreadable", "%s", p.Means())
	case s.diverged:
		return hold.Refuse(hold.KindUnproved, "selected_store_mismatch", "%s lacks the commit that this host saw at cursor %s: "+
			"it was restored, or replaced by a copy", s.Kind.Called(), p.seenCursor)
	case p.missingCommits != 0:
		where := s.Kind.Called()
		if s.inServer {
			where = "the server"
		}
		return hold.Refuse(hold.KindUnproved, hold.CommitsMissing, "at least %s missing in %s, %s, and agents may hold receipts for them",
			commitsAre(p.missingCommits), where, p.describeGap())
	case s.How == HowShorter && !p.inProgress() && r.Command != CommandRollback: // which has the hold target_rewound
		return hold.Refuse(hold.KindUnproved, hold.CommitsMissing, "%s ends at cursor %s, and had more commits after the last migration",
			s.Kind.Called(), s.lastCursor)
	}
	return nil
}

func commitsAre(n authority.Cursor) string {
	if n == 1 {
		return "1 commit is"
	}
	return fmt.Sprintf("%s commits are", n)
}
