package loopx

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Report says whether the installed LoopX can work on a Goal.
type Report struct {
	Status  string           `json:"status"`
	Version Release          `json:"version,omitempty"`
	Reason  string           `json:"reason_code,omitempty"`
	Cursor  authority.Cursor `json:"cursor,omitempty"` // at which the listing was compared
	Summary string           `json:"summary"`
	Path    string           `json:"-"` // omitted, because JSON output must contain no local paths
	// CheckedAt is the time of the last recorded check of the Goal with this installation.
	CheckedAt time.Time `json:"checked_at,omitzero"`
	// Doubt says why the check gave no result, unless LoopX was ignored on purpose.
	Doubt string `json:"-"`
	// Remedy is the first step to repair an unusable installation, if one is known.
	Remedy string `json:"-"`
	// TimedOut is set if the check has shown nothing because LoopX ran out of time.
	TimedOut bool `json:"-"`
	// Plain is set if LoopX ran as the user would start it, and not in a session with a gateway of its own.
	Plain bool `json:"-"`
	Turn  Turn `json:"-"`

	source FaultSource
}

// Turn is LoopX's answer to whether a Goal is healthy enough for a turn. It is zero if LoopX was not asked, or did
// not tell.
type Turn struct {
	Given           bool // unless the Goal's own rules withhold it, as a gate does
	Refusal, Remedy string
	// Withheld says why a healthy Goal gets no ordinary turn now, as a clause.
	Withheld string
}

// Values of Report.Status.
const (
	Compatible   = "compatible"   // by the table, a trial on a copy or a dry run
	Incompatible = "incompatible" // by the table or a trial
	Checked      = "checked"      // LoopX listed the Goal as it is stored
	Failed       = "failed"       // the listing differed or failed, or a dry run failed
	NotChecked   = "not_checked"
)

// Unusable reports whether the installed LoopX is known not to work on the Goal.
func (r *Report) Unusable() bool { return r != nil && (r.Status == Incompatible || r.Status == Failed) }

// Passed reports whether a check that ran LoopX has succeeded.
func (r *Report) Passed() bool { return r.Status == Compatible || r.Status == Checked }

// Tells reports whether the report has anything to show: a result or a Doubt.
func (r *Report) Tells() bool { return r.Status != NotChecked || r.Doubt != "" }

// ExplainWithheldTurn says why LoopX gives no turn, and where to read more.
func ExplainWithheldTurn(turn Turn) string {
	return turn.Withheld + "; `loopx status` says what the Goal waits for"
}
