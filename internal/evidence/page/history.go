package page

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
)

// goalHistory returns the list that manifest show prints. c must have a manifest.
func goalHistory(c evidence.Contents) []history.Attempt {
	records := history.Records{Current: c.Manifest, Closed: c.Earlier, Outcomes: c.Outcomes}
	if c.Integrity != nil {
		records.SourceLost = slices.ContainsFunc(c.Integrity.Findings, func(f evidence.Finding) bool {
			return (f.Part == "source" || f.Part == "frozen") && f.State == "missing"
		})
	}
	return records.Attempts(c.MadeAt)
}

// laterAttempts returns the attempts of other migrations that followed this one. They have all failed, or one of them
// would be the current migration.
func (r migrationData) laterAttempts() (later []history.Attempt) {
	hasBegun := false
	for _, a := range r.history {
		hasBegun = hasBegun || a.MigrationID == r.MigrationID
		if hasBegun && a.MigrationID != "" && a.MigrationID != r.MigrationID && a.Result != history.Done {
			later = append(later, a)
		}
	}
	return later
}

func (r migrationData) laterProblems() (all []problem) {
	for _, a := range r.laterAttempts() {
		p := problem{What: "A later " + a.What() + " was " + a.Result, Where: formatTime(a.At) + " UTC", Kind: needsReview}
		if a.DowntimeMillis != nil {
			p.Where += ", nobody could write for " + formatMillis(*a.DowntimeMillis)
		}
		p.Note = codeToWords(a.ReasonCode)
		all = append(all, p)
	}
	return all
}

func (r migrationData) laterStalls() (all []stall) {
	for _, a := range r.laterAttempts() {
		if a.DowntimeMillis != nil {
			end := a.At.Add(time.Duration(*a.DowntimeMillis) * time.Millisecond)
			all = append(all, stall{During: "later " + a.What() + ", " + a.Result, From: a.At, To: end})
		}
	}
	return all
}
