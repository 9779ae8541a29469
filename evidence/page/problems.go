package page

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// problems are the incidents of a migration, the worst first: what must not happen, then commands that did
// not finish at once, then refusals, which changed nothing.
func (r record) problems() []problem {
	all := append(r.incidents(), r.unhealthy()...)
	if i := r.Intent; i != nil {
		all = append(all, problem{i.Command + " has not finished", "begun " + clock(i.At) + " UTC", i.OperationID, bad})
	}
	for _, u := range r.Undone {
		p := problem{What: undone(u), Where: clock(u.At) + " UTC", Kind: open}
		if !u.FrozenAt.IsZero() {
			p.Where += ", nobody could write for " + millis(u.At.Sub(u.FrozenAt).Milliseconds())
		}
		if o := r.refusal(u.OperationID); o != nil {
			p.Note = o.Sentence
		}
		all = append(all, p)
	}
	for _, s := range r.Steps {
		if !s.ResumedAt.IsZero() {
			all = append(all, problem{s.Command + " stopped before its end and was resumed", "begun " + clock(s.StartedAt) + " UTC, resumed " + clock(s.ResumedAt) + " UTC",
				"by " + cmp.Or(s.FinishedBy, s.Principal), open})
		}
	}
	for _, o := range r.outcomes {
		undone := slices.ContainsFunc(r.Undone, func(u manifest.Undone) bool { return u.OperationID == o.OperationID })
		if o.Exit != 0 && !undone {
			all = append(all, problem{o.Command + " was refused: " + words(o.ReasonCode), clock(o.At) + " UTC, " + o.Principal, o.Sentence, calm})
		}
	}
	return all
}

// undone says what was taken back. An abort and a resume are not undone: they take back what another
// command left.
func undone(u manifest.Undone) string {
	switch {
	case u.Command == "abort":
		return "the way back was given up"
	case u.Command == "resume":
		return "the Goal was frozen without a record of it, and was given back"
	case u.Why == manifest.GivenUp:
		return u.Command + " did not finish and was given up"
	}
	return u.Command + " was undone: " + words(u.Why)
}

// refusal is the stored refusal of an operation, nil without one.
func (r record) refusal(operation string) *manifest.Outcome {
	for i, o := range r.outcomes {
		if o.OperationID == operation && o.Exit != 0 {
			return &r.outcomes[i]
		}
	}
	return nil
}

// incidents are what must not happen.
func (r record) incidents() (all []problem) {
	for _, i := range r.Incidents {
		all = append(all, problem{i.Detail, joined(", ", clock(i.At)+" UTC", at(i.Cursor)), words(i.Code), bad})
	}
	if r.observed != nil {
		for _, t := range r.observed.Trips {
			all = append(all, problem{t.Detail, joined(", ", t.Where, at(t.Cursor), t.OperationID), "seen " + clock(r.observed.At) + " UTC", bad})
		}
	}
	if r.Fence != nil {
		var probes []evidence.NamedProbe
		for _, p := range r.Fence.Probes {
			probes = append(probes, evidence.NamedProbe{Phase: clock(p.At) + " UTC", Probe: p})
		}
		all = append(all, tries(probes)...)
	}
	for _, v := range r.Verdicts {
		if !v.Passed {
			all = append(all, problem{"Both stores were compared and differ", joined(", ", clock(v.At)+" UTC", at(v.Cursor)), "", bad})
		}
	}
	return all
}
