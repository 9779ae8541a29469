// Package fleet defines the plans, requests and reports of loopx-fleet, which migrates Goals on many hosts. It does no
// I/O; package ledger stores these types.
//
// A plan has one request for each Goal. A request contains no path, command or address: each host's agent takes
// those from its own settings.
package fleet

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Key identifies one Goal of the fleet by its host, the agent's name for the registry, and the Goal's id.
type Key struct {
	Host     string `json:"host"`
	Registry string `json:"registry"`
	Goal     string `json:"goal_id"`
}

// String is host/registry/goal.
func (k Key) String() string { return k.Host + "/" + k.Registry + "/" + k.Goal }

// Goals formats a number of Goals, as in "1 Goal" or "3 Goals".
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

// Queue returns the name of a host's job queue. River allows no dots in it.
func Queue(host string) string { return "host_" + strings.ReplaceAll(host, ".", "_") }

// Agent is an agent's report about itself.
type Agent struct {
	Host    string `json:"host"`
	Version string `json:"version"`           // of loopx-fleet
	Program string `json:"program"`           // version of loopx-migrate
	LoopX   string `json:"loopx,omitempty"`   // version, "" where there is none
	Node    string `json:"node,omitempty"`    // version, "" where there is none
	Slots   int    `json:"slots"`             // how many Goals it works on at a time
	Problem string `json:"problem,omitempty"` // why it cannot do its work, in one sentence
	// FrozenAtMost is how long a Goal may stay frozen by hand before the agent unfreezes it; 0 means forever.
	FrozenAtMost time.Duration `json:"frozen_at_most_ns,omitempty"`
	Started      time.Time     `json:"started_at,omitzero"`
	Seen         time.Time     `json:"seen_at,omitzero"` // by the clock of the database
}

// Goal is an agent's latest report on a Goal.
type Goal struct {
	Key
	Authority    string         `json:"authority"`              // kind of store, as `loopx-migrate goals` names it
	Phase        string         `json:"phase"`                  // of its migration, "none" without one
	Live         bool           `json:"live"`                   // its store takes writes
	Frozen       *time.Time     `json:"frozen_since,omitempty"` // by the host's clock; nil unless a migration has frozen it
	Bytes        int64          `json:"bytes,omitempty"`        // size of its store; 0 until the store was inspected
	Transactions int64          `json:"transactions,omitempty"`
	Holds        map[string]int `json:"holds,omitempty"`     // holds that block a migration, counted by code
	Elsewhere    string         `json:"elsewhere,omitempty"` // set if another host or runtime root owns it
	Orphan       string         `json:"orphan,omitempty"`    // OrphanStore or OrphanEntry; never moved
	Problem      string         `json:"problem,omitempty"`   // reason code if it could not be inspected or needs attention
	// AgentsCanWork is the answer of `loopx-migrate status`: yes, no or unknown. Earlier releases give none.
	AgentsCanWork string `json:"agents_can_work,omitempty"`
}

// Values of Goal.Orphan.
const (
	OrphanStore = "store without an entry in the registry"
	OrphanEntry = "entry in the registry without a store"
)

// Verb is the operation that a request asks for.
type Verb string

// The verbs.
const (
	Cutover  Verb = "cutover"
	Rollback Verb = "rollback"
)

// Request asks for one Goal to be moved to its plan's target, or to be rolled back.
type Request struct {
	ID   string `json:"id"` // a UUID; the operation ids on the host are made from it
	Plan string `json:"plan"`
	Verb Verb   `json:"verb"`
	Key
	Wave     int        `json:"wave,omitempty"` // from 1; 0 until the plan is started
	Asked    time.Time  `json:"asked_at"`
	AskedBy  string     `json:"asked_by"`              // the database's session user
	Released *time.Time `json:"released_at,omitempty"` // when it was allowed to run; until then it is only previewed
	Closed   *time.Time `json:"closed_at,omitempty"`   // when work on it ended; nil while it is open
	Why      string     `json:"closed_why,omitempty"`
	// Next is the id of the request that replaced this one, or "".
	Next string `json:"replaced_by,omitempty"`
}

// State is the state of a request.
type State string

// The states, roughly in the order in which an agent sets them. Waiting means that no agent has reported yet.
const (
	Waiting  State = "waiting"
	Ready    State = "ready"      // its preview passes
	Held     State = "held"       // an operator must resolve or accept something
	Running  State = "running"    // a command works on it
	Later    State = "later"      // a store or a lock was busy; the agent retries
	Moved    State = "moved"      // moved, but some checks have not passed yet
	Settled  State = "settled"    // moved, and all checks have passed
	Returned State = "given_back" // it failed, and agents work in the old store
	Differs  State = "differs"    // the stores differ, and agents work in the old one
	Incident State = "incident"   // it could be neither finished nor reverted
)

