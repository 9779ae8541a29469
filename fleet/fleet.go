// Package fleet has the nouns of a move of many Goals on many hosts: what agents say of them, what
// people ask for, and how far that is. It opens nothing; package ledger keeps it all in PostgreSQL.
//
// A plan has requests, one for each Goal. A request names no path, no command line and no address:
// what they are, each host's agent knows from its own settings.
package fleet

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Key names one Goal of the fleet: the host that it lies on, the name that this host's agent has for
// the registry, and the Goal's id there.
type Key struct {
	Host     string `json:"host"`
	Registry string `json:"registry"`
	Goal     string `json:"goal_id"`
}

// String is host/registry/goal.
func (k Key) String() string { return k.Host + "/" + k.Registry + "/" + k.Goal }

// Goals is a number of Goals in words.
func Goals(n int) string {
	if n == 1 {
		return "1 Goal"
	}
	return fmt.Sprintf("%d Goals", n)
}

// ParseKey reads what String returns.
func ParseKey(text string) (Key, error) {
	parts := strings.SplitN(text, "/", 3)
	if len(parts) != 3 || !Name(parts[0]) || !Name(parts[1]) || parts[2] == "" {
		return Key{}, fmt.Errorf("%q is not a Goal of the fleet: write HOST/REGISTRY/GOAL, as `loopx-fleet goals` prints it", text)
	}
	return Key{parts[0], parts[1], parts[2]}, nil
}

var namePattern = regexp.MustCompile(`^[a-z0-9]+([.-][a-z0-9]+)*$`)

// Name reports whether a text can name a host, a registry or a plan: up to 60 lower-case letters and
// digits, with single dots and hyphens between them.
func Name(text string) bool { return len(text) <= 60 && namePattern.MatchString(text) }

// Queue is the queue of a host's jobs. River allows no dots there.
func Queue(host string) string { return "host_" + strings.ReplaceAll(host, ".", "_") }

// Agent is what the agent of a host says of itself.
type Agent struct {
	Host    string `json:"host"`
	Version string `json:"version"`           // of loopx-fleet
	Program string `json:"program"`           // version of loopx-migrate
	LoopX   string `json:"loopx,omitempty"`   // version, "" where there is none
	Node    string `json:"node,omitempty"`    // version, "" where there is none
	Slots   int    `json:"slots"`             // Goals that it works on at a time
	Problem string `json:"problem,omitempty"` // why it cannot do its work, in one sentence
	// FrozenAtMost is after how long it gives back a Goal that a person froze, 0 for never.
	FrozenAtMost time.Duration `json:"frozen_at_most_ns,omitempty"`
	Started      time.Time     `json:"started_at,omitzero"`
	Seen         time.Time     `json:"seen_at,omitzero"` // by the clock of the database
}

// Goal is what an agent last saw of a Goal.
type Goal struct {
	Key
	Authority    string         `json:"authority"`              // kind of store, as `loopx-migrate goals` names it
	Phase        string         `json:"phase"`                  // of its migration, "none" without one
	Live         bool           `json:"live"`                   // its store takes writes
	Frozen       *time.Time     `json:"frozen_since,omitempty"` // by the host's clock, where a migration keeps agents out
	Bytes        int64          `json:"bytes,omitempty"`        // of its store; 0 until that was read
	Transactions int64          `json:"transactions,omitempty"`
	Holds        map[string]int `json:"holds,omitempty"`     // what stands against a migration: how many of each kind
	Elsewhere    string         `json:"elsewhere,omitempty"` // who has it, where that is another host or runtime root
	Orphan       string         `json:"orphan,omitempty"`    // OrphanStore or OrphanEntry; never moved
	Problem      string         `json:"problem,omitempty"`   // reason code of why it could not be looked at, or needs attention
	// AgentsCanWork is the answer of `loopx-migrate status`: yes, no or unknown. Earlier releases give none.
	AgentsCanWork string `json:"agents_can_work,omitempty"`
}

// What is no whole Goal.
const (
	OrphanStore = "store without an entry in the registry"
	OrphanEntry = "entry in the registry without a store"
)

// Verb is what a request asks for.
type Verb string

// The verbs.
const (
	Cutover  Verb = "cutover"
	Rollback Verb = "rollback"
)

// Request asks for one Goal to be moved to its plan's target, or back.
type Request struct {
	ID   string `json:"id"` // a UUID; the operation ids on the host are made from it
	Plan string `json:"plan"`
	Verb Verb   `json:"verb"`
	Key
	Wave     int        `json:"wave,omitempty"` // from 1; 0 until the plan is started
	Asked    time.Time  `json:"asked_at"`
	AskedBy  string     `json:"asked_by"`              // the database's session user
	Released *time.Time `json:"released_at,omitempty"` // from when on it may run; before that it is only previewed
	Closed   *time.Time `json:"closed_at,omitempty"`   // from when on nobody works on it
	Why      string     `json:"closed_why,omitempty"`
	// Next is the request that asks the same again, "" without one.
	Next string `json:"replaced_by,omitempty"`
}

// State says how far a request is.
type State string

// The states. An agent sets them, in about this order; Waiting is where none has said anything.
const (
	Waiting  State = "waiting"
	Ready    State = "ready"      // its preview passes
	Held     State = "held"       // a person has to do or accept something
	Running  State = "running"    // a command works on it
	Later    State = "later"      // a store or a lock was not free; the agent tries again by itself
	Moved    State = "moved"      // done, and not everything that Check names is seen yet
	Settled  State = "settled"    // done, and all of it is seen
	Returned State = "given_back" // it failed, and agents work in the old store
	Differs  State = "differs"    // the stores differ, and agents work in the old one
	Incident State = "incident"   // it could be neither finished nor given back
)

