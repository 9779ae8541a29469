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
	Path    string           `json:"-"` // no path leaves the host
	// CheckedAt is when this installation last ran on the Goal, as far as that is on record.
	CheckedAt time.Time `json:"checked_at,omitzero"`
	// Doubt says why nothing is known of an installation that is not deliberately ignored.
	Doubt string `json:"-"`
	// Remedy is what a person does first about an unusable installation, if that is known.
	Remedy string `json:"-"`
	// TimedOut is set if the check has shown nothing because LoopX ran out of time.
	TimedOut bool `json:"-"`
	// Plain is set if LoopX ran as the user would start it, and not in a session with a gateway of its own.
	Plain bool `json:"-"`
}

// Values of Report.Status.
const (
	Compatible   = "compatible"   // by the table, a trial on a copy or a dry run
	Incompatible = "incompatible" // by the table or a trial
	Checked      = "checked"      // LoopX listed the Goal as it is stored
	Failed       = "failed"       // it did not, or it failed a dry run
	NotChecked   = "not_checked"
)

// Unusable reports whether the installed LoopX is known not to work on the Goal.
func (r *Report) Unusable() bool { return r != nil && (r.Status == Incompatible || r.Status == Failed) }

// Passed reports whether a check that ran LoopX has succeeded.
func (r *Report) Passed() bool { return r.Status == Compatible || r.Status == Checked }

// Tells reports whether a check has found anything, if only a reason for doubt.
func (r *Report) Tells() bool { return r.Status != NotChecked || r.Doubt != "" }
