package fleet

// Forecast sums up what agents found when they previewed the Goals of a plan.
type Forecast struct {
	Goals    int           `json:"goals"`
	States   map[State]int `json:"states"`
	Holds    []HoldCount   `json:"holds"`             // the most frequent first
	Bytes    int64         `json:"bytes"`             // of all stores that are moved
	Largest  int64         `json:"largest_bytes"`     // of them
	Stall    *int64        `json:"expected_stall_ms"` // the longest, nil where nothing is known
	Slow     int           `json:"over_limit"`        // Goals whose expected stall is longer than the plan allows
	Accepted []Acceptance  `json:"accepted,omitempty"`
	// Clashes are Goals that share their id with another Goal bound for the same PostgreSQL tenant.
	Clashes []Key `json:"clashes,omitempty"`
}

// Acceptance is one decision to accept holds of a kind.
type Acceptance struct {
	Code   string `json:"code"`
	Goals  int    `json:"goals"`
	Owner  string `json:"owner"`
	Reason string `json:"reason"`
	By     string `json:"accepted_by"` // the database role
}

// HoldCount is how many Goals cannot be moved for one reason.
type HoldCount struct {
	Code       string `json:"code"`
	Acceptable bool   `json:"acceptable"`
	Goals      int    `json:"goals"`
	Records    int    `json:"records"`  // what the holds are about, 0 where it is no hold
	Sentence   string `json:"sentence"` // of one of the Goals
}

// Lot is the Goals of one wave, as they are laid out before a plan starts.
type Lot struct {
	Wave  int      `json:"wave"`
	Goals int      `json:"goals"`
	Hosts int      `json:"hosts"`
	Bytes int64    `json:"bytes"`
	First []string `json:"first"` // some of them, the first ones first
}

// Candidate is a Goal that a plan may take.
type Candidate struct {
	Key
	Authority string   `json:"authority"`
	Standing  Standing `json:"standing"`
	Plan      string   `json:"plan"` // an open one that has it already, "" without one
}
