// Package findings describes the failures of a rehearsal, for both the terminal and the HTML page.
//
// It also decides what a rehearsal has left out, and which of those gaps fail --strict.
package findings

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/parity"
)

// StoreChecks is the name prefix of the checks that run LoopX's store code.
const StoreChecks = "loopx_store_"

// ProbesPhase names the phase in which LoopX gets wrong and repeated requests.
const ProbesPhase = "loopx_probes"

// KnownWeakness begins a check's note about a weakness that the LoopX under test is known to have.
const KnownWeakness = "known weakness: "

// OperationKey is the key in a difference's Readable under which a rehearsal says what the operation did.
const OperationKey = "operation"

// Cause describes one difference, together with the other differences that it probably caused.
type Cause struct {
	// Title names the arm at fault, or the arms that disagree, and the check.
	Title string
	// Lines are pairs of a label and a text: where the difference is, its values, and the related differences.
	Lines [][2]string
}

// finding is a difference together with the check that found it.
type finding struct {
	parity.Difference
	check *evidence.CheckVerdict
	cause blame // if it follows from a named change
}

func (f finding) inStoreCode() bool { return strings.HasPrefix(f.check.Check, StoreChecks) }

// command returns the command of LoopX whose effect differs, or "" for a difference of another check.
func (f finding) command() string {
	if !judgesCommands(*f.check) {
		return ""
	}
	command, _, hasField := strings.Cut(f.Field, ": ")
	if !hasField { // a refusal, or a result of an earlier release
		return ""
	}
	return command
}

// rank is higher for a more informative difference. Checks of LoopX's store code rank highest, because they know
// the correct answer and so can name the arm at fault.
func (f finding) rank() (points int) {
	if f.isChangedPolicy() { // it is no fault
		return -4
	}
	if f.failsOnlyIfStrict() { // after every fault, and the agent's turn first
		return slices.Index([]string{"todo_id", "should_run"}, lastPathSegment(f.Field)) - 2
	}
	for _, tells := range []bool{f.Arm != "", f.Cursor != 0, f.Field != ""} {
		if tells {
			points++
		}
	}
	switch {
	case f.inStoreCode():
		points += 5
	case f.OperationID != "":
		points++
	}
	return points
}

// rankFindings returns the differences of all checks that failed or have unaccepted differences, the most
// informative first.
func rankFindings(verdicts []evidence.CheckVerdict) (all []finding) {
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome != parity.Failed && (v.Outcome != parity.Differs || v.Total > 0 && v.Accepted >= v.Total) {
			continue
		}
		if len(v.Differences) == 0 {
			all = append(all, finding{check: v})
		}
		for _, d := range v.Differences {
			all = append(all, finding{Difference: d, check: v})
		}
	}
	blameByThirdArm(all)
	slices.SortStableFunc(all, func(a, b finding) int { return cmp.Compare(b.rank(), a.rank()) })
	return all
}

// blameByThirdArm names the arm at fault for a difference between two arms, if a check with a third one has found the
// same values and could tell.
func blameByThirdArm(all []finding) {
	for i, f := range all {
		for _, other := range all {
			isSame := len(f.Values) > 1 && maps.Equal(f.Values, other.Values) && f.TodoID == other.TodoID
			if f.Arm == "" && isSame && len(other.check.Arms) > 2 && other.Arm != "" {
				all[i].Arm = other.Arm
			}
		}
	}
}

// First returns the most informative difference, or nil.
func First(verdicts []evidence.CheckVerdict) *parity.Difference {
	if all := rankFindings(verdicts); len(all) > 0 && all[0].Code != "" {
		return &all[0].Difference
	}
	return nil
}

// Causes groups the differences of a rehearsal by their probable cause. Readable values are available only before
// the result is stored; afterwards texts appear as digests.
func Causes(r *evidence.Rehearsal) (causes []Cause) {
	var groups [][]finding
	findings, lostTurns := separateLostTurns(r)
	for _, f := range findings {
		i := slices.IndexFunc(groups, func(g []finding) bool { return slices.ContainsFunc(g, f.sharesCauseWith) })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], f)
	}
	for _, g := range groups {
		causes = append(causes, describeFindingGroup(r, g))
	}
	if lostTurns != nil {
		causes = append(causes, *lostTurns)
	}
	return causes
}

