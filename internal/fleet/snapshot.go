package fleet

import (
	"cmp"
	"strings"
	"time"
)

// Standing says in one word whether agents can work on a Goal, or why not.
type Standing string

// The standings. The database derives them, and uses the first one that applies.
const (
	GoalFrozen     Standing = "frozen"     // a migration keeps agents out
	GoalOrphan     Standing = "orphan"     // Goal.Orphan says what is missing
	GoalUnreadable Standing = "unreadable" // it could not be inspected
	GoalElsewhere  Standing = "elsewhere"  // another host or runtime root has it
	GoalLive       Standing = "live"       // agents can write
	GoalBlocked    Standing = "blocked"    // agents cannot work, for a reason other than a migration
	GoalUnknown    Standing = "unknown"    // it was live, but the report is old, or LoopX is missing or unchecked
)

// Standings lists all standings, the most urgent first.
var Standings = []Standing{GoalFrozen, GoalUnknown, GoalUnreadable, GoalBlocked, GoalOrphan, GoalElsewhere, GoalLive}

// Skipped is the state, in lists and counts, of a request that was closed before its Goal moved.
const Skipped State = "skipped"

// TakenBack is the state, in lists and counts, of a move that has since been rolled back.
const TakenBack State = "taken_back"

// Unhealthy is the state, in lists and counts, of a move whose Goal failed its latest health check.
const Unhealthy State = "unhealthy"

// States lists all states that lists and counts can show, in the order of a move.
var States = []State{Waiting, Ready, Held, Running, Later, Moved, Settled, Returned, Differs, Incident, Unhealthy, TakenBack, Skipped}

// Word returns the display name of a state or a standing.
func Word[T ~string](s T) string {
	return cmp.Or(displayNames[State(s)], strings.ReplaceAll(string(s), "_", " "))
}

var displayNames = map[State]string{Later: "retrying", Settled: "complete", Returned: "reverted", TakenBack: "rolled back"}

// Entry is one row in the fleet's list of Goals.
type Entry struct {
	Goal
	Standing Standing `json:"standing"`
	Move     *Move    `json:"move,omitempty"` // the newest request for it, nil without one
}

// Move is the summary of a request.
type Move struct {
	Request  string `json:"request"`
	Plan     string `json:"plan"`
	Verb     Verb   `json:"verb"`
	Wave     int    `json:"wave,omitempty"`
	State    State  `json:"state"`
	Code     string `json:"reason_code,omitempty"`
	Stall    *int64 `json:"stall_ms,omitempty"` // the longest of all attempts of the plan
	Sentence string `json:"sentence,omitempty"`
}

// Snapshot is a whole fleet at one moment.
type Snapshot struct {
	At      time.Time      `json:"at"` // by the clock of the database
	Goals   []GoalCount    `json:"goals"`
	Holds   map[string]int `json:"holds"`  // number of Goals with each kind of hold
	Frozen  []Entry        `json:"frozen"` // longest frozen first, at most FrozenListed; Goals counts them all
	Hosts   []HostState    `json:"hosts"`
	Served  bool           `json:"served"` // whether a server runs; without one no wave begins
	Plans   []PlanState    `json:"plans"`  // the newest first
	Stalls  Stalls         `json:"stalls"`
	Trouble []Trouble      `json:"trouble"`
	Events  []Event        `json:"events"` // the newest first
	// Unknown lists up to FrozenListed Goals that were being moved or checked when their agents stopped reporting.
	Unknown []Key `json:"unknown,omitempty"`
	// Paused are the queues that are paused in River.
	Paused []string `json:"paused_queues,omitempty"`
}

// Count returns the total number of Goals in the groups for which fits is true.
func (s Snapshot) Count(fits func(GoalCount) bool) (n int) {
	for _, c := range s.Goals {
		if fits(c) {
			n += c.Goals
		}
	}
	return n
}

// FrozenListed is how many frozen Goals a snapshot names.
const FrozenListed = 50

// GoalCount is the number of Goals with the same host, kind of store and standing.
type GoalCount struct {
	Host      string   `json:"host"`
	Authority string   `json:"authority"`
	Standing  Standing `json:"standing"`
	Goals     int      `json:"goals"`
}

