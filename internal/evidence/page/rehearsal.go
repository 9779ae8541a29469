package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/parity"
)

// rehearsalDetails is the data of the tables below a rehearsal's key figures and timeline.
type rehearsalDetails struct {
	*evidence.Rehearsal
	Checks    []evidence.CheckVerdict // the worst first
	Parity    []parityRow
	Commands  []commandRow
	Plantings plantedTable
	Plots     []plot
	// LaterHolds are those that the real move or its rollback will raise.
	LaterHolds []findings.Omission
	// Changes are what LoopX answers differently from Markdown files and from a store, under ChangeLabel.
	Changes     []problem
	ChangeLabel string
	// Unrated says that no import took long enough for its rate to be measured.
	Unrated bool
}

// plantedTable has one row for each planted difference and one column for each store.
type plantedTable struct {
	Arms []string
	Rows []plantedRow
}

type plantedRow struct {
	Name  string
	Cells []plantedCell
}

type plantedCell struct {
	Arm, Text string
	Missed    bool
}

func buildRehearsalSection(r *evidence.Rehearsal) (part, error) {
	result, _ := r.Judge()
	p := part{ID: "rehearsal", Title: "Rehearsal for " + r.GoalID, Badge: string(result), Kind: needsReview}
	switch result {
	case evidence.Passed:
		p.Kind = good
	case evidence.Failed:
		p.Kind = bad
	}
	if r.Environment.LoopX == "" {
		p.Badge += " without LoopX"
		if p.Kind == good {
			p.Kind = needsReview
		}
	}
	var targets []string
	for _, kind := range r.Plan.Targets {
		targets = append(targets, storeNameWithArticle(kind))
	}
	p.Summary = fmt.Sprintf("The move from %s to %s was tried on copies.", storeNameWithArticle(r.Plan.SourceKind), formatList(targets))
	switch {
	case r.Source.Meanwhile > 0:
		p.Summary += " Agents made " + pluralize(r.Source.Meanwhile, "commit") +
			" to the real Goal meanwhile. Nothing else changed it."
	case r.Source.LeftAlone():
		p.Summary += " The real Goal was not touched."
	}
	for _, arm := range r.Arms {
		if rendering := findings.DescribeRendering(r, arm); rendering != "" {
			p.Summary += " The Markdown files were " + rendering + ", so they are not an independent baseline."
		}
		if arm.Added {
			p.Summary += " A copy in " + storeNameWithArticle(arm.Kind) + " was added to compare receipts and scans."
		}
	}
	if outcomes := findings.WorkloadOutcomes(r.Workload); outcomes != "" {
		p.Summary += " Each copy ran " + outcomes + "."
	}
	if probes := findings.SummarizeProbes(r); probes != "" {
		p.Summary += " " + probes + "."
	}
	for _, policy := range findings.ListChangedPolicies(r) {
		p.Summary += " A policy has changed: " + policy + "."
	}
	p.About = fmt.Sprintf("%s, %s UTC, planned at cursor %s", r.RehearsalID, formatTime(r.StartedAt), r.Plan.Cursor)
	d := &rehearsalDetails{Rehearsal: r, Checks: slices.Clone(r.Verdicts), Plantings: buildPlantedDifferencesTable(r)}
	slices.SortStableFunc(d.Checks, func(a, b evidence.CheckVerdict) int { return cmp.Compare(verdictSortOrder(a), verdictSortOrder(b)) })
	d.Parity = buildParityRows(r)
	d.Commands = buildCommandRows(r)
	for i, check := range d.Checks { // the table of commands has these notes
		d.Checks[i].Notes = slices.DeleteFunc(slices.Clone(check.Notes), func(note string) bool {
			return strings.HasPrefix(note, findings.RanCommand)
		})
	}
	p.Rehearsal = d
	p.addChanges(r)
	p.Problems = rehearsalProblems(r)
	for _, a := range r.Accepted {
		p.addAcceptedHold(accepted{What: a.ID, By: a.Owner}, pluralize(a.Used, "difference"))
	}
	left := findings.ListOmissions(r)
	d.LaterHolds = slices.Concat(left.ResolveFirst, left.AcceptLater)
	for _, o := range left.NotChecked {
		p.Unchecked = append(p.Unchecked, unchecked{What: []string{o.Title}, Why: o.Why()})
	}
	p.Pictures = rehearsalTimelines(r)
	p.setKeyFigures(longestRehearsedStall(r))
	return p, d.addPlots(r)
}

// addChanges lists the changes that a rehearsal has named. The reader has to judge them, so the page is not green.
func (p *part) addChanges(r *evidence.Rehearsal) {
	p.Rehearsal.ChangeLabel = findings.ChangeLabel(r.Plan.SourceKind)
	for _, change := range findings.ListChanges(r) {
		p.Rehearsal.Changes = append(p.Rehearsal.Changes, problem{What: change, Kind: needsReview})
	}
	if p.Kind == good && len(p.Rehearsal.Changes) > 0 {
		p.Kind = needsReview
		p.Badge += " with changes"
	}
}

func verdictSortOrder(c evidence.CheckVerdict) int {
	switch {
	case c.Outcome == parity.Failed:
		return 0
	case c.Outcome == parity.Differs && c.Accepted < c.Total:
		return 1
	case c.Outcome == parity.Differs:
		return 2
	case c.Outcome == parity.NotCompared:
		return 3
	}
	return 4
}

// phaseNames explains the phases whose stored names are no plain words.
var phaseNames = map[string]string{
	"loopx":                "LoopX's commands",
	"loopx_store":          "LoopX's store code",
	"loopx_after_rollback": "LoopX after rollback",
	"loopx_probes":         "wrong and repeated requests",
	"readers":              "LoopX's readers",
	"witness":              "independent reader",
}