// Summary says in one sentence why a rehearsal failed. It names the most informative difference instead of listing
// every failed check.
func Summary(r *evidence.Rehearsal) string {
	reasons := r.Reasons[:min(1, len(r.Reasons))]
	if causes := Causes(r); len(causes) > 0 {
		reasons = []string{causes[0].Title}
	}
	if i := slices.IndexFunc(r.Phases, OfSource); i >= 0 {
		reasons = append(slices.Clip(reasons), OfPhase(r, r.Phases[i]))
	}
	return strings.Join(reasons, "; ")
}

// sharesCauseWith reports whether f probably has the same cause as an earlier finding.
func (f finding) sharesCauseWith(earlier finding) bool {
	sameArms := f.Arm == earlier.Arm || f.Arm == "" && slices.Contains(f.check.Arms, earlier.Arm)
	switch {
	case f.hasKnownCause() || earlier.hasKnownCause():
		return f.cause == earlier.cause
	case f.isChangedPolicy() || earlier.isChangedPolicy():
		return f.Code == earlier.Code
	case f.inStoreCode() && f.Arm != "":
		return sameArms || f.OperationID != "" && f.OperationID == earlier.OperationID && f.Field == earlier.Field // the stores share code
	case f.Code == HealthImproves && earlier.Code == HealthImproves:
		return true
	case earlier.inStoreCode(): // every command of LoopX goes through its stores
		return f.check.By == "loopx"
	case f.command() != "" || earlier.command() != "":
		return f.command() == earlier.command()
	case len(f.Values) > 1 && maps.Equal(f.Values, earlier.Values):
		return true
	case f.Cursor != 0 && f.Cursor == earlier.Cursor && f.Field != "" && f.Field == earlier.Field:
		return true
	}
	return sameArms && (lastPathSegment(f.Field) == lastPathSegment(earlier.Field) || f.Code == "lineage_differs" && earlier.Cursor != 0)
}

func lastPathSegment(field string) string { return field[strings.LastIndexAny(field, ". ")+1:] }

func describeFindingGroup(r *evidence.Rehearsal, group []finding) Cause {
	f := group[0]
	verdict := "arms " + storename.ListForPeople(strings.Join(f.check.Arms, " and "), " and ") + " disagree in"
	if name := cmp.Or(f.Arm, strings.Join(f.check.Arms, "")); f.Arm != "" || len(f.check.Arms) == 1 {
		name = strings.Replace(name, "source", string(r.Plan.SourceKind), 1)
		verdict = "arm " + storename.ForPeople(name) + " failed"
	}
	if f.check.Check == CheckRefusals { // it is no arm, and the fault is the same on every store
		verdict = "a copy with sample Todos failed"
	}
	c := Cause{Title: fmt.Sprintf("%s check %s, run with %s", verdict, f.check.Check, Code(r, *f.check))}
	add := func(label, text string) {
		if text != "" {
			c.Lines = append(c.Lines, [2]string{label, text})
		}
	}
	if f.Code != "loopx_differs" {
		add("kind", strings.ReplaceAll(cmp.Or(f.Code, string(f.check.Outcome)), "_", " "))
	}
	operation := f.OperationID
	if what := f.Readable[OperationKey]; what != "" {
		operation += " (" + what + ")"
	}
	if f.Cursor == 0 {
		add("operation", operation)
	} else {
		add("commit", strings.TrimSuffix(f.Cursor.String()+", operation "+operation, ", operation "))
	}
	add("command", f.command())
	add("Todo", f.TodoID)
	add("field", strings.TrimPrefix(f.Field, f.command()+": "))
	for _, key := range slices.SortedFunc(maps.Keys(f.Values), compareExpectedFirst) {
		add(f.valueLabel(key), cmp.Or(shorten(f.Readable[key]), shortDigest(f.Values[key]), "none"))
	}
	add("at fault", f.blame(r.Plan.SourceKind).culprit)
	add("also", summarizeOtherFindings(group))
	return c
}

func compareExpectedFirst(a, b string) int {
	rank := func(key string) int { return -slices.Index([]string{"wanted", "expected"}, key) }
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b))
}

// valueLabel returns the label for a key of f.Values. When two arms are compared, it uses their names, because
// neither value is the expected one.
func (f finding) valueLabel(key string) string {
	if side := slices.Index([]string{"expected", "loopx"}, key); side >= 0 && len(f.check.Arms) == 2 {
		return storename.ForPeople(f.check.Arms[side])
	}
	switch {
	case key != "loopx":
		return storename.ForPeople(key)
	case f.check.By == "gateway":
		return "gateway"
	}
	return "LoopX"
}

