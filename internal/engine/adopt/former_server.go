package adopt

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A Goal that leaves PostgreSQL leaves a closed copy there. It replaces a lost store, unless the owner has given it up.

// setAsideClosedServerCopies returns the copies without those in the server that the owner has given up, or may have. The
// latter is so if an adoption closed one, or the Goal's previous owner, whose decisions a hand-over does not carry.
func (a *adoption) setAsideClosedServerCopies(copies []reconcile.Copy) (usable []reconcile.Copy) {
	hasLocal := slices.ContainsFunc(copies, func(c reconcile.Copy) bool { return c.Ref.Tenant == "" })
	byPreviousOwner := a.takesOver && (a.host.Place == nil || a.host.Place.ID != a.serverState.Lead) && transferlog.CameByHandOver(a.flow.Folder)
	for _, c := range copies {
		byAdoption := reconcile.GivenUpServer{Now: authority.Glance{Fence: c.Fence}}.IsClosedByAdoption()
		givenUp := c.GivenUp && (hasLocal || !c.Selected)
		inDoubt := c.Fence != "" && !c.Selected && hasLocal && (byAdoption || byPreviousOwner)
		if !c.Damaged && (givenUp || inDoubt) {
			a.closedCopies = append(a.closedCopies, c)
		} else {
			usable = append(usable, c)
		}
	}
	return usable
}

// reportClosedServerCopies names the work that stays behind in a.closedCopies. That needs a hold, unless this runtime
// root has recorded that it was given up.
func (a *adoption) reportClosedServerCopies() {
	for _, c := range a.closedCopies {
		a.noteLostOperationsAndEpochs(nil, c.Epochs)
		switch work := c.WorkAfter(c.Shared(a.chosen.History)); {
		case len(work) == 0:
		case c.GivenUp:
			a.addNote("Server", "its copy was given up, and is not used; it has "+human.Count(len(work), "other commit"))
		default:
			a.addDivergenceHold(c)
			if a.canReturnTo(c) {
				a.plan.Holds[len(a.plan.Holds)-1].Detail += "; to continue with that copy instead, run adopt --to afterwards"
			}
		}
	}
}

// canReturnTo reports whether adopt --to would find a copy once it is given up.
func (a *adoption) canReturnTo(c reconcile.Copy) bool {
	return c.Fence == a.serverState.Fence && !fenceid.IsOfKind(c.Fence, fenceid.HandOver)
}

// reportReturnToFormerServer says what it means that a closed copy in the server was chosen.
func (a *adoption) reportReturnToFormerServer() {
	c := a.chosen
	if c.Fence == "" {
		return
	}
	if !c.Selected {
		a.addNote("Server", "the Goal is in PostgreSQL again afterwards; cutover moves it out")
	}
	// A restored root has lost its records, so there the absence of one means nothing.
	unrecorded := !c.Selected && !a.mustClaim && !reconcile.WasLeftByThisRoot(a.flow.Goal(), a.snap.Manifest, c)
	if c.GivenUp || unrecorded {
		a.noteLostOperationsAndEpochs(nil, a.lastSeen.Epochs)
		a.plan.Holds = reconcile.HoldForGivenUpWork(a.plan.Holds, c.End().String(),
			"the copy in PostgreSQL may have work that was given up, which comes back, and it lacks all work done since it was closed")
	}
}

// giveUpServerCopy notes a copy for the adoption's outcome.
func (a *adoption) giveUpServerCopy(c reconcile.Copy) {
	c.Fence = cmp.Or(c.Fence, a.serverFenceID())
	a.givenUp = append(a.givenUp, c.FencedHead())
}

// mayRecoverWithoutServer reports whether a local store needs recovery, and this runtime root's records show that a
// finished move has taken the Goal out of the server.
func (a *adoption) mayRecoverWithoutServer() bool {
	m := a.snap.Manifest
	if !a.mustCompareCopies || a.req.TakeLead || a.selectorNamesServer() || a.observed.Observation.Selector.Frozen != nil {
		return false
	}
	return (!m.UsesServer() || reconcile.HasLeftServer(m)) && reconcile.HasLeftACopy(a.flow.Goal(), m)
}

func (a *adoption) findUnreadServers(read []reconcile.Copy) {
	asked := manifest.Binding{Identity: a.serverState.Identity, Tenant: a.serverRef.Tenant}
	if a.lost != nil { // it has its own hold
		asked = manifest.Binding{Identity: a.lost.Identity, Tenant: a.lost.Tenant}
	}
	a.unread.Servers = reconcile.FindUnreadServers(a.flow.Goal(), a.snap.Manifest, asked, read)
}

// reportUnreadServers must run after all holds have been added.
func (a *adoption) reportUnreadServers() {
	givenUp, notes := a.unread.NameInHolds(a.plan.Holds, a.chosen.History)
	a.givenUp = append(a.givenUp, givenUp...)
	for _, note := range notes {
		a.addNote("Old server", note)
	}
}

// noCopyLeftError refuses an adoption that has nothing to continue with, and names a copy that the owner could still get.
func (a *adoption) noCopyLeftError() error {
	if len(a.unread.Servers) == 0 {
		return failure.Refuse(failure.KindUnproved, "store_missing", "no readable copy of the Goal is left").
			WithRemedy("restore its store from a backup")
	}
	refusal := failure.Refusal{Kind: failure.KindUnproved, Reason: "store_missing"}
	if a.unread.Err != nil { // scripts wait for an outage to end
		refusal = *failure.AsRefusal(a.unread.Err)
	}
	refusal.Sentence = "this host has no copy of the Goal; " + a.unread.Servers[0].String()
	if a.lost == nil { // a lost server has its own next steps
		a.next = []states.NextStep{
			{Do: request.Request{Command: request.CommandAdopt}, Need: a.unread.Remedy()},
			{Do: request.Request{Command: "restore", Backup: "BACKUP"}, Need: "find the newest backup", Ends: authority.KindSQLite},
		}
	}
	return &refusal
}
