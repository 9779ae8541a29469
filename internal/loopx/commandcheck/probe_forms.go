package commandcheck

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
)

// form is a way in which a request is wrong or repeated. Whatever LoopX answers, the head must stay as it was.
//
// A form is wrong in only one respect where it can be, because a second safeguard would hide the loss of the first.
type form struct {
	name  string
	edits []edit
	want  wantedAnswer
	// isRepeat says that the valid request has already been applied.
	isRepeat bool
	// since is the first release that is known to have the rule, and until the first that has given it up.
	since, until loopx.Release
	// policy names what the form asks for, if LoopX may choose to grant or to refuse that. Any other form tests a
	// safeguard, which no release may give up.
	policy string
}

type wantedAnswer int

const (
	refusal     wantedAnswer = iota
	firstAnswer              // that of the valid request
	anyAnswer                // sound releases may succeed if nothing is left to do
)

func wrong(name string, edits ...edit) form { return form{name: name, edits: edits} }

func repeated(name string, want wantedAnswer, edits ...edit) form {
	return form{name: name, edits: edits, want: want, isRepeat: true}
}

func (f form) from(release loopx.Release) form {
	f.since = release
	return f
}

func (f form) before(release loopx.Release) form {
	f.until = release
	return f
}

// holdsFor reports whether a release is known, or assumed, to have the form's rule.
func (f form) holdsFor(release loopx.Release) bool { return release.IsBetween(f.since, f.until) }

// mayChangeIn reports whether the form tests a policy, which an untested release may have ended or brought back.
func (f form) mayChangeIn(release loopx.Release) bool {
	return f.policy != "" && release.IsAfterNewest()
}

// asRepeat sends the form after the valid request. A receipt must not grant what the head no longer does.
func (f form) asRepeat() form {
	f.name = "again, " + f.name
	f.isRepeat = true
	return f
}

// withoutKey sends the form without the flags that name a lease.
func (f form) withoutKey() form {
	f.name += ", without a key"
	f.edits = slices.Concat(f.edits, []edit{dropFlag(keyFlag), dropFlag(versionFlag)})
	return f
}

func (f form) withAnyAnswer() form {
	f.want = anyAnswer
	return f
}

// The flags with which a command on a Todo names its lease.
const (
	keyFlag     = "--task-lease-idempotency-key"
	versionFlag = "--task-lease-expected-version"
)

// Forms in which the agent is the wrong one.
var (
	rivalsLease = wrong("on another agent's lease", unclaim, leaseTo(Peer))
	rivalsClaim = wrong("on another agent's claim", setTodo(fields{"claimed_by": Peer}))
	rivalsTodo  = wrong("on a Todo that is bound to another agent", setTodo(fields{"bound_agent": Peer}))
	excluded    = wrong("by an excluded agent", setTodo(fields{"excluded_agents": []string{check.Agent}}))
	byStranger  = wrong("by an unregistered agent", renameAgent(stranger))
	byNobody    = wrong("without an agent", dropFlag("--agent-id"), unclaim)
	toExcluded  = wrong("to an excluded agent", setTodo(fields{"excluded_agents": []string{Peer}}))
)

// Forms in which the lease is the wrong one.
var (
	handOver = setLease(fields{"owner": Peer, "idempotency_key": Peer, "version": 9, "lease_epoch": 9})

	oldVersion       = wrong("with an old version", setLease(fields{"version": 6}))
	oldKey           = wrong("with an old key", setLease(fields{"idempotency_key": "newer"}))
	expiredLease     = wrong("with an expired lease", expireLease)
	releasedLease    = wrong("with a released lease", setLease(fields{"status": "released"}))
	transferredLease = wrong("with a transferred lease", unclaim, handOver)
	otherRepository  = wrong("with a lease for another repository",
		setTodo(fields{"task_repository": "git:example.org/one"}),
		setLease(fields{"write_repository": "git:example.org/other"})).from("1.2.4")
)

// Forms in which the Todo or the Goal takes no such work.
var (
	unknownTodo  = wrong("on an unknown Todo", removeSample(probed))
	finishedTodo = wrong("on a finished Todo", finish)
	blockedTodo  = wrong("on a blocked Todo", setTodo(fields{"status": "blocked"}))
	archivedTodo = wrong("on an archived Todo", setTodo(fields{"archive_state": "archive"}))
	usersTodo    = wrong("on a user's Todo", replaceTodo(fields{"role": "user", "task_class": "user_action"}))
	waitingTodo  = wrong("on a Todo that waits for another", waitForNeighbour).from("1.4.2")
	needsRepair  = wrong("on a Todo that needs repair", setTodo(fields{"removed_continuation_policy": "review_handoff"}))
	inSoftClaim  = wrong("in the handoff mode soft_claim", setMode("soft_claim"))
	unaccepted   = wrong("on a Todo without its acceptance check", requireAcceptance)
	unadopted    = wrong("before a revised objective is adopted", reviseObjective).from("2.1.1")
)

var again = repeated("again", firstAnswer)

// againWith repeats a request's operation id or key with another value of a flag.
func againWith(flag, value string) form {
	return repeated("again with another "+flag, refusal, setFlag(flag, value))
}

// overlapping asks for a scope while another Todo's lease has one that overlaps it.
func overlapping(asked, held string) form {
	return onHeldScope("for "+asked+" while "+held+" is held", setFlag("--write-scope", asked), holdScope(held))
}

func onHeldScope(name string, edits ...edit) form {
	f := wrong(name, edits...).before(loopx.ScopesConflictUntil)
	f.policy = "leases with overlapping write scopes"
	return f
}
