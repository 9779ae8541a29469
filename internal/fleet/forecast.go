package fleet

// Forecast sums up what agents found when they previewed the Goals of a plan.
type Forecast struct {
	Goals    int           `json:"goals"`
	States   map[State]int `json:"states"`
	Holds    []HoldCount   `json:"holds"`             // the most frequent first
	Bytes    int64         `json:"bytes"`             // of all stores that are moved
	Largest  int64         `json:"largest_bytes"`     // size of the largest store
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

// HoldCount is the number of Goals that one reason keeps from moving.
type HoldCount struct {
	Code       string `json:"code"`
	Acceptable bool   `json:"acceptable"`
	Goals      int    `json:"goals"`
	Records    int    `json:"records"`  // number of records that the holds are about; 0 if the reason is not a hold
	Sentence   string `json:"sentence"` // of one of the Goals
}

// Lot is the preview of one wave, before its plan starts.
type Lot struct {
	Wave  int      `json:"wave"`
	Goals int      `json:"goals"`
	Hosts int      `json:"hosts"`
	Bytes int64    `json:"bytes"`
	First []string `json:"first"` // the first few Goals of the wave
}

// Candidate is a Goal that may be added to a plan.
type Candidate struct {
	Key
	Authority string   `json:"authority"`
	Standing  Standing `json:"standing"`
	Plan      string   `json:"plan"` // a plan that already has an open request for it, or ""
}