// shorten cuts a value that its check has left whole.
func shorten(value string) string {
	const most = 400
	if text := []rune(value); len(text) > most {
		return string(text[:most]) + "..."
	}
	return value
}

var digestPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

func shortDigest(value string) string {
	if digestPattern.MatchString(value) {
		return "SHA-256 " + value[:12]
	}
	return value
}

// summarizeOtherFindings counts the findings after the first one in a group, and names their checks.
func summarizeOtherFindings(group []finding) string {
	if len(group) < 2 {
		return ""
	}
	var checks []string
	for _, f := range group[1:] {
		name := strings.TrimSuffix(f.check.Check, "_without_state_file")
		if f.inStoreCode() && f.Arm != "" && f.Arm != group[0].Arm {
			name += " of arm " + storename.ForPeople(f.Arm)
		}
		if !slices.Contains(checks, name) {
			checks = append(checks, name)
		}
	}
	count := "1 more difference"
	if len(group) > 2 {
		count = fmt.Sprintf("%d more differences", len(group)-1)
	}
	return count + ", probably of this cause, in " + strings.Join(checks, ", ")
}

// Code names the software that a check ran, such as "the store code of LoopX 2.1.1".
func Code(r *evidence.Rehearsal, v evidence.CheckVerdict) string {
	loopx := strings.TrimSpace("LoopX " + r.Environment.LoopX)
	switch {
	case v.By == "loopx" && strings.HasPrefix(v.Check, StoreChecks):
		return "the store code of " + loopx
	case v.By == "loopx":
		return "the commands of " + loopx
	case v.By == "gateway" || v.By == "witness":
		return "the " + v.By + " of loopx-migrate"
	}
	return "loopx-migrate"
}

// After returns the name under which a rehearsal lists an arm's remaining phases as not checked, after one phase
// failed.
func After(arm, phase string) string { return "arm " + arm + " from " + phase + " on" }

// OfPhase returns the message of the error that ended a phase, or "" if there was none.
func OfPhase(r *evidence.Rehearsal, p evidence.Phase) string {
	i := slices.IndexFunc(r.NotChecked, func(n evidence.NotChecked) bool { return n.What == After(p.Arm, p.Name) })
	if p.Error != "" || i < 0 {
		return p.Error
	}
	return r.NotChecked[i].Why
}

// OfSource reports whether a phase found that the real Goal had changed. Its error names the file.
func OfSource(p evidence.Phase) bool { return p.Failed && p.Arm == "source" }

// KnownWeaknesses describes the known weaknesses that the checks have met, in one text for each arm. Those of LoopX's
// PostgreSQL adapter are listed apart, because agents do not use it.
func KnownWeaknesses(r *evidence.Rehearsal) (affectAgents, inAdapter []string) {
	for _, v := range r.Verdicts {
		switch list := strings.Join(findNotes(v, KnownWeakness), "; "); {
		case list == "":
		case slices.Contains(v.Arms, "postgresql"):
			inAdapter = append(inAdapter, "agents do not use LoopX's own PostgreSQL adapter, which has known weaknesses: "+list)
		default:
			affectAgents = append(affectAgents, "this LoopX has a known weakness on arm "+v.Arms[0]+": "+list)
		}
	}
	return affectAgents, inAdapter
}

// FoundIn reports whether a check that belongs to a phase has found a difference. Such a phase ran to its end, so
// the result does not mark it as failed.
func FoundIn(r *evidence.Rehearsal, p evidence.Phase) bool {
	return slices.ContainsFunc(rankFindings(r.Verdicts), func(f finding) bool {
		return phaseOfCheck(*f.check) == p.Name && (p.Arm == "all" || p.Arm == "source" || slices.Contains(f.check.Arms, p.Arm))
	})
}

func phaseOfCheck(v evidence.CheckVerdict) string {
	switch {
	case strings.HasPrefix(v.Check, StoreChecks):
		return "loopx_store"
	case strings.HasPrefix(v.Check, "way_back"):
		return "rollback"
	case v.Check == "loopx_reads_after_rollback":
		return "loopx_after_rollback"
	case v.Check == CheckRefusals:
		return ProbesPhase
	case v.Check == "loopx_reads", judgesCommands(v), v.Check == "loopx_hook":
		return "loopx"
	case v.By == "loopx":
		return "readers"
	case v.By == "witness":
		return "witness"
	}
	return "compare"
}
