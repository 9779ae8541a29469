package output

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// describeFinishedMigrationStep says what a single migration step achieved, and deletes from facts
// the entries that it used. It chooses the sentence by phase, so that resume says the same as the
// command that it finishes.
func (l Lines) describeFinishedMigrationStep(command string, phase manifest.Phase, facts map[string]string) string {
	goal := cmp.Or(l.Goal, "the Goal")
	steps := []string{request.CommandFreeze, request.CommandImport, request.CommandCompare, request.CommandAbort, request.CommandResume}
	switch {
	case !slices.Contains(steps, command) || fact.HasMoved(facts):
	case phase == manifest.PhaseAborted && fact.Authority(facts).Called() != "":
		defer delete(facts, "authority")
		return "Aborted the move; " + goal + " stays in " + fact.Authority(facts).Called() + "."
	case command == request.CommandAbort && phase == manifest.PhasePromoted:
		return "Aborted the rollback of " + goal + "."
	case fact.HasCopied(facts):
		return "Copied " + goal + "."
	case !fact.HasCursor(facts):
	case phase == manifest.PhaseFrozen:
		return "Froze " + goal + "."
	case phase == manifest.PhaseVerified || command == request.CommandCompare:
		return "The copy of " + goal + " matches."
	}
	return "Finished " + command + " of " + goal + "."
}

// comparisonTables shows the verdict of a comparison and where the stores differ. With details it
// lists every check.
func (l Lines) comparisonTables(r parity.Report, details bool) []screen.Table {
	tables := render.Parity(r)
	if details {
		return tables
	}
	var arms, failed []string
	for _, arm := range r.Arms {
		arms = append(arms, render.Arm(arm))
	}
	for _, c := range r.Checks {
		if c.Outcome == parity.Differs || c.Outcome == parity.Failed {
			failed = append(failed, string(c.Name))
		}
	}
	stores := "The stores of " + cmp.Or(l.Goal, "the Goal")
	titles := map[parity.Verdict]string{parity.Qualified: stores + " match.", parity.Drifted: stores + " differ.",
		parity.InsufficientEvidence: stores + " show no difference, but too little was compared."}
	operations := ""
	if c := r.Coverage; c.Since != 0 {
		operations = fmt.Sprintf("%d, made after commit %s", c.Operations, c.Since)
	} else if c.Operations != 0 {
		operations = fmt.Sprint(c.Operations)
	}
	if len(failed) > 0 && r.Readable != "" {
		failed[len(failed)-1] += " (--details)"
	}
	summary := screen.Pairs(titles[r.Verdict], "History", render.CommonHistory(r), "Operations", operations, "Failed", strings.Join(failed, ", "),
		"Todos", nameDifferingTodos(r), "Missing events", strings.Join(r.Coverage.MissingEventKinds, ", "))
	summary.Rows = append(render.ParitySummary(arms, r.Checks).Rows, summary.Rows...)
	if r.Readable != "" {
		return []screen.Table{summary, render.FirstDifference(r.Readable)}
	}
	return append([]screen.Table{summary}, tables[2:]...) // skip the tables of arms and checks, and keep the differences
}

// mergeComparisonIntoPreview makes one table of a comparison and of the plan that records it, whose title names the
// stores.
func (a *Answer) mergeComparisonIntoPreview(r parity.Report, preview screen.Table) {
	summary := &a.Tables[0]
	summary.Title = preview.Title
	isMarkdown := func(arm parity.ArmFacts) bool { return arm.Kind == authority.KindLegacy }
	if r.Verdict == parity.Qualified && slices.ContainsFunc(r.Arms, isMarkdown) {
		summary.Rows = render.ParityWithMarkdown().Rows
	}
	summary.Rows = append(summary.Rows, preview.Rows...)
}

// nameDifferingTodos names the first Todos whose record or lease differs between the heads.
func nameDifferingTodos(r parity.Report) string {
	const most = 3
	var todos []string
	for _, d := range r.Check(parity.CheckHead).Differences {
		if d.TodoID != "" && !slices.Contains(todos, d.TodoID) {
			todos = append(todos, d.TodoID)
		}
	}
	if len(todos) > most {
		return strings.Join(todos[:most], ", ") + " and more"
	}
	return strings.Join(todos, ", ")
}
