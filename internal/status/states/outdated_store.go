package states

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Outdated says why the store that [Position.Continues] names must not be used. It is zero if it may be.
type Outdated struct {
	Cause string
	// Kind and Where name the store with later work, if that is a file at its default location.
	Kind  authority.Kind
	Where string
}

// Continues returns the store that must have all work: the one that agents use, or else the one that resume or abort
// would give them. It returns RoleNone in a state whose own commands decide what is kept.
func (p Position) Continues() Role {
	oldEnd, newEnd := RoleSource, RoleTarget
	if p.Leg == Backward {
		oldEnd, newEnd = RoleTarget, RoleSource
	}
	hasOtherOwner := p.Lead == OwnerAnother || p.Lead == OwnerOriginal || p.A.viaService
	givesUpWork := p.lossAccepted || p.interrupted == request.CommandRollback && p.Walk == InterruptedInUndo
	switch isPublished, _ := p.HasUnrecordedPublication(); {
	case p.hasConflict(), p.transfer != "", p.Incident, hasOtherOwner, givesUpWork:
		return RoleNone
	case p.Leads == RoleOther, p.B.Kind == "":
		return RoleSource
	case !p.hasNoAuthority(), p.NeededFix() == FixFence:
		return p.Leads
	case isPublished, p.Leg != NoDirection && p.Reached >= StagePublished:
		return newEnd
	}
	return oldEnd
}

// HasUnrecordedPublication reports whether the new store of an interrupted move has taken commits, although the
// manifest does not record its publication. isKnown is false if that store is unreachable, and the selector that would
// have named it is lost.
func (p Position) HasUnrecordedPublication() (isPublished, isKnown bool) {
	oldStore, newStore := p.oldAndNewStore()
	isDue := p.interrupted != "" && (p.Phase == manifest.PhaseVerified || p.Phase == manifest.PhaseExported)
	isUndone := !p.hasNoAuthority() && p.Authority.Kind == oldStore.Kind
	if !isDue || isUndone || p.Selector == SelectorFrozen || p.Selector == SelectsThird {
		return false, true
	}
	wasRetired := oldStore.Where == WhereAside || p.Writers == WriterFenceOurs // Markdown files never move
	if newStore.inServer && newStore.How == StoreUnreachable {
		return false, !wasRetired || p.Reached != StageInstalled || p.Walk == InterruptedInUndo
	}
	return newStore.Where == WhereHome && newStore.How == StoreLonger, true
}

// selectsFormerStore reports whether the selector names the fenced store that a finished move has left.
func (p Position) selectsFormerStore() bool {
	former := RoleTarget
	if p.Leg == Forward {
		former = RoleSource
	}
	return p.Record == ManifestGood && !p.inProgress() && p.Fence == FenceOurs && p.Leads == former
}

// beginsBehindOldFence reports whether a request would freeze a store that an earlier move has fenced. It could then
// neither fence that store nor open it again.
func (p Position) beginsBehindOldFence(r request.Request) bool {
	rollsBack := r.Command == request.CommandRollback && p.Leg == Forward && p.Leads == RoleTarget
	freezes := rollsBack || r.Command == request.CommandFreeze || r.Command == request.CommandCutover
	isFenced := p.Fence == FenceOurs && p.authorityStore().lastCursor > 0 && !p.fencedByOwner()
	return freezes && isFenced && !p.inProgress() && p.transfer == ""
}

// refuseOutdatedStore keeps the hold target_in_the_way for a move to the location of the store with later work.
func (p Position) refuseOutdatedStore(r request.Request) error {
	refusal := failure.Refuse(failure.KindRefused, hold.Outdated, "%s", p.outdated.Cause).
		WithRemedy("stop the agents, and let `adopt` compare the stores")
	if r.To.Kind != "" && r.To.Kind == p.outdated.Kind && !r.To.Elsewhere() && p.seemsWritable() {
		refusal.Reason = "target_in_the_way"
		refusal.Holds = []hold.Hold{{
			Code:   refusal.Reason,
			Record: p.outdated.Where,
			Detail: p.outdated.Cause,
			Remedy: refusal.Remedy,
		}}
	}
	return refusal
}

// statesOfOutdatedStore returns the states in which a store other than the expected one has, or may have, later work.
func statesOfOutdatedStore() []Row {
	return []Row{
		{ID: "store_outdated", Name: "another store has later work",
			Means:     "{later work}",
			Ways:      "`adopt` continues with the store that has every commit, or names what would be lost",
			applies:   func(p Position) bool { return p.conflict == storeOutdated && p.Record != ManifestUnreadable },
			nextSteps: func(Position) []NextStep { return []NextStep{newNextStep(request.CommandAdopt, "")} }},
		{ID: "publication_unknown", Name: "selector lost, new store away",
			Means: "{command} was interrupted, its selector is lost, and the unreachable server may have later commits",
			Ways:  "make it reachable, then `resume`; or `abort`, accepting the loss",
			applies: func(p Position) bool {
				_, isKnown := p.HasUnrecordedPublication()
				return !isKnown
			},
			nextSteps: func(p Position) []NextStep {
				_, server := p.oldAndNewStore()
				abort := p.adviseAbort().withAcceptedHold(hold.CommitsLost, server.lastCursorText())
				return []NextStep{
					p.adviseResume().withPrerequisite(server.recoveryAdvice()),
					abort.withPrerequisite("make sure that the server is gone for good"),
				}
			}},
	}
}
