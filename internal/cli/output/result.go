package output

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Result builds the answer for the preview or the outcome of a command that changes a Goal. With
// details it lists each hold, step and check.
func (l Lines) Result(r request.Request, result cutover.Result, details bool) *Answer {
	a := &Answer{Command: r.Command, Status: result.Status, wasPreview: !r.Execute}
	l.SetNext(a, result.Next, result.Idle)
	a.Fact("operation_id", r.OperationID, "migration_id", result.MigrationID, "phase", string(result.Phase))
	if result.Report != nil {
		a.Fact("report", *result.Report)
		// A comparison that passed says nothing about a move that failed afterwards.
		if details || !render.Moves(r.Command) || result.Report.Verdict != parity.Qualified {
			a.Show(l.comparisonTables(*result.Report, details)...)
		}
	}
	if result.LoopX != nil {
		a.Fact("loopx", result.LoopX)
	}
	if result.Health != nil {
		a.Fact("health", *result.Health)
	}
	a.Fact("effect", result.Effect)
	if result.Effect != "" {
		a.Effect = render.Sentence(result.Effect)
	}
	switch {
	case result.Plan != nil:
		a.addPreview(result, details)
	case result.Command != "": // otherwise the command was refused before it had a result
		l.addOutcome(a, r, result, details)
	}
	return a
}

func (a *Answer) addPreview(result cutover.Result, details bool) {
	shown := *result.Plan
	shown.Notes = a.addNotes(result, slices.Concat(shown.Notes, result.Notes), details)
	a.Fact("plan", result.Plan, "plan_digest", result.PlanDigest)
	if shown.Summary.Commits > 0 {
		a.Fact("summary", shown.Summary)
	}
	if shown.Summary.Downtime > 0 {
		a.Fact("expected_stall_ms", shown.Summary.Downtime.Milliseconds())
	}
	tables := render.Plan(shown, result.PlanDigest, details)
	if shown.Command == request.CommandCompare && result.Report != nil && !details {
		a.mergeComparisonIntoPreview(*result.Report, tables[0])
	} else {
		a.Tables = append(a.Tables, tables[0]) // its title is shown even without rows
	}
	a.Show(tables[1:]...)
	a.Sentence = "This was a preview. Nothing was changed."
}

// addNotes adds notes to the facts, and returns them for display, preceded by a note on the LoopX check.
func (a *Answer) addNotes(result cutover.Result, notes []cutover.Note, details bool) []cutover.Note {
	if len(notes) > 0 {
		a.Fact("notes", notes)
	}
	if result.LoopX == nil || healthExplainsMissingCheck(result) || (!details && isLoopXNoteNeedless(result)) {
		return notes
	}
	text := result.LoopX.Summary
	if result.Plan == nil && (result.LoopX.Unusable() || result.LoopX.TimedOut) {
		text = "the check did not pass" // the command's error gives the cause
	}
	switch path := result.LoopX.Path; {
	case path == "", result.LoopX.Passed() && !details:
	case result.LoopX.Passed():
		text += " (" + path + ")"
	default: // the summary may end with another release
		text += " (installed LoopX: " + path + ")"
	}
	return append([]cutover.Note{{Label: human.LoopXLabel, Text: text}}, notes...)
}

// isLoopXNoteNeedless reports whether a preview's forecast has passed, or a hold or the Goal's health says that LoopX
// cannot write to the Markdown files.
func isLoopXNoteNeedless(result cutover.Result) bool {
	if result.Plan != nil {
		isReadOnly := func(h hold.Hold) bool { return h.Code == reason.LegacyReadOnly }
		return result.LoopX.Passed() || slices.ContainsFunc(result.Plan.Holds, isReadOnly)
	}
	wasSkipped := !result.LoopX.Passed() && !result.LoopX.Unusable()
	return wasSkipped && result.Health != nil && result.Health.Reason == reason.LegacyReadOnly
}

// healthExplainsMissingCheck reports whether the sentence on the Goal's health already says
// why LoopX did not check the Goal.
func healthExplainsMissingCheck(result cutover.Result) bool {
	h := result.Health
	if h == nil || h.QuotedReport == nil || result.LoopX.Passed() || result.LoopX.Unusable() {
		return false
	}
	isLoopXMissing := h.QuotedReport.Version == "" && result.LoopX.Version == ""
	return isLoopXMissing || h.QuotedReport == result.LoopX
}

