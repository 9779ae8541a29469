package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/stores/serverformat"
	"github.com/loopx-project/loopx-migrate/internal/verify/failures"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/view"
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
	causes := failures.Causes(r)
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
		case failures.OfSource(p):
			add("Source", failures.OfPhase(r, p))
		case p.Failed:
			add("Failed", p.Name+" of arm "+p.Arm)
			add("  error", failures.OfPhase(r, p))
		}
	}
	for _, arm := range r.Arms {
		add(wording.Store(arm.Kind), armSummary(r, arm))
	}
	add("Workload", failures.WorkloadOutcomes(r.Workload))
	t.Rows = append(t.Rows, refusedOperations(r.Refused, details).Rows...)
	if r.Result == evidence.Passed {
		t.Rows = append(t.Rows, parityTable(r).Rows...)
	}
	add("Checks", summarizePassedChecks(r))
	weaknesses, inAdapter := failures.KnownWeaknesses(r)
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

// summarizeUnchecked has the rows for what a rehearsal left out. Only --details lists what every rehearsal does.
func summarizeUnchecked(r *evidence.Rehearsal) screen.Table {
	var holds, refused, unchecked []string
	shadow := ""
	for _, n := range r.NotChecked {
		code, isHold := notchecked.HoldCode(n.What)
		command, isCommand := notchecked.CutCommand(n.What)
		switch {
		case isHold:
			holds = append(holds, describeIgnoredHold(code))
		case n.What == notchecked.ShadowCapture:
			shadow = n.Why
		case isCommand && n.Required && r.Result == evidence.Passed:
			refused = append(refused, command)
		case isCommand && !n.Required && strings.HasPrefix(command, "task-lease "):
			unchecked = append(unchecked, "LoopX's commands for leases")
		case isCommand:
			unchecked = append(unchecked, "loopx "+command)
		case !notchecked.IsPlantedDifference(n.What) && n.What != notchecked.OtherCommands:
			unchecked = append(unchecked, describeUnchecked(n.What))
		}
	}
	warning := ""
	if len(refused) > 0 {
		warning = "these commands of LoopX could not be checked, and --details says why: " + joinFirstDistinct(refused)
	}
	return screen.Pairs("", screen.WarningLabel, warning, "Shadow", shadow,
		acceptLaterLabel, joinFirstDistinct(holds), notCheckedLabel, joinFirstDistinct(unchecked))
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
				t.Add(screen.WarningLabel, fmt.Sprintf(warning, o.Line, field))
			}
			isNamed[field] = true
		}
	}
	return t
}

// uncheckedDescriptions explains the entries of not_checked that most rehearsals have. Scripts select entries by these
// names, so the result keeps them.
var uncheckedDescriptions = map[string]string{
	"LoopX on the file copy of arm source":                       "LoopX's reading of the journal",
	"LoopX on the file copy of arm file":                         "LoopX's reading of the journal",
	"handoff mode legacy":                                        "the old rules for claims, which the move replaces",
	"filtered Todo lists of two stores without their state file": "Todo filters without the Markdown file",
	"order of the Todos of arms legacy and file":                 "the order of the Todos",
	"order of the Todos of arms legacy and sqlite":               "the order of the Todos",
	"order of the Todos of arms legacy and postgresql":           "the order of the Todos",
	"work of LoopX on arm file":                                  "LoopX's writes to the journal",
	"work of LoopX on arm legacy":                                "LoopX's writes to Markdown",
}

func describeUnchecked(name string) string {
	if strings.HasPrefix(name, "task_class of ") { // a count follows
		return "inferred task classes"
	}
	return cmp.Or(uncheckedDescriptions[name], name)
}

// usualHoldDescriptions says when the holds that most rehearsals ignore apply, which the catalogue leaves to the context.
var usualHoldDescriptions = map[string]string{
	loopx.LegacyReadOnly:      "after a rollback, LoopX 2 cannot write to Markdown",
	"receipts_not_replayable": "a rollback moves receipts to an archive",
	serversetup.NeedsHook:     "LoopX needs a hook to reach PostgreSQL",
}

// describeIgnoredHold says what the owner will be asked to accept in the real cutover or rollback.
func describeIgnoredHold(code string) string {
	meaning, _, _ := strings.Cut(reason.Of(code).Meaning, ". ")
	return cmp.Or(usualHoldDescriptions[code], strings.TrimSuffix(meaning, "."), code)
}

func rehearsalHolds(holds []hold.Hold) screen.Table {
	return view.Kinds("Holds that stop the rehearsal", holds)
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
			checks = append(checks, parity.Check{Name: parity.CheckName(v.Check), Outcome: v.Outcome, Compared: v.Compared, Total: v.Total})
		}
	}
	return wording.Parity(nil, checks)
}

// summarizePassedChecks counts the checks that passed, and how many of them ran LoopX's commands or its store
// code.
func summarizePassedChecks(r *evidence.Rehearsal) string {
	var passed, commands, storeCode int
	for _, v := range r.Verdicts {
		if v.Outcome != parity.Equal {
			continue
		}
		passed++
		if v.By == "loopx" && strings.HasPrefix(v.Check, failures.StoreChecks) {
			storeCode++
		} else if v.By == "loopx" {
			commands++
		}
	}
	if commands+storeCode == 0 {
		return fmt.Sprintf("%d passed", passed) // the row "Not checked" names LoopX
	}
	return fmt.Sprintf("%d passed, %d of them by LoopX's commands and %d by its store code", passed, commands, storeCode)
}

func armSummary(r *evidence.Rehearsal, arm evidence.RehearsedArm) string {
	var parts []string
	switch {
	case arm.Kind == r.Plan.SourceKind && !slices.Contains(r.Plan.Targets, arm.Kind):
		parts = append(parts, "not migrated, for comparison")
	case arm.Added:
		parts = append(parts, "added to compare receipts and scans")
	case arm.Transactions > 0:
		parts = append(parts, screen.Count(arm.Transactions, "commit"))
	}
	if arm.Kind == authority.KindPostgreSQL && arm.Format != "" {
		parts = append(parts, "format "+serverformat.Name(arm.Format))
	}
	for _, s := range r.Stalls {
		if s.Arm == arm.Name && s.Phase != "rollback" && !arm.Added {
			parts = append(parts, "downtime "+screen.Duration(time.Duration(s.DurationMillis)*time.Millisecond))
		}
	}
	for _, back := range r.WayBack {
		if back.Arm == arm.Name {
			parts = append(parts, "rollback "+failures.OfRollback(back))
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
