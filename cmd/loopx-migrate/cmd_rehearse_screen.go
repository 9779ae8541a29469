package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/parity"
)

// The labels of the rows that the demo leaves out.
const (
	acceptLaterLabel = "Accept later"
	notCheckedLabel  = "Not checked"
)

// rehearsalSummary summarizes a rehearsal on one screen, however many arms, checks and holds it has. With
// details it lists every cause of a failure.
func rehearsalSummary(r *evidence.Rehearsal, details bool) screen.Table {
	var t screen.Table
	add := func(label, text string) { t.Rows = append(t.Rows, screen.Pairs("", label, text).Rows...) }
	const mostCauses = 2
	causes := findings.Causes(r)
	for i, c := range causes {
		if i == mostCauses && !details {
			add("Differences", fmt.Sprintf("%d more, of other causes (--details)", len(causes)-i))
			break
		}
		add("Difference", c.Title)
		for _, line := range c.Lines {
			add("  "+line[0], line[1])
		}
	}
	for _, p := range r.Phases {
		switch {
		case findings.OfSource(p):
			add("Source", findings.OfPhase(r, p))
		case p.Failed:
			add("Failed", p.Name+" of arm "+storename.ForPeople(p.Arm))
			add("  error", findings.OfPhase(r, p))
		}
	}
	listChanges := findings.SummarizeChanges
	if details {
		listChanges = findings.ListChanges
	}
	for _, change := range listChanges(r) {
		add(findings.ChangeLabel(r.Plan.SourceKind), change)
	}
	for _, policy := range findings.ListChangedPolicies(r) {
		add("Policy", policy)
	}
	for _, arm := range r.Arms {
		add(render.StoreName(arm.Kind), armSummary(r, arm))
	}
	add("Workload", summarizeWorkload(r, details))
	t.Rows = append(t.Rows, refusedOperations(r.Refused, details).Rows...)
	if r.Result == evidence.Passed {
		t.Rows = append(t.Rows, parityTable(r).Rows...)
	}
	if details {
		add("Refusals", findings.DescribeProbes(r))
	} else {
		add("Refusals", findings.SummarizeProbes(r))
	}
	add("Checks", summarizePassedChecks(r))
	weaknesses, inAdapter := findings.KnownWeaknesses(r)
	if details {
		weaknesses = append(weaknesses, inAdapter...)
	}
	for _, weakness := range weaknesses {
		add("Note", weakness)
	}
	add("Excused", joinFirstDistinct(noteworthyExceptions(r)))
	t.Rows = append(t.Rows, summarizeUnchecked(r).Rows...)
	return t
}

// summarizeWorkload counts the operations. It leaves out the refused ones where all is well: a workload has wrong
// operations on purpose, and their count would read as a fault.
func summarizeWorkload(r *evidence.Rehearsal, details bool) string {
	w := r.Workload
	if details || w.Outcomes == nil || r.Result != evidence.Passed || len(r.Refused) > 0 {
		return findings.WorkloadOutcomes(w)
	}
	var total uint64
	for _, n := range w.Operations {
		total += n
	}
	return fmt.Sprintf("%s, %d of which changed the copies", human.Count(total, "operation"), w.Outcomes.Applied)
}

// summarizeUnchecked has the rows for what a rehearsal left out.
func summarizeUnchecked(r *evidence.Rehearsal) (t screen.Table) {
	var refused []string
	for _, n := range r.NotChecked {
		switch {
		case n.What == notchecked.ShadowCapture:
			t.Add("Shadow", n.Why)
		case n.What == notchecked.TargetFormat:
			t.Add("Format", n.Why)
		case notchecked.IsUnfinishedArchive(n.What):
			t.Add(human.WarningLabel, n.Why)
		case n.Kind == evidence.UncheckedCommand && n.Required && r.Result == evidence.Passed:
			refused = append(refused, n.Command)
		}
	}
	if len(refused) > 0 {
		t.Add(human.WarningLabel,
			"these commands of LoopX could not be checked, and --details says why: "+joinFirstDistinct(refused))
	}
	omissions := findings.ListOmissions(r)
	lists := screen.Pairs("",
		"Resolve first", joinTitles(omissions.ResolveFirst),
		acceptLaterLabel, joinTitles(omissions.AcceptLater),
		notCheckedLabel, nameParticularOmissions(omissions.NotChecked))
	t.Rows = append(t.Rows, lists.Rows...)
	return t
}

// nameParticularOmissions names what only this rehearsal has left out, and counts what most do.
func nameParticularOmissions(all []findings.Omission) string {
	const mostTitles = 5
	var parts []string
	var values, usual uint64
	for _, o := range all {
		switch o.Weight {
		case findings.Usual:
			usual++
		case findings.OfValue:
			values++
		default:
			parts = append(parts, o.Title)
		}
	}
	if len(parts) == len(all) && len(all) <= 1 {
		return joinTitles(all)
	}
	if more := len(parts) - mostTitles; more > 0 {
		parts = append(parts[:mostTitles], human.Count(more, "more item"))
	}
	if values > 0 {
		parts = append(parts, human.Count(values, "value")+" collapsed or omitted in Markdown")
	}
	if usual > 0 {
		parts = append(parts, human.Count(usual, "minor check"))
	}
	return strings.Join(parts, "; ") + " (--details)"
}