// Over reports whether an agent has nothing left to do by itself.
func (s State) Over() bool { return s == Held || s == Settled || s.Surprise() }

// Surprise reports whether the rest of the plan has to stop. The database does that in the
// transaction that stores such a state.
func (s State) Surprise() bool {
	return s == Returned || s == Differs || s == Incident || s == Unhealthy
}

// Check is what has to be seen of a Goal after its move, before the next wave begins.
type Check string

// The checks, in the order in which they are made.
const (
	CheckRecord  Check = "record"   // `manifest verify` finds both stores as they were bound
	CheckDisplay Check = "display"  // people see the newest commits in the state file
	CheckWayBack Check = "way_back" // the preview of `rollback` passes
	CheckUse     Check = "use"      // its agents wrote again, or the soak time is over
)

// Finding is one reason why a Goal cannot be moved now, or what a person accepted of that.
type Finding struct {
	Code       string `json:"code"`   // of the hold
	Record     string `json:"record"` // what it is about, as `--accept CODE:RECORD` takes it
	Acceptable bool   `json:"acceptable,omitempty"`
	Detail     string `json:"detail,omitempty"` // what was found, in words
	Owner      string `json:"owner,omitempty"`  // of an accepted one
	Reason     string `json:"reason,omitempty"`
}

// Progress is how far a request is, as its agent says.
type Progress struct {
	Request   string     `json:"request"`
	State     State      `json:"state"`
	Attempt   int        `json:"attempt"` // from 1; a new preview is a new attempt
	Exit      int        `json:"exit"`    // of the last command, as docs/command-line.md has it
	Code      string     `json:"reason_code,omitempty"`
	Sentence  string     `json:"sentence,omitempty"`
	Findings  []Finding  `json:"findings,omitempty"`
	Missing   []Check    `json:"missing,omitempty"`  // checks of a moved Goal that do not pass yet
	Expected  *int64     `json:"expected_stall_ms"`  // of the write stall, before it; nil where nothing is known
	Stall     *int64     `json:"stall_ms,omitempty"` // of the write stall as it was
	Bytes     int64      `json:"bytes,omitempty"`    // of the store that is moved
	Cursor    string     `json:"cursor,omitempty"`   // last commit that was moved
	Operation string     `json:"operation_id,omitempty"`
	Began     *time.Time `json:"began_at,omitempty"`
	Ended     *time.Time `json:"ended_at,omitempty"`
	Changed   time.Time  `json:"changed_at"` // by the clock of the database
	// Stalls are the write stalls of all attempts, including those that were undone.
	Stalls []int64 `json:"stalls_ms,omitempty"`
	// RollbackHolds are the codes of the holds that a rollback had to accept when it was previewed after the move.
	RollbackHolds []string `json:"rollback_holds,omitempty"`
	// Destination is a digest of the PostgreSQL database and tenant that the Goal moves to.
	Destination string `json:"destination,omitempty"`
}

// Item is a request with how far it is, and what was accepted for it.
type Item struct {
	Request
	Progress Progress  `json:"progress"`
	Accepted []Finding `json:"accepted,omitempty"`
	Seal     string    `json:"seal,omitempty"` // of its evidence, once there is some
	// OnHost says that the evidence is too large for the database: it is the file EvidenceFile of its agent.
	OnHost bool `json:"evidence_on_host,omitempty"`
	// State is the one in lists and counts. Unlike that of Progress it can be Skipped, TakenBack or Unhealthy.
	State  State  `json:"state,omitempty"`
	Health Health `json:"health,omitzero"`
	// SkipLoopX tells an agent that the pending health check may rely on LoopX's last recorded check.
	SkipLoopX bool `json:"skip_loopx,omitempty"`
}

// EvidenceFile is the bundle of a request in the state folder of its agent, where that had to stay there.
func EvidenceFile(request string) string { return request + ".evidence.zip" }

// Phase says how far a plan is.
type Phase string

// The phases.
const (
	Draft   Phase = "draft"   // agents preview it, and nothing moves
	Moving  Phase = "running" // waves begin by themselves
	Paused  Phase = "paused"  // nothing begins; what runs goes on
	Stopped Phase = "stopped" // the same, after a surprise or because a person said so
	Done    Phase = "done"
)

// Plan is a set of Goals that go to one kind of store, and how.
type Plan struct {
	Name     string     `json:"name"`
	Target   string     `json:"target"` // sqlite, file or postgresql; which database that is, each agent knows
	Limits   Limits     `json:"limits"`
	Phase    Phase      `json:"phase"`
	Why      string     `json:"why,omitempty"` // it is paused or stopped
	Made     time.Time  `json:"made_at"`
	MadeBy   string     `json:"made_by"`
	Digest   string     `json:"digest,omitempty"` // of what was approved or started
	Approved string     `json:"approved_by,omitempty"`
	Began    *time.Time `json:"began_at,omitempty"`
	BeganBy  string     `json:"began_by,omitempty"`
	// Reverts names the plan whose migrations this one rolls back. Its Target is then "source".
	Reverts string `json:"reverts,omitempty"`
}
