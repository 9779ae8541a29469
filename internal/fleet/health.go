package fleet

import (
	"slices"
	"time"
)

// Health is the latest check of a moved Goal: is it live, verified and usable by its host's LoopX?
type Health struct {
	Round int `json:"round"` // counts the checks that were requested
	// Pending is set until the agent has a result. Code then says why there is none yet.
	Pending bool `json:"pending"`
	// Failed stays set until a later check passes. A check without a result for a minute is both pending and failed.
	Failed   bool      `json:"failed"`
	Code     string    `json:"reason_code,omitempty"`
	Sentence string    `json:"sentence,omitempty"`
	LoopX    string    `json:"loopx,omitempty"` // the release that read the Goal, "" if none was asked
	Took     int64     `json:"took_ms"`
	At       time.Time `json:"checked_at,omitzero"` // by the clock of the database
	Waived   string    `json:"waived,omitempty"`    // why an operator took the Goal out of the gates
}

// Gate sums up the health checks on which a plan's next wave, or its end, depends.
type Gate struct {
	Goals   int `json:"goals"` // all that the plan has moved so far
	Passed  int `json:"passed"`
	Pending int `json:"pending"`
	Failed  int `json:"failed"`
	// Stale says that some results are too old to release a wave.
	Stale bool `json:"stale"`
	// Blocker is a Goal that failed, or else one that is pending, as HOST/REGISTRY/GOAL.
	Blocker  string `json:"blocker,omitempty"`
	Sentence string `json:"sentence,omitempty"` // what its agent last reported
}

// Silent reports whether the agent has not reported for so long that the state of its Goals is unknown. Agents
// report every 30 seconds.
func (h HostState) Silent(now time.Time) bool {
	return now.Sub(h.Seen) > 2*time.Minute || h.Moving > 0 && now.Sub(h.Seen) > 45*time.Second
}

// LongestStall is the longest write stall of any attempt in milliseconds, nil if there was none.
func (p Progress) LongestStall() *int64 {
	if len(p.Stalls) == 0 {
		return p.Stall
	}
	return new(slices.Max(p.Stalls))
}