// HostState is a host with its agent's last report. The times are zero if the agent has never reported.
type HostState struct {
	Agent
	Jobs   map[string]int `json:"jobs"`   // unfinished jobs in its queue, by River's job state
	Moving int            `json:"moving"` // Goals that were being moved at its agent's last report
}

// PlanState is a plan with its waves.
type PlanState struct {
	Plan
	Waves []Wave `json:"waves"`
	// Watched is the time of the latest move whose checks have not passed yet; nil if there is none.
	Watched *time.Time `json:"watched_since,omitempty"`
	Gate    Gate       `json:"gate"`
	// Released is when each wave began, by its number.
	Released map[int]time.Time `json:"released_at,omitempty"`
}

// States counts the plan's requests by state. It leaves out rollbacks, except in a rollback plan.
func (p PlanState) States() map[State]int {
	all := map[State]int{}
	for _, w := range p.Waves {
		if w.Verb == Rollback && p.Reverts == "" {
			continue
		}
		for state, n := range w.States {
			all[state] += n
		}
	}
	return all
}

// Wave counts the requests of one wave by state. Wave 0 holds those that have no wave yet.
type Wave struct {
	Verb   Verb          `json:"verb"`
	Number int           `json:"wave"`
	States map[State]int `json:"states"`
}

// Goals is how many requests the wave has.
func (w Wave) Goals() (n int) {
	for _, count := range w.States {
		n += count
	}
	return n
}

// StallBounds are the inclusive upper bounds, in milliseconds, of the buckets of Stalls.Counts. The last bucket
// has none.
var StallBounds = []int64{50, 100, 200, 500, 1000, 2000, 5000, 10_000, 30_000}

// Stalls is the distribution of write stalls: how long agents could not write while their Goals moved.
type Stalls struct {
	Counts  []int `json:"counts"` // histogram, with one more bucket than StallBounds has
	Sum     int64 `json:"sum_ms"`
	Median  int64 `json:"median_ms"`
	P95     int64 `json:"p95_ms"` // 95th percentile
	Longest int64 `json:"longest_ms"`
	// Over counts the stalls that exceeded their plan's limit. No commits are lost in such a case.
	Over int  `json:"over_limit"`
	One  *Key `json:"one_over_limit,omitempty"` // an example of those
}

// Total returns the number of stalls.
func (s Stalls) Total() (n int) {
	for _, count := range s.Counts {
		n += count
	}
	return n
}

// Trouble is a group of a plan's requests that failed or are waiting for the same reason.
type Trouble struct {
	Plan     string `json:"plan"`
	State    State  `json:"state"`
	Code     string `json:"reason_code"`
	Goals    int    `json:"goals"`
	Sentence string `json:"sentence"` // explanation for one of the Goals
	Goal     Key    `json:"goal"`     // the Goal that Sentence is about
}

// Event is an entry in a plan's log, such as an approval or the release of a wave.
type Event struct {
	At   time.Time `json:"at"`
	Who  string    `json:"who"`
	Plan string    `json:"plan"`
	What string    `json:"what"`
}

// Record is the complete history of a plan.
type Record struct {
	At       time.Time `json:"at"` // when it was read
	Plan     PlanState `json:"plan"`
	Stalls   Stalls    `json:"stalls"`
	Requests []Item    `json:"requests"` // by wave and Goal
	Events   []Event   `json:"events"`   // the oldest first
	// Goals are those of the plan as their agents last saw them, each with its newest request in this plan.
	Goals []Entry `json:"goals,omitempty"`
}

// Filter selects Goals from the list. An empty field matches every Goal.
type Filter struct {
	Host, Registry, Authority string
	Hold                      string // a hold of the Goal, or one that its newest request waits for
	Plan                      string // of the newest request
	State                     string // a Standing, or the State of the newest request
	Text                      string // a substring of host, registry or id, ignoring case
}

// Orders are the sort orders of the list.
var Orders = []string{"goal", "frozen", "size", "transactions", "changed"}
