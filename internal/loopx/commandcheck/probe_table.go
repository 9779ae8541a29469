package commandcheck

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// probedCommand is a command with its wrong and repeated forms. The further forms follow the refusals in the source of
// LoopX 2.1.1. Where commands share that code, one of them has all its forms.
type probedCommand struct {
	name string
	// since is the first release that is known to give the valid request its effect.
	since loopx.Release
	// sample makes a Todo that check.Agent has claimed and leased fit for the command.
	sample         []edit
	build          func(id string) command
	basic, further []form
}

func (p *Prober) listProbedCommands() []probedCommand {
	return slices.Concat(p.listLeaseCommands(), p.listClaimCommands(), p.listEditCommands(), p.listFinishCommands())
}

func (p *Prober) listLeaseCommands() []probedCommand {
	return []probedCommand{{
		name:   notchecked.Acquire,
		sample: []edit{unclaim, leaseTo(Peer), expireLease},
		build:  func(id string) command { return p.acquire(id, []string{"src/**"}).with("--expected-version", "5") },
		basic:  []form{rivalsLease, overlapping("src/**", "src/lib/**"), excluded, finishedTodo, again},
		further: []form{
			rivalsClaim, byStranger, oldVersion, unknownTodo, archivedTodo, usersTodo.from("2.0.0"), waitingTodo,
			inSoftClaim, unaccepted, unadopted,
			overlapping("src/a", "src/a"), overlapping("src/a", "src/**"), overlapping("src/**", "src/a"),
			wrong("while its own earlier lease is live", leaseTo(check.Agent)),
			wrong("with the key of an expired lease", setLease(fields{"idempotency_key": acquiredKey})),
			wrong("with the key of a live lease for other scopes",
				leaseTo(check.Agent), setLease(fields{"idempotency_key": acquiredKey})),
			wrong("before the Todo's time",
				setTodo(fields{"resume_when": "resume_at:2999-01-01T00:00:00Z"})).from("1.4.2"),
			againWith("--ttl-seconds", "600"),
			expiredLease.asRepeat(), rivalsClaim.asRepeat(), otherRepository.asRepeat(), waitingTodo.asRepeat(),
			unaccepted.asRepeat(),
		},
	}, {
		name:  notchecked.Renew,
		build: p.renew,
		basic: []form{rivalsLease, oldVersion, expiredLease, again},
		further: []form{
			oldKey, releasedLease, rivalsClaim, otherRepository, waitingTodo, inSoftClaim,
			waitingTodo.asRepeat(),
			againWith("--ttl-seconds", "600"),
		},
	}, {
		name:   notchecked.Transfer,
		sample: []edit{unclaim},
		build:  func(id string) command { return p.transfer(id, Peer) },
		basic:  []form{rivalsLease},
		further: []form{
			oldVersion, expiredLease, byStranger, toExcluded, again,
			wrong("without a new key", setFlag("--new-idempotency-key", check.Agent)),
		},
	}, {
		name:  notchecked.TransferClaim,
		build: func(id string) command { return p.transferWithClaim(id, Peer) },
		basic: []form{wrong("without the claim", unclaim)},
		further: []form{
			excluded, needsRepair,
			wrong("on a Todo that is bound to its holder", setTodo(fields{"bound_agent": check.Agent})),
		},
	}, {
		name:    notchecked.Release,
		build:   p.release,
		basic:   []form{rivalsLease},
		further: []form{oldKey, oldVersion, repeated("again after a new lease", firstAnswer, leaseTo(Peer))},
	}}
}

func (p *Prober) listClaimCommands() []probedCommand {
	return []probedCommand{{
		name:   notchecked.Claim,
		sample: []edit{unclaim},
		build:  func(id string) command { return p.claim(id).with("--claim-operation-id", id) },
		basic:  []form{rivalsClaim, rivalsLease, unknownTodo},
		further: []form{
			excluded, byStranger, byNobody, finishedTodo, archivedTodo, usersTodo, unaccepted, unadopted, needsRepair,
			again, unaccepted.asRepeat(),
			expiredLease.before("2.2.0"), // a later claim takes a new lease
			wrong("for another agent", setFlag("--agent-id", Peer)),
			repeated("again by another agent", refusal, unclaim, renameAgent(Peer)),
		},
	}, {
		name:    notchecked.Claim + " " + keyFlag,
		sample:  []edit{unclaim, removeLease, setTodo(fields{"required_write_scopes": []string{"src/**"}})},
		build:   func(id string) command { return p.claimWithLease(id, []string{"src/**"}) },
		further: []form{rivalsLease, waitingTodo, inSoftClaim, onHeldScope("for a held scope", holdScope("src/**"))},
	}}
}

