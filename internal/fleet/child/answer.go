package child

import (
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

const schema = "loopx_migrate_result_v1"

// Answer is the object that a command prints (docs/command-line.md, "JSON").
type Answer struct {
	Schema   string `json:"schema_version"`
	Code     string `json:"reason_code"`
	Sentence string `json:"sentence"`
	Exit     int    `json:"exit"`
	Facts    Facts  `json:"facts"`
	Next     *struct {
		Argv []string `json:"argv"`
	} `json:"next"`
}

// Facts holds the facts that a fleet uses, from the answers of all commands.
type Facts struct {
	Holds []hold.Hold `json:"holds"`
	Plan  *struct {
		Source struct {
			Cursor uint64 `json:"cursor"`
		} `json:"source"`
		Holds []hold.Hold `json:"holds"`
	} `json:"plan"`
	Notes []struct {
		Label string `json:"label"`
		Text  string `json:"text"`
	} `json:"notes"` // of a preview
	// ExpectedStall is a preview's estimate of the downtime, in milliseconds. Earlier releases give none.
	ExpectedStall *int64 `json:"expected_stall_ms"`

	Result *struct { // of a command that was executed
		Cursor string `json:"cursor"`
		Stall  string `json:"outage_ms"`
	} `json:"result"`

	// The following fields come from status.
	State     string `json:"state"`
	Authority struct {
		Kind string `json:"kind"`
		Code string `json:"reason_code"` // why there is no authority
	} `json:"authority"`
	Health    Health     `json:"health"`
	Live      bool       `json:"live"`
	Cursor    string     `json:"cursor"` // the newest commit; "" unless the Goal is in a database
	Since     time.Time  `json:"since"`
	FrozenFor *int64     `json:"frozen_for_ms"`
	Migration *Migration `json:"migration"`
	Display   *struct {
		Pending bool `json:"pending"`
	} `json:"display"`
	Running *struct{} `json:"running"` // not nil while a command works on the Goal
	LoopX   struct {
		Status  string `json:"status"`
		Version string `json:"version"`
	} `json:"loopx"`

	Goals    []Goal    `json:"goals"`          // from goals
	Stores   []Store   `json:"stores"`         // from inspect
	Programs []Local   `json:"local_programs"` // from inspect
	Legacy   *struct{} `json:"legacy"`         // from inspect; not nil if the Goal's Markdown files exist
	Version  string    `json:"version"`        // from version
	Seal     string    `json:"seal"`           // from report
}

// Migration is the part of a manifest that a fleet uses.
type Migration struct {
	Phase  string `json:"phase"`
	Intent *struct {
		Operation string `json:"operation_id"`
	} `json:"intent"` // of a command that did not finish
	Promotion *struct {
		Operation string `json:"operation_id"`
	} `json:"promotion"`
}

// Moved reports whether the Goal was promoted by a cutover whose operation id has the given prefix. m may be nil.
func (m *Migration) Moved(operation string) bool {
	return m != nil && m.Phase == "promoted" && m.Promotion != nil && strings.HasPrefix(m.Promotion.Operation, operation)
}

// Goal is one entry in the output of the goals command.
type Goal struct {
	ID         string  `json:"goal_id"`
	Authority  string  `json:"authority"`
	State      string  `json:"state"`
	Live       bool    `json:"live"`
	Position   string  `json:"position"`
	PositionID string  `json:"position_id"`
	Health     *Health `json:"health"`
}

// Health is loopx-migrate's answer to "can agents work?". Earlier releases give none.
type Health struct {
	Answer   string `json:"agents_can_work"` // yes, no or unknown
	Code     string `json:"reason_code"`
	Summary  string `json:"summary"`
	Warnings []struct {
		Code string `json:"reason_code"`
	} `json:"warnings"`
}

// Local is a program that is installed on the same host.
type Local struct {
	Name    string `json:"program"` // loopx or node
	Version string `json:"version"`
}

// Store is a store that inspect read.
type Store struct {
	Authority    bool   `json:"authority"`
	Bytes        int64  `json:"bytes"`
	Transactions int64  `json:"transactions"`
	Where        string `json:"where"` // in the runtime root
}

// Standing returns the answer's holds that have not been accepted.
func (a Answer) Standing() []hold.Hold {
	holds := a.Facts.Holds
	if len(holds) == 0 && a.Facts.Plan != nil {
		holds = a.Facts.Plan.Holds
	}
	return hold.Blocking(holds)
}

// Seen reports whether the answer of status describes the Goal. It does not if the command was interrupted, or if
// the program or a store is unreachable.
func (a Answer) Seen() bool { return a.Facts.State != "" }

// Frozen reports whether the answer of status shows that a migration keeps agents out, or that an interrupted
// command must be finished before another can run.
func (a Answer) Frozen() bool {
	f := a.Facts
	return f.State == "unfinished" || !f.Live && (f.FrozenFor != nil || f.Authority.Code == "migration_frozen")
}