// detailFacts are the facts of a migration step that text output shows only with --details.
var detailFacts = []string{
	"store_identity", "fence_id", "logical_digest", "archive_sha256", "predicted_stall_ms", "probe", "quarantine",
	"cursor", "copied_through", "source_cursor", "archive",
}

func (l Lines) addOutcome(a *Answer, r request.Request, result cutover.Result, details bool) {
	a.Fact("result", result.Facts)
	rest := maps.Clone(result.Facts)
	delete(rest, "given_up_copies")    // a JSON list, for later commands
	if name, ok := rest["leads"]; ok { // JSON must keep this name, but it would mislead on a host that only joins the Goal
		delete(rest, "leads")
		rest["this_runtime_root"] = name
	}
	if fact.HasLeftCopyBehind(rest) {
		rest["left_behind"] = "the unfinished copy in " + authority.Kind(rest["left_behind"]).Called() +
			", which could not be set aside"
	}
	a.Sentence = l.describeFinishedMigrationStep(r.Command, result.Phase, rest)
	var done screen.Table
	if fact.HasMoved(rest) {
		goal, to := cmp.Or(l.Goal, "the Goal"), result.Authority().Called()
		a.Sentence = "Migrated " + goal + " to " + to + "."
		if result.Phase == manifest.PhaseRolledBack && !fact.HasExported(rest) {
			a.Sentence = "Rolled " + goal + " back to " + to + "."
		}
		delete(rest, "exported_from")
		a.authorityChanged, done = true, migrationSummary(rest, result.Downtime())
	}
	if rest["commits_known_lost"] != "" {
		a.Sentence = "Gave up PostgreSQL; " + cmp.Or(l.Goal, "the Goal") + " continues in " + result.Authority().Called() + "."
		a.authorityChanged = true
		delete(rest, "authority")
	}
	if fact.HasClosedServerCopy(rest) {
		a.Sentence = "Closed the second copy of " + cmp.Or(l.Goal, "the Goal") + "; its rows are in that database's quarantine."
		if rest["damaged_rows"] != "" {
			a.Sentence = "Closed the second copy of " + cmp.Or(l.Goal, "the Goal") + "."
		}
	}
	if through := result.Facts["copied_through"]; r.Follow && fact.HasCopied(result.Facts) {
		a.Sentence = "Stopped copying " + cmp.Or(l.Goal, "the Goal") + ". The copy is verified through commit " + through +
			", " + rest["behind"] + " behind the source. Run the same command to continue."
		delete(rest, "behind")
	}
	if result.Status == "replayed" {
		a.Sentence = r.Command + " was already executed on " + cmp.Or(l.Goal, "the Goal") +
			": this is its stored outcome, and nothing else was done."
		a.Fact("replayed", true)
	}
	for _, note := range a.addNotes(result, result.Notes, details) {
		done.Add(note.Label, note.Text)
	}
	if details {
		ids := screen.Pairs("", "Migration", result.MigrationID, "Operation", result.OperationID)
		done.Rows = append(done.Rows, ids.Rows...)
	} else if result.MigrationID != "" || r.Command == request.CommandImport {
		maps.DeleteFunc(rest, func(name, _ string) bool { return slices.Contains(detailFacts, name) })
	}
	if result.Phase != "" && details {
		done.Add("Phase", string(result.Phase))
	}
	a.sentenceFirst = result.Report == nil || !details
	if a.sentenceFirst {
		a.Tables = nil // omit the comparison: a finished migration has passed every check
	}
	a.Show(render.Facts(done, rest))
	if len(result.Observed) > 0 {
		a.Fact("observed_now", result.Observed)
		a.Show(render.Facts(screen.Pairs("Current state"), result.Observed))
	}
}

// migrationSummary describes a finished migration or rollback, and deletes from facts the entries
// that it covers.
func migrationSummary(facts map[string]string, downtime time.Duration) screen.Table {
	commits := fact.Cursor(facts) // every migration and rollback records the cursor
	data := human.Count(commits, "commit") + " verified"
	if later := facts["exported_transactions"]; later != "" {
		data += ", " + later + " made since the migration"
	}
	t := screen.Pairs("", human.DataLabel, data, "Downtime", human.Duration(downtime))
	for _, name := range []string{"authority", "cursor", "copied_through", "exported_transactions", "outage_ms"} {
		delete(facts, name)
	}
	return t
}
