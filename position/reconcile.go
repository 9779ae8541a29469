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
	agreed    conflict = iota
	outOfStep          // one of the two is from an earlier time than the other
	unclaimed          // the server has the Goal from another root, and this one has a store too
	adopting           // adopt has begun to settle one
)

// server is the Goal in PostgreSQL, whether or not the current migration involves it.
func (p Position) server(seen Sight) (Spot, Glance) {
	switch {
	case p.A.served:
		return p.A, seen.A
	case p.B.served:
		return p.B, seen.B
	}
	return spot(manifest.Binding{}, seen.Server), seen.Server
}

func (p Position) compare(seen Sight) conflict {
	found := p.compareServer(seen)
	if seen.Adopting && found != unclaimed { // ownership is taken first, also by a repeated run
		return adopting
	}
	return found
}

func (p Position) compareServer(seen Sight) conflict {
	s, g := p.server(seen)
	if !g.Asked || p.Record == RecordUnreadable || p.Record == RecordMissing {
		return agreed
	}
	old, _ := p.leg()
	twoWriters := s.open && p.expectsClosed(s)
	switch {
	case g.Err != nil: // only an original root can prove that it never selected the server
		return outOfStep.when(seen.Copied && p.local())
	case g.Lead != "" && g.Lead == seen.Root.ID:
		atRest := p.leading().served && p.takes() && p.died == ""
		longer := p.local() && p.Writers != GateAbsent && p.leading().stands() && s.end > p.leading().end // legacy files have no cursor
		return outOfStep.when(twoWriters || longer || g.Rewound || g.Ahead && !atRest)
	case g.Lead == "" && s.served:
		emptied := s.end == 0 && !s.other && seen.Root.ID != "" && p.open() && (old.served || p.Reached >= ReachedOpened)
		// The first release opened its target before it selected it; resume and abort handle that.
		early := p.died != "" && !p.local() && s.How == HowBound
		return outOfStep.when(twoWriters && !early || emptied)
	case seen.Root.ID != "" && !seen.Copied && !g.Superseded:
		return agreed // a detached copy, or a host that shares the Goal
	}
	return unclaimed.when(twoWriters || p.expectsClosed(s) && g.Lead != "" && g.Fence != "")
}

func (c conflict) when(found bool) conflict {
	if found {
		return c
	}
	return agreed
}

// local reports whether the authority is in the runtime root.
func (p Position) local() bool { return p.Leads != EndNone && !p.leading().served }

// expectsClosed reports whether the runtime root relies on the server refusing writes.
func (p Position) expectsClosed(server Spot) bool {
	old, _ := p.leg()
	switch {
	case p.Selector != SelectorFrozen:
		return p.local()
	case !server.served:
		return true
	case old.served:
		return p.closed()
	}
	return p.open() && p.Reached < ReachedOpened && !p.Incident
}

// restored reports whether the heads do not say which store has every commit.
func (p Position) restored() bool { return p.conflict != agreed }

// lacking is how many commits the authority lacks at least, of those that this host saw there.
func (p Position) lacking(seen manifest.Seen) authority.Cursor {
	s := p.leading()
	if p.closedElsewhere() || s.How != HowBound && s.How != HowLonger || s.has != seen.Identity {
		return 0
	}
	return max(s.missing, seen.Cursor-min(s.end, seen.Cursor))
}

// orAdopt adds adopt to the ways on from a store that was restored: another copy may have what it lacks.
func (s Spot) orAdopt(ways ...Way) []Way {
	if s.How == HowShorter {
		return append(ways, way(CommandAdopt, ""))
	}
	return ways
}

// gap says where the missing commits were.
func (p Position) gap() string {
	if end := p.leading().end; end+p.lacks == p.saw {
		return "after cursor " + end.String()
	}
	return "up to cursor " + p.saw.String()
}

// Refusal is why a command may not run until adopt has reconciled the Goal, or nil.
func (p Position) Refusal(r Request) error {
	s := p.leading()
	switch {
	case p.final && r.Command == CommandRollback:
		return hold.Refuse(hold.KindRefused, "wrong_phase", "prune has given up the rollback of this migration; only cutover can move the Goal")
	case p.conflict == outOfStep, p.conflict == adopting:
		return hold.Refuse(hold.KindRefused, hold.Outdated, "%s", p.Means())
	case p.conflict == unclaimed && r.To.Tenant == "": // a plan for that server has a hold that says so
		return hold.Refuse(hold.KindRefused, hold.LedElsewhere, "%s", p.Means())
	case r.Command != CommandFreeze && r.Command != CommandCutover && r.Command != CommandRollback, p.nobody():
		return nil
	case p.blind:
		return hold.Refuse(hold.KindUnproved, "seen_unreadable", "%s", p.Means())
	case s.strange:
		return hold.Refuse(hold.KindUnproved, "selected_store_mismatch", "%s lacks the commit that this host saw at cursor %s: "+
			"it was restored, or replaced by a copy", s.Kind.Called(), p.saw)
	case p.lacks != 0:
		where := s.Kind.Called()
		if s.served {
			where = "the server"
		}
		return hold.Refuse(hold.KindUnproved, hold.CommitsMissing, "at least %s missing in %s, %s, and agents may hold receipts for them",
			commitsAre(p.lacks), where, p.gap())
	case s.How == HowShorter && !p.open() && r.Command != CommandRollback: // which has the hold target_rewound
		return hold.Refuse(hold.KindUnproved, hold.CommitsMissing, "%s ends at cursor %s, and had more commits after the last migration",
			s.Kind.Called(), s.end)
	}
	return nil
}

func commitsAre(n authority.Cursor) string {
	if n == 1 {
		return "1 commit is"
	}
	return fmt.Sprintf("%s commits are", n)
}
