package states

import (
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A runtime root, a store and a PostgreSQL server can each be restored from a backup of any age.
// The functions in this file detect that by comparing their heads. If the heads disagree, the Goal
// is not healthy, and no command lifts a fence or moves a store until adopt has compared the
// histories.

// conflict says how a runtime root's records disagree with the Goal's stores.
type conflict int

const (
	noConflict           conflict = iota
	rootOrServerRestored          // the root or the server was restored to an earlier time
	ownedByOtherRoot              // another root put the Goal in the server, and this root has a store for it too
	adoptInterrupted              // adopt began to resolve a conflict and did not finish
	storeOutdated                 // see Facts.Outdated
)

// serverStore returns the Goal's store in PostgreSQL, whether or not the current migration involves
// it.
func (p Position) serverStore(seen Facts) (StoreState, StoreStatus) {
	switch {
	case p.A.inServer:
		return p.A, seen.A
	case p.B.inServer:
		return p.B, seen.B
	}
	return newStoreStatus(manifest.Binding{}, seen.Server), seen.Server
}

func (p Position) findConflict(seen Facts) conflict {
	found := p.findServerConflict(seen)
	if seen.Adopting && found != ownedByOtherRoot { // ownership must be taken first, even if adopt is being repeated
		return adoptInterrupted
	}
	return found
}

func (p Position) findServerConflict(seen Facts) conflict {
	s, g := p.serverStore(seen)
	if !g.Asked || p.Record == ManifestUnreadable || p.Record == ManifestMissing {
		return noConflict
	}
	oldStore, _ := p.oldAndNewStore()
	twoWriters := s.writable && p.expectsServerFenced(s)
	switch {
	case g.Err != nil: // a copied root cannot rule out that the Goal moved to the server that does not answer
		return rootOrServerRestored.onlyIf(seen.Copied && p.authorityIsLocal())
	case g.Lead != "" && g.Lead == seen.Root.ID:
		atRest := p.authorityStore().inServer && p.seemsWritable() && p.interrupted == ""
		// No writer fence means Markdown files, which have no cursor.
		longer := p.authorityIsLocal() && p.Writers != WriterFenceAbsent &&
			p.authorityStore().seemsIntact() && s.lastCursor > p.authorityStore().lastCursor
		return rootOrServerRestored.onlyIf(twoWriters || longer || g.Rewound || g.Ahead && !atRest)
	case g.Lead == "" && s.inServer:
		emptied := s.lastCursor == 0 && !s.otherIdentity && seen.Root.ID != "" &&
			p.inProgress() && (oldStore.inServer || p.Reached >= StagePublished)
		// The first release lifted the target's fence before it published the selector. That is no
		// conflict: resume and abort handle it.
		unfencedEarly := p.interrupted != "" && !p.authorityIsLocal() && s.How == StoreMatches
		return rootOrServerRestored.onlyIf(twoWriters && !unfencedEarly || emptied)
	case seen.Root.ID != "" && !seen.Copied && !g.Superseded:
		return noConflict // this root is a detached copy, or a host that shares the Goal
	}
	return ownedByOtherRoot.onlyIf(twoWriters || p.expectsServerFenced(s) && g.Lead != "" && g.Fence != "")
}

func (c conflict) onlyIf(found bool) conflict {
	if found {
		return c
	}
	return noConflict
}

// authorityIsLocal reports whether the authority is a store in the runtime root.
func (p Position) authorityIsLocal() bool { return p.Leads != RoleNone && !p.authorityStore().inServer }

// expectsServerFenced reports whether the state of this runtime root requires that the store in
// PostgreSQL refuses writes.
func (p Position) expectsServerFenced(server StoreState) bool {
	oldStore, _ := p.oldAndNewStore()
	switch {
	case p.Selector != SelectorFrozen:
		return p.authorityIsLocal()
	case !server.inServer:
		return true
	case oldStore.inServer:
		return p.inDowntime()
	}
	return p.inProgress() && p.Reached < StagePublished && !p.Incident
}

// hasConflict reports whether adopt must compare the histories, because the heads alone do not show
// which store has every commit.
func (p Position) hasConflict() bool { return p.conflict != noConflict }

// countLostCommits returns a lower bound on the commits that this host saw in the authority and
// that the authority no longer has.
func (p Position) countLostCommits(seen manifest.Seen) authority.Cursor {
	s := p.authorityStore()
	if p.fencedByOwner() || s.How != StoreMatches && s.How != StoreLonger || s.actualID != seen.Identity {
		return 0
	}
	return max(s.missingCommits, seen.Cursor-min(s.lastCursor, seen.Cursor))
}

// addAdoptIfCommitsLost appends adopt to the steps if the store has lost commits, because another
// copy may still have them.
func (s StoreState) addAdoptIfCommitsLost(steps ...NextStep) []NextStep {
	if s.How == StoreShorter {
		return append(steps, newNextStep(request.CommandAdopt, ""))
	}
	return steps
}

// describeMissingCursors says where in the history the missing commits were, for use in a message.
func (p Position) describeMissingCursors() string {
	if end := p.authorityStore().lastCursor; end+p.missingCommits == p.seenCursor {
		return "after cursor " + end.String()
	}
	return "up to cursor " + p.seenCursor.String()
}

// Refusal returns the error that forbids the request in this state, or nil. It refuses a rollback
// after prune has made it impossible. It also refuses commands that must wait until adopt has
// resolved a conflict with PostgreSQL or a possible loss of commits.
func (p Position) Refusal(r request.Request) error {
	s := p.authorityStore()
	switch {
	case p.rollbackPruned && r.Command == request.CommandRollback:
		return advice.RefuseEndedRollback("prune has made a rollback of this migration impossible", p.A.Kind)
	case p.conflict == rootOrServerRestored, p.conflict == adoptInterrupted:
		return failure.Refuse(failure.KindRefused, hold.Outdated, "%s", p.Describe())
	case p.conflict == storeOutdated:
		return p.refuseOutdatedStore(r)
	case p.conflict == ownedByOtherRoot && r.To.Tenant == "": // a plan whose target is PostgreSQL reports this as a hold
		return failure.Refuse(failure.KindRefused, hold.LedElsewhere, "%s", p.Describe())
	case p.beginsBehindOldFence(r):
		return failure.Refuse(failure.KindUnproved, "authority_closed", "%s", p.Describe()).
			WithRemedy("run `resume` before the move")
	case r.Command != request.CommandFreeze && r.Command != request.CommandCutover && r.Command != request.CommandRollback, p.hasNoAuthority():
		return nil
	case p.seenDamaged:
		return failure.Refuse(failure.KindUnproved, "seen_unreadable", "%s", p.Describe())
	case s.diverged:
		return failure.Refuse(failure.KindUnproved, "selected_store_mismatch", "%s lacks the commit that this host saw at cursor %s: "+
			"it was restored, or replaced by a copy", s.Kind.Called(), p.seenCursor)
	case p.missingCommits != 0 && s.inServer && slices.ContainsFunc(r.Accept, acceptsWorkInStateFile):
		return nil // the preflight requires that the state file shows this loss
	case p.missingCommits != 0:
		where := s.Kind.Called()
		if s.inServer {
			where = "the server"
		}
		return failure.Refuse(failure.KindUnproved, hold.CommitsMissing, "at least %s missing in %s, %s, and agents may hold receipts for them",
			formatCommitCountWithVerb(p.missingCommits), where, p.describeMissingCursors())
	case s.How == StoreShorter && !p.inProgress() && r.Command != request.CommandRollback:
		// A rollback reports this as the hold target_rewound.
		return failure.Refuse(failure.KindUnproved, hold.CommitsMissing, "%s ends at cursor %s, and had more commits after the last migration",
			s.Kind.Called(), s.lastCursor)
	}
	return nil
}

// acceptsWorkInStateFile matches the holds under which scripts have left a server that lost commits, from before the
// agents' commits were recorded.
func acceptsWorkInStateFile(a manifest.Accepted) bool {
	return a.Hold == "work_outside_authority" || a.Hold == "newer_files_kept"
}

func formatCommitCountWithVerb(n authority.Cursor) string {
	if n == 1 {
		return "1 commit is"
	}
	return fmt.Sprintf("%s commits are", n)
}