func (p *Prober) listEditCommands() []probedCommand {
	return []probedCommand{{
		name:    notchecked.Add,
		build:   p.addOnce,
		basic:   []form{again.from(addsOnce), againWith("--text", "[P2] Other work").from(addsOnce)},
		further: []form{wrong("with the text of an open Todo", copyTextToNeighbour("--text"))},
	}, {
		name:  notchecked.Update,
		build: func(id string) command { return p.update(id).with("--update-operation-id", id) },
		basic: []form{transferredLease, again},
		further: []form{
			oldVersion, expiredLease, unknownTodo, archivedTodo, againWith("--note", "a third note"),
			wrong("without the claim", unclaim),
			rivalsLease.withoutKey(), otherRepository.withoutKey(),
			wrong(finishedTodo.name, finish, useSoftClaims, dropFlag("--evidence")).withoutKey(),
		},
	}, {
		name:   notchecked.Update + " --claimed-by",
		sample: []edit{useSoftClaims},
		build:  p.reassign,
		further: []form{
			rivalsClaim, unaccepted,
			wrong("on a leased Todo", setMode("hard_lease"), leaseTo(check.Agent)),
		},
	}, {
		name:  notchecked.Block,
		since: "2.0.0",
		build: p.blockAndRelease,
		further: []form{
			oldVersion, rivalsLease.withoutKey(), otherRepository.withoutKey(),
			wrong("without a reason", dropFlag("--reason")),
		},
	}}
}

func (p *Prober) listFinishCommands() []probedCommand {
	needsValidation := fields{"completion_validation_required": true, "completion_validation_sha256": digestOf("")}
	return []probedCommand{{
		name:  notchecked.Complete,
		build: p.complete,
		basic: []form{rivalsLease, oldVersion, oldKey, expiredLease, again},
		further: []form{
			releasedLease, otherRepository, unknownTodo, blockedTodo, archivedTodo, waitingTodo, unaccepted,
			wrong("on a leased Todo").withoutKey(),
			wrong("without a version", dropFlag(versionFlag)),
			wrong("on a Todo that has no lease", removeLease).withoutKey(),
			wrong("with an expired lease, in soft_claim", expireLease, setMode("soft_claim")),
			wrong("without the Todo's validation command", setTodo(needsValidation)),
			againWith("--evidence", "other evidence").withAnyAnswer(),
		},
	}, {
		name:   notchecked.Complete + " --successor-todo-id",
		sample: []edit{useSoftClaims}, // the checks of a lease would hide the loss of those of a claim
		build:  p.completeWithLink,
		further: []form{
			rivalsClaim, rivalsTodo, excluded, byStranger, byNobody,
			wrong("by a delegate without that right", setFlag("--agent-id", editor)),
			wrong("by a delegate without a reason", setFlag("--agent-id", overseer)),
			wrong("with an unknown successor", removeSample(neighbour)),
			wrong("with itself as successor", linkToItself),
		},
	}, {
		name:  notchecked.CompleteWithNext,
		build: p.completeWithSuccessor,
		further: []form{
			again,
			wrong("for an unregistered agent", setFlag("--next-claimed-by", stranger)),
			wrong("with the text of an open Todo", copyTextToNeighbour("--next-agent-todo")),
		},
	}, {
		name:    notchecked.Supersede,
		build:   p.supersede,
		further: []form{rivalsLease, oldVersion, finishedTodo, again},
	}, {
		name:   notchecked.Complete + " --decision-outcome approve",
		since:  "1.2.0", // in a store, an earlier approval leaves the Todo blocked
		sample: []edit{makeGate},
		build:  p.approve,
		basic:  []form{wrong("on another agent's gate", setTodo(fields{"blocks_agent": Peer}))},
	}}
}
