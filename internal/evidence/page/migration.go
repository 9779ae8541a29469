package page

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// migrationDetails is the data of the tables below a migration's key figures and timeline.
type migrationDetails struct {
	*manifest.Manifest
	From, To string
	Retired  string // the result of the last check of the retired store
	Files    []evidence.Finding
}

// stall is a period in which nobody could write to the real Goal.
type stall struct {
	During, OperationID string
	From, To            time.Time
	Lasts               bool // it was not over when the page was made
}

func (s stall) millis() int64 { return s.To.Sub(s.From).Milliseconds() }

// migrationData is a manifest with the related documents of its bundle.
type migrationData struct {
	*manifest.Manifest
	outcomes  []manifest.Outcome
	observed  *evidence.Observed
	at        time.Time // when the bundle was made
	health    *evidence.Health
	integrity *evidence.Integrity
	history   []history.Attempt
}

func buildMigrationSection(c evidence.Contents) part {
	m := records.AsMigration(c.Manifest)
	r := migrationData{m, currentOutcomes(c), c.Observed, c.MadeAt, c.Health, c.Integrity, goalHistory(c)}
	p := r.buildSection()
	p.Title = "Migration of " + c.GoalID
	p.Migration = &migrationDetails{Manifest: m, From: storeName(r.Source.Kind), To: storeName(r.Target.Kind)}
	p.Migration.Retired = r.retiredStoreNote()
	p.Migration.Files = r.findings()
	p.History = r.history
	return p
}

// retiredStoreNote returns a sentence saying that the retired store was unchanged. It returns "" if the store was
// not checked or has been written to.
func (r migrationData) retiredStoreNote() string {
	looked := r.observed != nil && r.observed.Unread == "" && r.Phase == manifest.PhasePromoted && r.Intent == nil && len(r.Tripwires) > 0
	switch {
	case !looked || len(r.observed.Trips) > 0:
		return ""
	case r.Kept != nil: // LoopX keeps writing the Markdown files, to display the new store
		return "The copy that was kept of the Markdown files was unchanged when this page was made."
	}
	return "Nobody had written to the retired store when this page was made."
}

// currentOutcomes returns the outcomes stored after the previous migration ended. They are selected by time,
// because a refusal does not name its migration.
func currentOutcomes(c evidence.Contents) (outcomes []manifest.Outcome) {
	var from time.Time
	for _, m := range c.Earlier {
		if last := lastStepTime(m); last.After(from) && (len(c.Manifest.Steps) == 0 || last.Before(c.Manifest.Steps[0].StartedAt)) {
			from = last
		}
	}
	for _, o := range c.Outcomes {
		if o.At.After(from) {
			outcomes = append(outcomes, o)
		}
	}
	return outcomes
}

func (r migrationData) buildSection() part {
	p := part{ID: "migration", Problems: r.problems(), Refused: r.refusals()}
	r.addUncheckedItems(&p)
	p.Badge, p.Kind, p.Summary = r.result()
	p.About = r.MigrationID
	if slices.ContainsFunc(p.Problems, func(p problem) bool { return p.Kind == bad }) {
		p.Kind = bad
	}
	for _, a := range r.Manifest.Accepted {
		shown := accepted{What: a.Hold, By: a.Owner, Why: a.Reason, Details: a.Detail}
		if a.Hold == hold.WritersRunning { // its code alone says the opposite of what was answered
			shown = accepted{What: "writers must be stopped", By: a.Owner, Why: history.WritersStopped, Details: a.Hold}
			shown.isRoutine = true
		}
		p.addAcceptedHold(shown, a.Record)
	}
	stalls := r.stalls()
	p.Pictures = r.timelines(stalls)
	p.setKeyFigures(r.longestStall(slices.Concat(stalls, r.laterStalls())))
	return p
}