func rehearsalTimelines(r *evidence.Rehearsal) []timeline {
	var spans []span
	for _, p := range r.Phases {
		spans = append(spans, span{
			Lane:   p.Arm,
			Name:   cmp.Or(phaseNames[p.Name], p.Name),
			Start:  p.StartMillis,
			Took:   p.DurationMillis,
			Failed: p.Failed || findings.FoundIn(r, p),
		})
	}
	for _, s := range r.Stalls {
		note := s.Phase
		if s.PredictedMillis > 0 {
			note += "; " + formatMillis(s.PredictedMillis) + " expected"
		}
		spans = append(spans, span{Lane: s.Arm, Name: "downtime", Note: note, Start: s.StartMillis, Took: s.DurationMillis, Frozen: true, Failed: exceedsLimit(s)})
	}
	return buildTimelines(spans, r.StartedAt)
}

// exceedsLimit reports whether writers waited for longer than was allowed.
func exceedsLimit(s evidence.Stall) bool {
	return s.BudgetMillis > 0 && s.DurationMillis > s.BudgetMillis
}

func longestRehearsedStall(r *evidence.Rehearsal) fact {
	if len(r.Stalls) == 0 {
		return fact{Value: "none", Note: "no copy got that far", Kind: needsReview}
	}
	s := slices.MaxFunc(r.Stalls, func(a, b evidence.Stall) int { return cmp.Compare(a.DurationMillis, b.DurationMillis) })
	f := fact{Value: formatMillis(s.DurationMillis), Note: storeName(s.Arm) + ", " + s.Phase, Kind: neutral}
	if exceedsLimit(s) {
		f.Kind = bad
	}
	return f
}

// rehearsalProblems returns the reasons why a rehearsal did not pass.
func rehearsalProblems(r *evidence.Rehearsal) (all []problem) {
	const sourceChanged = "the real Goal changed while it was rehearsed"
	for _, c := range findings.Causes(r) {
		var lines []string
		for _, line := range c.Lines {
			lines = append(lines, line[0]+": "+line[1])
		}
		all = append(all, problem{"Difference: " + c.Title, "", strings.Join(lines, "\n"), bad})
	}
	for _, p := range r.Planted {
		if !p.Found {
			all = append(all, problem{"planted " + codeToWords(p.Name) + " was not found", joinNonEmpty(", ", storeName(p.Arm), formatCursor(p.Cursor)), "the checks prove nothing for this store", bad})
		}
	}
	for _, p := range r.Phases {
		switch {
		case findings.OfSource(p) && p.Differs:
			all = append(all, problem{sourceChanged, "", findings.OfPhase(r, p), bad})
		case findings.OfSource(p):
			all = append(all, problem{sourceChanged, "", findings.OfPhase(r, p), needsReview})
		case p.Failed:
			all = append(all, problem{"Failed: " + p.Name + " of arm " + p.Arm, "", findings.OfPhase(r, p), bad})
		}
	}
	for _, s := range r.Stalls {
		if exceedsLimit(s) {
			all = append(all, problem{"the downtime was longer than allowed", storeName(s.Arm) + ", " + s.Phase, formatMillis(s.DurationMillis) + " instead of " + formatMillis(s.BudgetMillis), needsReview})
		}
	}
	for _, w := range r.WayBack {
		if !w.Proved && !w.NotCompared {
			all = append(all, problem{"the rollback was not verified", storeName(w.Arm), "", bad})
		}
	}
	all = append(all, unrefusedWrites(r.Probes)...)
	if !r.Source.LeftAlone() && !slices.ContainsFunc(r.Phases, findings.OfSource) { // results of earlier releases name no file
		all = append(all, problem{sourceChanged, "", "digest " + abbreviate(r.Source.TreeBefore) + " before, " + abbreviate(r.Source.TreeAfter) + " after", bad})
	}
	for _, lacks := range r.Lacks() {
		all = append(all, problem{lacks, "", "", needsReview})
	}
	return all
}

func joinStoreNames(arms []string) string {
	names := make([]string, len(arms))
	for i, arm := range arms {
		names[i] = storeName(arm)
	}
	return strings.Join(names, ", ")
}

func buildPlantedDifferencesTable(r *evidence.Rehearsal) (table plantedTable) {
	cells := map[string]map[string]plantedCell{}
	var names []string
	for _, p := range r.Planted {
		if !slices.Contains(table.Arms, p.Arm) {
			table.Arms = append(table.Arms, p.Arm)
		}
		if cells[p.Name] == nil {
			cells[p.Name] = map[string]plantedCell{}
			names = append(names, p.Name)
		}
		cell := plantedCell{Arm: p.Arm, Text: "found"}
		if p.Name == "nothing" {
			cell.Text = "no difference"
		}
		if !p.Found {
			cell.Text, cell.Missed = "MISSED", true
		}
		cells[p.Name][p.Arm] = cell
	}
	for _, name := range names {
		row := plantedRow{Name: codeToWords(name)}
		for _, arm := range table.Arms {
			cell, there := cells[name][arm]
			if !there {
				cell = plantedCell{Arm: arm, Text: unplantedCellText(r, name, arm)}
			}
			row.Cells = append(row.Cells, cell)
		}
		table.Rows = append(table.Rows, row)
	}
	return table
}

// unplantedCellText distinguishes a difference that could not be planted from one that does not apply to the store.
func unplantedCellText(r *evidence.Rehearsal, name, arm string) string {
	if slices.ContainsFunc(r.NotChecked, func(n evidence.NotChecked) bool { return n.What == notchecked.PlantedDifference(name, arm) }) {
		return "not planted"
	}
	return "–"
}
