package page

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// problems returns a migration's problems, the worst first: incidents, then commands that were interrupted or
// undone.
func (r migrationData) problems() []problem {
	all := slices.Concat(r.incidents(), r.damagedFiles(), r.healthProblems(), r.failedChecks(), r.laterProblems())
	if i := r.Intent; i != nil {
		all = append(all, problem{i.Command + " has not finished", "begun " + formatTime(i.At) + " UTC", i.OperationID, bad})
	}
	for _, u := range r.Undone {
		p := problem{What: describeUndo(u), Where: formatTime(u.At) + " UTC", Kind: needsReview}
		if !u.FrozenAt.IsZero() {
			p.Where += ", nobody could write for " + formatMillis(u.At.Sub(u.FrozenAt).Milliseconds())
		}
		if o := r.findRefusal(u.OperationID); o != nil {
			p.Note = o.Sentence
		}
		all = append(all, p)
	}
	for _, s := range r.Steps {
		if !s.ResumedAt.IsZero() {
			all = append(all, problem{s.Command + " stopped before its end and was resumed", "begun " + formatTime(s.StartedAt) + " UTC, resumed " + formatTime(s.ResumedAt) + " UTC",
				"by " + cmp.Or(s.FinishedBy, s.Principal), needsReview})
		}
	}
	return all
}

// refusals returns the commands that were refused, and so changed nothing.
func (r migrationData) refusals() (all []problem) {
	for _, o := range r.outcomes {
		undone := slices.ContainsFunc(r.Undone, func(u manifest.Undone) bool { return u.OperationID == o.OperationID })
		if _, isCheck := history.AsFailedCheck(o); o.Exit != 0 && !undone && !isCheck {
			all = append(all, problem{o.Command + " was refused: " + codeToWords(o.ReasonCode), formatTime(o.At) + " UTC, " + o.Principal, o.Sentence, neutral})
		}
	}
	return all
}

// describeUndo says what was undone. If the command is abort or resume, it undid another command's work rather
// than its own.
func describeUndo(u manifest.Undone) string {
	switch {
	case u.Command == "abort":
		return "the rollback was aborted"
	case u.Command == "resume":
		return "the Goal was frozen without a record of it, and was unfrozen"
	case u.Why == manifest.GivenUp:
		return u.Command + " did not finish and was aborted"
	}
	return u.Command + " was undone: " + codeToWords(u.Why)
}

// findRefusal returns the stored refusal of an operation, or nil.
func (r migrationData) findRefusal(operation string) *manifest.Outcome {
	for i, o := range r.outcomes {
		if o.OperationID == operation && o.Exit != 0 {
			return &r.outcomes[i]
		}
	}
	return nil
}

// incidents returns the violations of a guarantee: recorded incidents, writes to fenced or retired stores, and
// failed comparisons.
func (r migrationData) incidents() (all []problem) {
	for _, i := range r.Incidents {
		all = append(all, problem{i.Detail, joinNonEmpty(", ", formatTime(i.At)+" UTC", formatCursor(i.Cursor)), codeToWords(i.Code), bad})
	}
	if r.observed != nil {
		for _, t := range r.observed.Trips {
			all = append(all, problem{t.Detail, joinNonEmpty(", ", t.Where, formatCursor(t.Cursor), t.OperationID), "seen " + formatTime(r.observed.At) + " UTC", bad})
		}
	}
	if r.Fence != nil {
		var probes []evidence.NamedProbe
		for _, p := range r.Fence.Probes {
			probes = append(probes, evidence.NamedProbe{Phase: formatTime(p.At) + " UTC", Probe: p})
		}
		all = append(all, unrefusedWrites(probes)...)
	}
	for _, v := range r.Verdicts {
		if !v.Passed {
			all = append(all, problem{"Both stores were compared and differ", joinNonEmpty(", ", formatTime(v.At)+" UTC", formatCursor(v.Cursor)), "", bad})
		}
	}
	return all
}

// findings returns what manifest verify found when the bundle was made.
func (r migrationData) findings() []evidence.Finding {
	if r.integrity == nil {
		return nil
	}
	return r.integrity.Findings
}

// damagedFiles returns the stores and files that do not match the manifest, unless another problem names them.
func (r migrationData) damagedFiles() (all []problem) {
	for _, f := range r.findings() {
		namesFile := func(t evidence.Trip) bool { return t.Where == f.Where }
		isListed := r.observed != nil && slices.ContainsFunc(r.observed.Trips, namesFile)
		isListed = isListed || r.hasHealthCode(f.Reason)
		if (f.State == "missing" || f.State == "changed") && !isListed {
			what := "Does not match the manifest: " + f.What
			all = append(all, problem{what, f.Where, f.State + ", seen " + formatTime(r.at) + " UTC", bad})
		}
	}
	return all
}
