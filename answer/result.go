package answer

import (
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

// Result words what a command of the flow has done, or would do. Details lists each hold.
func (l Lines) Result(r cutover.Request, result cutover.Result, details bool) *Answer {
	a := &Answer{Command: r.Command, Status: result.Status}
	l.Lead(a, result.Next, result.Idle)
	a.Fact("operation_id", r.OperationID, "migration_id", result.MigrationID, "phase", string(result.Phase))
	if result.Report != nil {
		a.Fact("report", *result.Report)
		a.Show(view.Parity(*result.Report)...)
	}
	if result.Plan != nil {
		a.Fact("plan", result.Plan, "plan_digest", result.PlanDigest)
		a.Show(view.Plan(*result.Plan, result.PlanDigest, details)...)
		a.Show(notes(a, result.Plan.Notes))
		a.Sentence = "This was a preview. Nothing was changed."
		return a
	}
	if result.Command == "" {
		return a // refused before there was anything to say
	}
	a.Fact("result", result.Facts)
	a.Sentence = fmt.Sprintf("%s is done and proved; its outcome is stored under %s.", r.Command, r.OperationID)
	if through := result.Facts["copied_through"]; r.Follow && through != "" {
		a.Sentence = fmt.Sprintf("Stopped. The copy is proved through cursor %s, %s behind the source. The same line goes on from there.", through, result.Facts["behind"])
	}
	if result.Status == "replayed" {
		a.Sentence = fmt.Sprintf("%s had been done already: this is its stored outcome, and nothing else was done.", r.Command)
		a.Fact("replayed", true)
	}
	done := screen.Pairs(strings.ToUpper(result.Status)+" "+result.Command, "migration", result.MigrationID,
		"operation", result.OperationID, "phase", string(result.Phase))
	a.Show(view.Facts(done, result.Facts), notes(a, result.Notes))
	if len(result.Observed) > 0 {
		a.Fact("observed_now", result.Observed)
		a.Show(view.Facts(screen.Pairs("OBSERVED now"), result.Observed))
	}
	return a
}

// notes adds notes to the facts and returns their rows.
func notes(a *Answer, all []cutover.Note) (rows screen.Table) {
	for _, note := range all {
		rows.Add(note.Label, note.Text)
	}
	if len(all) > 0 {
		a.Fact("notes", all)
	}
	return rows
}