func joinTitles(omissions []findings.Omission) string {
	var titles []string
	for _, o := range omissions {
		titles = append(titles, o.Title)
	}
	return strings.Join(titles, "; ")
}

func gapsTable(gaps []evidence.NotChecked) screen.Table {
	const most = 5
	t := screen.Table{Title: "Also required by --strict, and not checked"}
	for _, gap := range gaps[:min(most, len(gaps))] {
		t.Add(gap.What, gap.Why)
	}
	if len(gaps) > most {
		t.Add(fmt.Sprintf("%d more", len(gaps)-most), "--details lists them")
	}
	return t
}

// refusedOperations lists the refused lines of a workload file, and warns once of each unknown field.
func refusedOperations(all []evidence.RefusedOperation, details bool) (t screen.Table) {
	const most = 10
	for i, o := range all {
		if i == most && !details {
			t.Add("Refused", fmt.Sprintf("%d more (--details)", len(all)-i))
			break
		}
		why := cmp.Or(o.Detail, "the store refused it")
		t.Add("Refused", fmt.Sprintf("line %d, %s: %s (%s)", o.Line, o.Verb, why, o.Reason))
	}
	const warning = "line %d names the field %q, which no operation can set; the manual lists the fields under Workloads"
	isNamed := map[string]bool{}
	for _, o := range all {
		for _, field := range o.UnknownFields {
			if !isNamed[field] {
				t.Add(human.WarningLabel, fmt.Sprintf(warning, o.Line, field))
			}
			isNamed[field] = true
		}
	}
	return t
}

func rehearsalHolds(holds []hold.Hold) screen.Table {
	return render.Kinds("Holds that stop the rehearsal", holds)
}

// noteworthyExceptions lists the excused differences in LoopX's answers, without those that most rehearsals have.
func noteworthyExceptions(r *evidence.Rehearsal) (all []string) {
	for _, v := range r.Verdicts {
		for _, note := range v.Notes {
			if check.IsNoteworthy(note) {
				all = append(all, strings.TrimPrefix(note, check.ExceptionPrefix))
			}
		}
	}
	return all
}

// parityTable has the counts of the first comparison; a later one repeats its questions for another arm. It leaves
// out the row of the arms, since each has a row of its own.
func parityTable(r *evidence.Rehearsal) screen.Table {
	var checks []parity.Check
	isCounted := map[string]bool{}
	for _, v := range r.Verdicts {
		if v.By == "parity" && !isCounted[v.Check] {
			isCounted[v.Check] = true
			checks = append(checks, parity.Check{
				Name:     parity.CheckName(v.Check),
				Outcome:  v.Outcome,
				Compared: v.Compared,
				Total:    v.Total,
			})
		}
	}
	return render.ParitySummary(nil, checks)
}

// summarizePassedChecks counts the checks that passed, by the program that made them.
func summarizePassedChecks(r *evidence.Rehearsal) string {
	var passed, byLoopX int
	for _, v := range r.Verdicts {
		if v.Outcome != parity.Equal {
			continue
		}
		passed++
		if v.By == "loopx" {
			byLoopX++
		}
	}
	if byLoopX == 0 {
		return fmt.Sprintf("%d passed", passed) // the row "Not checked" names LoopX
	}
	return fmt.Sprintf("%d passed: %d by LoopX and %d by loopx-migrate", passed, byLoopX, passed-byLoopX)
}

func armSummary(r *evidence.Rehearsal, arm evidence.RehearsedArm) string {
	var parts []string
	switch rendering := findings.DescribeRendering(r, arm); {
	case rendering != "":
		parts = append(parts, rendering, "for comparison")
	case arm.Kind == r.Plan.SourceKind && !slices.Contains(r.Plan.Targets, arm.Kind):
		parts = append(parts, "not migrated, for comparison")
	case arm.Added:
		parts = append(parts, "added to compare receipts and scans")
	case arm.Transactions > 0:
		parts = append(parts, human.Count(arm.Transactions, "commit"))
	}
	if arm.Kind == authority.KindPostgreSQL && arm.Format != "" {
		parts = append(parts, "format "+storeops.FormatName(arm.Format))
	}
	for _, s := range r.Stalls {
		if s.Arm == arm.Name && s.Phase != "rollback" && !arm.Added {
			parts = append(parts, "downtime "+human.Duration(time.Duration(s.DurationMillis)*time.Millisecond))
		}
	}
	for _, rollback := range r.WayBack {
		if rollback.Arm == arm.Name {
			parts = append(parts, "rollback "+findings.OfRollback(rollback))
		}
	}
	return strings.Join(parts, ", ")
}

// joinFirstDistinct lists the first distinct items, and says if there are more.
func joinFirstDistinct(items []string) string {
	const most = 5
	var distinct []string
	for _, item := range items {
		if len(distinct) <= most && !slices.Contains(distinct, item) {
			distinct = append(distinct, item)
		}
	}
	if len(distinct) > most {
		distinct[most] = "and more (--details)"
	}
	return strings.Join(distinct, "; ")
}
