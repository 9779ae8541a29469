package child

import (
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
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

// Facts are those that a fleet uses, of all commands.
type Facts struct {
	Holds []hold.Hold `json:"holds"`
	Plan  *struct {
		Source struct {
			Cursor uint64 `json:"cursor"`
		} `json:"source"`
		Holds []hold.Hold `json:"holds"`
	} `json:"plan"`
	Result *struct { // of a command that was executed
		Cursor string `json:"cursor"`
		Stall  string `json:"outage_ms"`
	} `json:"result"`

	// Of status.
	State     string `json:"state"`
	Authority struct {
		Kind string `json:"kind"`
		Code string `json:"reason_code"` // of why there is none
	} `json:"authority"`
	Health    Health     `json:"health"`
	Live      bool       `json:"live"`
	Cursor    string     `json:"cursor"` // the newest commit, "" where the Goal is in no database
	Since     time.Time  `json:"since"`
	FrozenFor *int64     `json:"frozen_for_ms"`
	Migration *Migration `json:"migration"`
	Display   *struct {
		Pending bool `json:"pending"`
	} `json:"display"`
	Running *struct{} `json:"running"` // a command works on the Goal
	LoopX   struct {
		Status  string `json:"status"`
		Version string `json:"version"`
	} `json:"loopx"`

	Goals    []Goal    `json:"goals"`          // of goals
	Stores   []Store   `json:"stores"`         // of inspect
	Programs []Local   `json:"local_programs"` // of inspect
	Legacy   *struct{} `json:"legacy"`         // of inspect: the Goal's files were found
	Version  string    `json:"version"`        // of version
	Seal     string    `json:"seal"`           // of report
}

// Migration is the record of one.
type Migration struct {
	Phase  string `json:"phase"`
	Intent *struct {
		Operation string `json:"operation_id"`
	} `json:"intent"` // of a command that did not finish
	Promotion *struct {
		Operation string `json:"operation_id"`
	} `json:"promotion"`
}

// Moved reports whether the Goal is where a cutover brought it whose operation id begins so. There may be
// no record.
func (m *Migration) Moved(operation string) bool {
	return m != nil && m.Phase == "promoted" && m.Promotion != nil && strings.HasPrefix(m.Promotion.Operation, operation)
}

// Goal is one of a registry or a runtime root.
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

// Local is a program that is installed beside it.
type Local struct {
	Name    string `json:"program"` // loopx or node
	Version string `json:"version"`
}

// Store is one that inspect read.
type Store struct {
	Authority    bool   `json:"authority"`
	Bytes        int64  `json:"bytes"`
	Transactions int64  `json:"transactions"`
	Where        string `json:"where"` // in the runtime root
}

// Standing are the holds of a refusal that nobody accepted.
func (a Answer) Standing() []hold.Hold {
	holds := a.Facts.Holds
	if len(holds) == 0 && a.Facts.Plan != nil {
		holds = a.Facts.Plan.Holds
	}
	return hold.Standing(holds)
}

// Seen reports whether a status says anything of the Goal. It does not when it was interrupted, or when the
// program or a store is away.
func (a Answer) Seen() bool { return a.Facts.State != "" }

// Frozen reports whether a status says that a migration keeps agents out, or that a command did not
// finish and has to be, before another one can run.
func (a Answer) Frozen() bool {
	f := a.Facts
	return f.State == "unfinished" || !f.Live && (f.FrozenFor != nil || f.Authority.Code == "migration_frozen")
}