// result returns the badge and the summary that say how the migration ended.
func (r migrationData) result() (badge string, kind severity, summary string) {
	from, to := storeNameWithArticle(r.Source.Kind), storeNameWithArticle(r.Target.Kind)
	switch {
	case r.Phase == manifest.PhasePromoted && r.Promotion != nil:
		badge, kind = "moved", good
		summary = fmt.Sprintf("The Goal moved from %s to %s at %s UTC.", from, to, formatTime(r.Promotion.PublishedAt))
	case r.Phase == manifest.PhaseRolledBack && r.Rollback != nil:
		badge, kind = "rolled back", needsReview
		summary = fmt.Sprintf("The Goal went to %s and came back to %s at %s UTC, with %s from there.", to, from,
			formatTime(r.Rollback.RestoredAt), pluralize(r.Rollback.Exported, "new transaction"))
	case r.Phase == manifest.PhaseAborted:
		badge, kind = "aborted", needsReview
		summary = fmt.Sprintf("The move from %s to %s was aborted at %s UTC.", from, to, formatTime(lastStepTime(r.Manifest)))
	case r.Phase == manifest.PhasePlanned || r.Phase == manifest.PhaseNone:
		badge, kind = "not moved", needsReview
		summary = fmt.Sprintf("The Goal is still in %s. It has not moved to %s.", from, to)
	default:
		badge, kind = "frozen", bad
		summary = fmt.Sprintf("The move between %s and %s is not finished.", from, to)
	}
	check := "The check"
	if history.FindFailedCheck(r.outcomes, r.MigrationID, history.Migration) != nil {
		summary += " LoopX's check of the move to " + to + " failed."
		check = "The latest check"
		kind = withDoubt(kind)
	}
	if h := r.health; h != nil {
		summary += " " + healthSummary(*h, check)
		if isDoubt(h.Reason) || slices.ContainsFunc(h.Warnings, isDoubt) {
			kind = withDoubt(kind)
		}
		if h.Answer == "no" {
			kind = bad
		}
	} else if o := r.observed; o != nil { // bundles of earlier releases have no health.json
		now := fmt.Sprintf(" When this page was made, %s took the writes.", storeNameWithArticle(o.Authority))
		if o.Authority == "" {
			kind, now = bad, fmt.Sprintf(" When this page was made, nobody could write (%s).", codeToWords(o.Blocked))
		}
		summary += now
	}
	return badge, kind, summary
}

// withDoubt returns a badge's severity if there is something for the reader to judge.
func withDoubt(kind severity) severity {
	if kind == good {
		return needsReview
	}
	return kind
}

// stalls returns all periods in which nobody could write, according to the manifest.
func (r migrationData) stalls() (all []stall) {
	add := func(during, operation string, from, to time.Time) {
		s := stall{During: during, OperationID: operation, From: from, To: to, Lasts: to.IsZero()}
		if s.Lasts {
			s.To = r.at
		}
		if !from.IsZero() && s.To.After(from) {
			all = append(all, s)
		}
	}
	for _, u := range r.Undone {
		if !u.FrozenAt.IsZero() {
			add(describeUndo(u), u.OperationID, u.FrozenAt, u.At)
		}
	}
	switch f := r.Fence; {
	case f == nil:
	case r.Promotion != nil:
		add("move to "+storeNameWithArticle(r.Target.Kind), r.Promotion.OperationID, f.FrozenAt, r.Promotion.PublishedAt)
	case r.Phase == manifest.PhaseAborted:
		add("move that was aborted", "", f.FrozenAt, lastStepTime(r.Manifest))
	default:
		add("move that is not finished", "", f.FrozenAt, time.Time{})
	}
	if back := r.Rollback; back != nil {
		add("rollback to "+storeNameWithArticle(r.Source.Kind), back.OperationID, back.FrozenAt, back.RestoredAt)
	}
	return all
}