// Over reports whether the state is final until an operator acts.
func (s State) Over() bool { return s == Held || s == Settled || s.Surprise() }

// Surprise reports whether the state is a failure that stops the plan. The database stops it in the same
// transaction that stores the state.
func (s State) Surprise() bool {
	return s == Returned || s == Differs || s == Incident || s == Unhealthy
}

// Check is a condition that a moved Goal must meet before the next wave begins.
type Check string

// The checks, in the order in which they are made.
const (
	CheckRecord  Check = "record"   // `manifest verify` finds that both stores match the manifest
	CheckDisplay Check = "display"  // the state file shows the newest commits
	CheckWayBack Check = "way_back" // the preview of `rollback` passes
	CheckUse     Check = "use"      // its agents wrote again, or the soak time is over
)

// Finding is a hold that blocks a Goal's move, or the acceptance of such a hold. Those of a Goal that is ready or has
// moved only inform: a long stall, or a change that its rehearsal has named.
type Finding struct {
	Code       string `json:"code"`   // of the hold
	Record     string `json:"record"` // what it is about, as `--accept CODE:RECORD` takes it
	Acceptable bool   `json:"acceptable,omitempty"`
	Detail     string `json:"detail,omitempty"` // what was found, in words
	Owner      string `json:"owner,omitempty"`  // the responsible person, if it was accepted
	Reason     string `json:"reason,omitempty"`
}

// Progress is an agent's report on a request.
type Progress struct {
	Request   string     `json:"request"`
	State     State      `json:"state"`
	Attempt   int        `json:"attempt"` // from 1; a new preview is a new attempt
	Exit      int        `json:"exit"`    // exit status of the last command; see docs/command-line.md
	Code      string     `json:"reason_code,omitempty"`
	Sentence  string     `json:"sentence,omitempty"`
	Findings  []Finding  `json:"findings,omitempty"`
	Missing   []Check    `json:"missing,omitempty"`  // checks of a moved Goal that do not pass yet
	Expected  *int64     `json:"expected_stall_ms"`  // predicted write stall; nil if unknown
	Stall     *int64     `json:"stall_ms,omitempty"` // measured write stall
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

// Item is a request with its progress and its accepted holds.
type Item struct {
	Request
	Progress Progress  `json:"progress"`
	Accepted []Finding `json:"accepted,omitempty"`
	Seal     string    `json:"seal,omitempty"` // checksum of its evidence, once that exists
	// OnHost says that the evidence is too large for the database. The agent keeps it in the file that
	// EvidenceFile names.
	OnHost bool `json:"evidence_on_host,omitempty"`
	// State is the state shown in lists and counts. Unlike Progress.State it can be Skipped, TakenBack or Unhealthy.
	State  State  `json:"state,omitempty"`
	Health Health `json:"health,omitzero"`
	// SkipLoopX tells an agent that the pending health check may rely on LoopX's last recorded check.
	SkipLoopX bool `json:"skip_loopx,omitempty"`
}

// EvidenceFile returns the name of the file in an agent's state folder that holds a request's oversized evidence.
func EvidenceFile(request string) string { return request + ".evidence.zip" }

// Phase is the state of a plan.
type Phase string

// The phases.
const (
	Draft   Phase = "draft"   // agents preview it, and nothing moves
	Moving  Phase = "running" // waves begin by themselves
	Paused  Phase = "paused"  // nothing new starts; running migrations finish
	Stopped Phase = "stopped" // like Paused, after a failure or by an operator's command
	Done    Phase = "done"
)

// Plan is a set of Goals that move to one kind of store, with its limits.
type Plan struct {
	Name     string     `json:"name"`
	Target   string     `json:"target"` // sqlite, file or postgresql; the agents' settings name the database
	Limits   Limits     `json:"limits"`
	Phase    Phase      `json:"phase"`
	Why      string     `json:"why,omitempty"` // why it is paused or stopped
	Made     time.Time  `json:"made_at"`
	MadeBy   string     `json:"made_by"`
	Digest   string     `json:"digest,omitempty"` // of what was approved or started
	Approved string     `json:"approved_by,omitempty"`
	Began    *time.Time `json:"began_at,omitempty"`
	BeganBy  string     `json:"began_by,omitempty"`
	// Reverts names the plan whose migrations this one rolls back. Its Target is then "source".
	Reverts string `json:"reverts,omitempty"`
}
