package history

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The actions that are not named after a command.
const (
	Migration = "migration"
	Rollback  = "rollback"
	HandOver  = "hand-over"
)

// The results of an attempt.
const (
	Done       = "done"
	Refused    = "refused"    // it changed nothing
	Undone     = "undone"     // it failed, and the command undid it
	Aborted    = "aborted"    // a later command gave it up
	Failed     = "failed"     // only of a check
	Unfinished = "unfinished" // it is running, was killed, or waits for its next stage
)

// interrupted is the reason code of a command that was stopped or killed.
const interrupted = "interrupted"

// Attempt is one entry of a Goal's history.
type Attempt struct {
	// At is when it began or, if that was not recorded, the earliest time that was.
	At     time.Time `json:"at"`
	Action string    `json:"action"` // Migration, Rollback, HandOver, or the name of a command such as restore
	// Principal began it. A command that was killed or failed on an unreachable store has not recorded its user.
	Principal   string         `json:"principal,omitempty"`
	AbortedBy   string         `json:"aborted_by,omitempty"`
	MigrationID string         `json:"migration_id,omitempty"`
	From        authority.Kind `json:"from,omitempty"`
	To          authority.Kind `json:"to,omitempty"`
	Result      string         `json:"result"`
	// DowntimeMillis is nil if no downtime is on record. While Frozen is set, it still grows.
	DowntimeMillis *int64 `json:"downtime_ms,omitempty"`
	Frozen         bool   `json:"frozen,omitempty"`
	// ReasonCode says what went wrong. An attempt that is done has one if it was interrupted and resumed, or if
	// LoopX's check of it failed.
	ReasonCode string `json:"reason_code,omitempty"`
	// Reasons are those that its users gave for accepting holds.
	Reasons     []string `json:"accepted_reasons,omitempty"`
	CanRollBack bool     `json:"can_roll_back"`
}

// Attempts returns the history as of now, oldest first.
func (r Records) Attempts(now time.Time) []Attempt {
	all := []Attempt{}
	undone := map[string]bool{}
	for _, m := range r.manifests() {
		reader := manifestReader{m: records.AsMigration(m), outcomes: r.Outcomes, now: now, isCurrent: m == r.Current}
		all = append(all, reader.attempts()...)
		for _, u := range m.Undone {
			undone[u.OperationID] = true
		}
	}
	for _, o := range r.Outcomes {
		inManifest := r.hasManifest(o.MigrationID) || o.Exit != 0 && undone[o.OperationID]
		if a, is := attemptOfOutcome(o); is && !inManifest {
			all = append(all, a)
		}
	}
	all = r.addFailedChecks(all)
	slices.SortStableFunc(all, func(a, b Attempt) int { return a.At.Compare(b.At) })
	r.markRollback(all)
	return all
}

// markRollback marks the current migration if it can be rolled back, as far as the records show.
func (r Records) markRollback(all []Attempt) {
	m := r.Current
	if records.RollbackDestination(m) == "" || m.Intent != nil || r.SourceLost {
		return
	}
	done := slices.DeleteFunc(slices.Clone(all), func(a Attempt) bool { return a.Result != Done })
	if len(done) > 0 && done[len(done)-1].Action == HandOver {
		return
	}
	for i, a := range all {
		all[i].CanRollBack = a.MigrationID == m.MigrationID && a.Action == Migration && a.Result == Done
	}
}

// actionsOfCommands lists the commands whose outcomes belong to the history. Only a hand-over stores the outcome of
// an export.
var actionsOfCommands = map[string]string{
	"cutover": Migration, "freeze": Migration, "promote": Migration, "rollback": Rollback, "export": HandOver,
	"restore": "restore", "adopt": "adopt", "join": "join", "leave": "leave", "abort": "abort",
}

// attemptOfOutcome describes a command that no manifest records: it was refused, was no migration, or its manifest
// was deleted.
func attemptOfOutcome(o manifest.Outcome) (Attempt, bool) {
	a := Attempt{At: o.At, Action: actionsOfCommands[o.Command], Principal: o.Principal, MigrationID: o.MigrationID}
	if o.Exit != 0 {
		a.Result = Refused
		a.ReasonCode = o.ReasonCode
		return a, a.Action == Migration || a.Action == Rollback
	}
	a.Result = Done
	a.To = fact.Authority(o.Facts)
	if downtime, found := fact.Downtime(o.Facts); found {
		a.DowntimeMillis = new(downtime.Milliseconds())
	}
	keptStore := o.Command == "restore" && a.To == ""
	return a, a.Action != "" && o.Command != "freeze" && !keptStore
}