// longestStall returns the key figure for the longest of the stalls.
func (r migrationData) longestStall(stalls []stall) fact {
	if len(stalls) == 0 {
		return fact{Value: "none", Note: "on record", Kind: good}
	}
	longest := slices.MaxFunc(stalls, func(a, b stall) int { return cmp.Compare(a.millis(), b.millis()) })
	f := fact{Value: formatMillis(longest.millis()), Note: joinNonEmpty("; ", longest.During, r.stallLimit(longest)), Kind: neutral}
	if longest.Lasts {
		f.Kind, f.Note = bad, "and it goes on"
	}
	return f
}

// stallLimit returns the stall limit of the command that caused s as text, or "" if none is recorded.
func (r migrationData) stallLimit(s stall) string {
	for _, step := range r.Steps {
		if step.OperationID == s.OperationID && step.MaxStall > 0 {
			return formatMillis(step.MaxStall) + " allowed"
		}
	}
	return ""
}

func (r migrationData) timelines(stalls []stall) []timeline {
	began := r.at
	for _, step := range r.Steps {
		began = earliest(began, step.StartedAt)
	}
	for _, s := range stalls {
		began = earliest(began, s.From)
	}
	var spans []span
	add := func(name, note string, from, to time.Time, frozen bool) {
		spans = append(spans, span{Name: name, Note: note, Start: from.Sub(began).Milliseconds(), Took: max(0, to.Sub(from).Milliseconds()), Frozen: frozen})
	}
	for _, step := range r.Steps {
		add(step.Command, "", step.StartedAt, step.FinishedAt, false)
	}
	for _, s := range stalls {
		add("downtime", joinNonEmpty("; ", s.During, r.stallLimit(s)), s.From, s.To, true)
	}
	return buildTimelines(spans, began)
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// addUncheckedItems adds to p what the manifest does not show to be verified on the real stores.
func (r migrationData) addUncheckedItems(p *part) {
	leave := func(missing bool, what, why string) {
		if missing {
			p.addUncheckedItem(what, why)
		}
	}
	var compared authority.Cursor
	for _, v := range r.Verdicts {
		if v.Passed {
			compared = max(compared, v.Cursor)
		}
	}
	moved := r.Promotion != nil
	copied := r.Target.Cursor != 0
	leave(copied && compared == 0, "Whether both stores match", "no comparison that passed is on record")
	if end := r.Source.Cursor; moved && compared != 0 && end > compared {
		leave(true, "The last "+pluralize(uint64(end-compared), "transaction")+", field by field", "they were committed after the comparison; their digests agree")
	}
	leave(moved && !r.Promotion.FullReread, "Both histories, from the first row to the last, after the move", "the command has not got that far")
	if r.Fence != nil {
		byLoopX := slices.ContainsFunc(r.Fence.Probes, func(p manifest.Probe) bool { return p.By == "loopx" })
		leave(len(r.Fence.Probes) == 0, "Whether the freeze keeps writers out", "nobody tried to write")
		if len(r.Fence.Probes) > 0 && !byLoopX {
			p.addOptionalCheck("Whether the freeze keeps LoopX itself out",
				"the test write came from a simulation of LoopX; --loopx PATH uses the real one")
		}
	}
	rehearsed := slices.ContainsFunc(r.Steps, func(s manifest.Step) bool { return s.Evidence["rehearsal"] != "" })
	if moved && !rehearsed {
		add := p.addUncheckedItem
		if wasOptional(r.Manifest, "rehearsal") {
			add = p.addOptionalCheck
		}
		add("The migration and its rollback, on copies", "no rehearsal was given to the command that moved the Goal")
	}
	if copied {
		p.addOptionalCheck("Both stores, by a second reader with code of its own", "the manifest has no result of one")
	}
	if o := r.observed; o != nil {
		leave(o.Unread != "", "Whether somebody wrote to the retired store", "it could not be read: "+codeToWords(o.Unread))
	}
	for _, f := range r.findings() {
		leave(f.State == "unread", "Whether "+f.What+" matches the manifest", "it could not be read: "+codeToWords(f.Reason))
	}
}
