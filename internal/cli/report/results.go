package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/selftest/qualify"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The kinds of evidence. The first two are also the names of their digests in a manifest's step.
const (
	kindRehearsal     = "rehearsal"
	kindQualification = "qualification"
	kindComparison    = "comparison"
	kindLoopXCheck    = "loopx_check"
	kindSoak          = "soak"
)

// The states of an item.
const (
	passed      = "passed"
	failed      = "failed"
	missing     = "missing"
	notIncluded = "not_included"
	scheduled   = "scheduled"
)

// The details of items that are simply absent, which a summary leaves out.
const (
	noneGiven       = "none was given"
	noneAttached    = "none is attached"
	noneOnRecord    = "none is on record"
	noCheckOnRecord = "none is on record for the installed LoopX"
	notYetPromoted  = "it runs after a promotion"
)

type item = evidence.ChecklistItem

// ChecklistTable shows the items on a terminal.
func ChecklistTable(items []evidence.ChecklistItem) screen.Table {
	table := screen.Table{Title: "Evidence of the promotion", Head: []string{"what", "state", "details"}}
	for _, i := range items {
		table.Add(i.Cells()...)
	}
	return table
}

// SummarizeChecklist has one row for the items that passed, and one for those that are absent. Any other item has a row with
// its details.
func SummarizeChecklist(items []evidence.ChecklistItem) []screen.Row {
	var passing, absent []string
	var others screen.Table
	for _, i := range items {
		switch cells := i.Cells(); {
		case i.State == passed:
			passing = append(passing, cells[0])
		case slices.Contains([]string{noneGiven, noneAttached, noneOnRecord, noCheckOnRecord, notYetPromoted}, i.Detail):
			absent = append(absent, cells[0])
		default:
			others.Mark(i.State == failed, human.Label(i.State), cells[0]+": "+cells[2])
		}
	}
	lists := screen.Pairs("", "Passed", strings.Join(passing, ", "), "Missing", strings.Join(absent, ", "))
	return append(lists.Rows, others.Rows...)
}

func describeRehearsal(r *evidence.Rehearsal) item {
	var arms []string
	for _, arm := range r.Arms {
		arms = append(arms, arm.Name)
	}
	workload := "workload " + r.Workload.Name
	if outcomes := findings.WorkloadOutcomes(r.Workload); outcomes != "" {
		workload += " (" + outcomes + ")"
	}
	parts := []string{"arms " + cmp.Or(strings.Join(arms, ", "), "none"), workload, "without LoopX"}
	if r.Environment.LoopX != "" {
		parts[2] = "LoopX " + r.Environment.LoopX
	}
	comparedReceipts := func(v evidence.CheckVerdict) bool { return v.Check == "receipts" && v.Compared > 0 }
	if !slices.ContainsFunc(r.Verdicts, comparedReceipts) { // a result of version 1 could still pass
		parts = append(parts, "no receipt was compared")
	}
	if changes := findings.ListChanges(r); len(changes) > 0 {
		parts = append(parts, human.Count(len(changes), "named change"))
	}
	i := item{Evidence: kindRehearsal, State: string(r.Result), Detail: strings.Join(parts, "; ")}
	if r.Result == evidence.Incomplete {
		i.State = missing
		i.Detail = "incomplete; " + i.Detail
	}
	return i
}

// describeQualification judges a ledger's budgets again, as qualify does. qualify.Named has validated the text.
func describeQualification(text []byte) item {
	i := item{Evidence: kindQualification, State: missing, Detail: "its file cannot be read"}
	var ledger qualify.Ledger
	if err := json.Unmarshal(text, &ledger); err != nil {
		return i
	}
	ledger.Judge()
	measured := len(ledger.Budgets) - ledger.Count(qualify.Missing)
	exceeded := ledger.Count(qualify.Failed)
	i.Detail = fmt.Sprintf("%s; %d of %d budgets measured, %d exceeded",
		ledger.Profile.Store, measured, len(ledger.Budgets), exceeded)
	i.State = string(ledger.Result)
	return i
}

// markUnsuitable adds why a result does not count for the promotion. One that failed stays failed.
func markUnsuitable(i item, why string) item {
	if i.State == passed {
		i.State = missing
	}
	i.Detail = why + "; " + i.Detail
	return i
}

// markChangedSince fails a comparison that passed before one of its stores, "source" or "copy", was changed.
func markChangedSince(comparison item, store string) item {
	if comparison.State == passed {
		comparison.State = failed
		comparison.Detail = "the " + store + " has changed since; " + comparison.Detail
	}
	return comparison
}

func describeSoak(r *soak.Report) item {
	i := item{Evidence: kindSoak, State: missing}
	switch r.Verdict {
	case soak.SoakPassed:
		i.State = passed
	case soak.SoakFailed:
		i.State = failed
	}
	ran := human.Duration(time.Duration(r.Elapsed * float64(time.Second)))
	i.Detail = fmt.Sprintf("%s; %s after %s of real time, with %s",
		r.Store.Called(), r.Verdict, ran, human.Count(r.Operations, "operation"))
	return i
}

// describeComparison describes the last comparison that a manifest records. m may be nil.
func describeComparison(m *manifest.Manifest) item {
	i := item{Evidence: kindComparison, State: missing, Detail: noneOnRecord}
	if m == nil || len(m.Verdicts) == 0 {
		return i
	}
	last := m.Verdicts[len(m.Verdicts)-1]
	i.State = failed
	if last.Passed {
		i.State = passed
	}
	i.Detail = describeCompared(m.Source.Kind, m.Retained != nil)
	if m.Target.Kind == authority.KindLegacy {
		i.Detail = "Todos and leases, and the archived history"
	}
	if m.Source.Kind != authority.KindLegacy {
		i.Detail += " through cursor " + last.Cursor.String()
	}
	if m.Source.Cursor > last.Cursor && m.Promotion != nil {
		i.Detail += "; " + human.Count(m.Source.Cursor-last.Cursor, "later commit") + " by digest"
	}
	hasFailed := func(v manifest.Verdict) bool { return !v.Passed }
	if last.Passed && slices.ContainsFunc(m.Verdicts, hasFailed) {
		i.Detail += "; an earlier comparison failed"
	}
	return i
}

func describeCompared(source authority.Kind, hasArchive bool) string {
	switch {
	case source != authority.KindLegacy:
		return "heads, receipts and scans"
	case hasArchive:
		return "Todos and leases, and the receipts retained from an earlier store"
	}
	return "Todos and leases; Markdown files have no receipts"
}
