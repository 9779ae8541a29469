package fleet

import (
	"cmp"
	"strings"
	"time"
)

// Standing is in one word what an agent sees of a Goal.
type Standing string

// The standings. The database derives them, and the first one that fits counts.
const (
	GoalFrozen     Standing = "frozen"     // a migration keeps agents out
	GoalOrphan     Standing = "orphan"     // Goal.Orphan says what is missing
	GoalUnreadable Standing = "unreadable" // it could not be looked at
	GoalElsewhere  Standing = "elsewhere"  // another host or runtime root has it
	GoalLive       Standing = "live"       // agents can write
	GoalBlocked    Standing = "blocked"    // they cannot, and no migration is the reason
	GoalUnknown    Standing = "unknown"    // it was live, but that is old news, or its LoopX is missing or unchecked
)

// Standings are all of them, those that need somebody first.
var Standings = []Standing{GoalFrozen, GoalUnknown, GoalUnreadable, GoalBlocked, GoalOrphan, GoalElsewhere, GoalLive}

// Skipped stands in lists and counts for a request that was closed before it had moved its Goal.
const Skipped State = "skipped"

// TakenBack stands there for a move whose Goal has been rolled back since.
const TakenBack State = "taken_back"

// Unhealthy stands there for a move whose Goal failed its latest health check.
const Unhealthy State = "unhealthy"

// States are those of requests as lists and counts have them, in the order of a move.
var States = []State{Waiting, Ready, Held, Running, Later, Moved, Settled, Returned, Differs, Incident, Unhealthy, TakenBack, Skipped}

// Word is a state or a standing as people read it.
func Word[T ~string](s T) string {
	return cmp.Or(displayNames[State(s)], strings.ReplaceAll(string(s), "_", " "))
}

var displayNames = map[State]string{Later: "retrying", Settled: "complete", Returned: "reverted", TakenBack: "rolled back"}

// Entry is a Goal of the fleet's list.
type Entry struct {
	Goal
	Standing Standing `json:"standing"`
	Move     *Move    `json:"move,omitempty"` // the newest request for it, nil without one
}

// Move is a request in short.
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
	Holds   map[string]int `json:"holds"`  // what stands against a migration: how many Goals have each kind
	Frozen  []Entry        `json:"frozen"` // the longest first, FrozenListed at most; Goals counts all
	Hosts   []HostState    `json:"hosts"`
	Served  bool           `json:"served"` // a server runs, without which no wave begins
	Plans   []PlanState    `json:"plans"`  // the newest first
	Stalls  Stalls         `json:"stalls"`
	Trouble []Trouble      `json:"trouble"`
	Events  []Event        `json:"events"` // the newest first
	// Unknown are Goals that were being moved or checked when their agents fell silent, FrozenListed at most.
	Unknown []Key `json:"unknown,omitempty"`
	// Paused are the queues that are paused in River.
	Paused []string `json:"paused_queues,omitempty"`
}

// Count is how many Goals those counts have that fit.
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

// GoalCount is how many Goals of a host are alike.
type GoalCount struct {
	Host      string   `json:"host"`
	Authority string   `json:"authority"`
	Standing  Standing `json:"standing"`
	Goals     int      `json:"goals"`
}

// HostState is a host with its agent, whose times are zero where it has never reported.
type HostState struct {
	Agent
	Jobs   map[string]int `json:"jobs"`   // under way in its queue, by River's word for their state
	Moving int            `json:"moving"` // Goals on which its agent worked when it last said something
}

// PlanState is a plan with its waves.
type PlanState struct {
	Plan
	Waves []Wave `json:"waves"`
	// Watched is when the last of the Goals had moved that are not checked yet, nil without any.
	Watched *time.Time `json:"watched_since,omitempty"`
	Gate    Gate       `json:"gate"`
	// Released is when each wave began, by its number.
	Released map[int]time.Time `json:"released_at,omitempty"`
}

// States counts the Goals of all waves, and not their rollbacks, unless it is a rollback plan.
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

// Wave is how far the requests of a wave are. Wave 0 is what has no wave yet.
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

// StallBounds are the upper bounds in milliseconds, included, of all counts of Stalls but the last.
var StallBounds = []int64{50, 100, 200, 500, 1000, 2000, 5000, 10_000, 30_000}

// Stalls is how long agents could not write while their Goals moved.
type Stalls struct {
	Counts  []int `json:"counts"` // one more than StallBounds
	Sum     int64 `json:"sum_ms"`
	Median  int64 `json:"median_ms"`
	P95     int64 `json:"p95_ms"` // 95 of 100 were no longer
	Longest int64 `json:"longest_ms"`
	// Over is how many took longer than their plan allows. Such a Goal is on its new store, and nothing is lost.
	Over int  `json:"over_limit"`
	One  *Key `json:"one_over_limit,omitempty"` // of them
}

// Total is how many were measured.
func (s Stalls) Total() (n int) {
	for _, count := range s.Counts {
		n += count
	}
	return n
}

// Trouble is how many open requests of a plan ended or wait for the same reason.
type Trouble struct {
	Plan     string `json:"plan"`
	State    State  `json:"state"`
	Code     string `json:"reason_code"`
	Goals    int    `json:"goals"`
	Sentence string `json:"sentence"` // of one of them
	Goal     Key    `json:"goal"`     // that one
}

// Event is a decision on a plan.
type Event struct {
	At   time.Time `json:"at"`
	Who  string    `json:"who"`
	Plan string    `json:"plan"`
	What string    `json:"what"`
}

// Record is all that happened in a plan.
type Record struct {
	At       time.Time `json:"at"` // until then
	Plan     PlanState `json:"plan"`
	Stalls   Stalls    `json:"stalls"`
	Requests []Item    `json:"requests"` // by wave and Goal
	Events   []Event   `json:"events"`   // the oldest first
	// Goals are those of the plan as their agents last saw them, each with its newest request in this plan.
	Goals []Entry `json:"goals,omitempty"`
}

// Filter chooses Goals of the list. Empty fields choose all.
type Filter struct {
	Host, Registry, Authority string
	Hold                      string // that the Goal has, or for which its newest request waits
	Plan                      string // of the newest request
	State                     string // a Standing, or the State of the newest request
	Text                      string // that host, registry or id hold, whatever their case
}

// Orders are what a list can be sorted by.
var Orders = []string{"goal", "frozen", "size", "transactions", "changed"}
