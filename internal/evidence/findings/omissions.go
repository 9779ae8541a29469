package findings

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Omission is a group of a result's entries of what was not checked, as screens and pages show and count it.
type Omission struct {
	Title   string
	Reasons []string
	// Holds has the names of the entries, with their codes and records, if they are holds.
	Holds []string
	// Weight says how much a reader should care about something that was not checked.
	Weight Weight
}

// Weight orders what was not checked, the most important first.
type Weight int

// The values of Weight.
const (
	Essential Weight = iota // LoopX, a part of it that a strict rehearsal requires, or the agents' turns
	OfThisRun               // it follows from this Goal, this LoopX or these arms
	OfValue                 // a value of this Goal that the legacy arm lacks, or has in another form
	Usual                   // most rehearsals leave it out
)

// Why returns the reasons as sentences.
func (o Omission) Why() string {
	var sentences []string
	for _, clause := range o.Reasons {
		if first, size := utf8.DecodeRuneInString(clause); size > 0 {
			sentences = append(sentences, string(unicode.ToUpper(first))+strings.TrimSuffix(clause[size:], ".")+".")
		}
	}
	return strings.Join(sentences, " ")
}

// Omissions are all that a rehearsal has left out.
type Omissions struct {
	AcceptLater  []Omission // holds that the real move or rollback asks to accept
	ResolveFirst []Omission // holds that it cannot accept
	NotChecked   []Omission
}

// ListOmissions groups a result's entries by their titles.
func ListOmissions(r *evidence.Rehearsal) (all Omissions) {
	for _, n := range r.NotChecked {
		code, isHold := notchecked.HoldCode(n.What)
		isAfter := func(p evidence.Phase) bool { return p.Failed && n.What == After(p.Arm, p.Name) }
		switch {
		case n.Kind == evidence.UncheckedObstacle:
			all.ResolveFirst = addOmission(all.ResolveFirst, Omission{Title: describeHold(code)}, n.Why, n.What)
		case code == reason.NoTurn && reason.IsLineRecord(strings.TrimPrefix(n.What, notchecked.Hold(code+":"))):
			const title = "after a rollback, LoopX would give agents no turn" // the move may even give them turns
			all.AcceptLater = addOmission(all.AcceptLater, Omission{Title: title}, n.Why, n.What)
		case isHold:
			all.AcceptLater = addOmission(all.AcceptLater, Omission{Title: describeHold(code)}, n.Why, n.What)
		case slices.ContainsFunc(r.Phases, isAfter): // it is shown as a failure
		default:
			o := Omission{Title: describeUnchecked(n), Weight: weighUnchecked(n)}
			all.NotChecked = addOmission(all.NotChecked, o, n.Why)
		}
	}
	slices.SortStableFunc(all.NotChecked, func(a, b Omission) int { return cmp.Compare(a.Weight, b.Weight) })
	return all
}

// addOmission adds a reason to the omission with the title of o, which it appends if there is none.
func addOmission(all []Omission, o Omission, why string, holds ...string) []Omission {
	i := slices.IndexFunc(all, func(other Omission) bool { return other.Title == o.Title })
	if i < 0 {
		i = len(all)
		all = append(all, o)
	}
	all[i].Weight = min(all[i].Weight, o.Weight)
	if !slices.Contains(all[i].Reasons, why) {
		all[i].Reasons = append(all[i].Reasons, why)
	}
	all[i].Holds = append(all[i].Holds, holds...)
	return all
}

// uncheckedDescriptions explains the entries of not_checked that most rehearsals have. Scripts select entries by these
// names, so the result keeps them.
var uncheckedDescriptions = map[string]string{
	"LoopX on the file copy of arm source":                       "LoopX's reading of the journal",
	"LoopX on the file copy of arm file":                         "LoopX's reading of the journal",
	"handoff mode legacy":                                        "the handoff mode before the move",
	"filtered Todo lists of two stores without their state file": "Todo filters without the Markdown file",
	"order of the Todos of arms legacy and file":                 "the order of the Todos",
	"order of the Todos of arms legacy and sqlite":               "the order of the Todos",
	"order of the Todos of arms legacy and postgresql":           "the order of the Todos",
	notchecked.Work("file"):                                      "LoopX's writes to the journal",
	notchecked.Work("legacy"):                                    "LoopX's writes to Markdown",
}

func describeUnchecked(n evidence.NotChecked) string {
	command, isCommand := notchecked.CutCommand(n.What)
	switch {
	case notchecked.IsPlantedDifference(n.What):
		return "some self-tests of the comparison"
	case isExcusedLeaseCommand(n):
		return "some lease commands on this Goal"
	case isCommand:
		return "loopx " + command
	case strings.HasPrefix(n.What, notchecked.ReadingOfCopy("legacy", "")):
		return "LoopX's reading of Markdown"
	case strings.HasPrefix(n.What, "task_class of "): // a count follows
		return "inferred task classes"
	}
	return cmp.Or(uncheckedDescriptions[n.What], n.What)
}

func isExcusedLeaseCommand(n evidence.NotChecked) bool {
	return !n.Required && isLeaseCommand(n.Command)
}

func isLeaseCommand(command string) bool { return strings.HasPrefix(command, "task-lease ") }

// usualBeginnings begin the names of the entries that say nothing about this Goal or this LoopX.
var usualBeginnings = []string{
	notchecked.OtherCommands,
	notchecked.MarkdownWrites,
	notchecked.Work("legacy"),
	notchecked.StoreOnlyFields([]string{"created_by"}),
	"filtered Todo lists of ",
	"order of the Todos of ",
	"task_class of ",
	"LoopX's readers on ", // a sample
}

// weighUnchecked takes an entry that it does not know for one of this run, so that a screen names it.
func weighUnchecked(n evidence.NotChecked) Weight {
	_, isValue := notchecked.CutFittedValue(n.What)
	isUsual := slices.ContainsFunc(usualBeginnings, func(name string) bool { return strings.HasPrefix(n.What, name) })
	switch {
	case n.Required, n.What == notchecked.LoopX, n.What == notchecked.Turns:
		return Essential
	case isValue:
		return OfValue
	case isUsual, isExcusedLeaseCommand(n), notchecked.IsPlantedDifference(n.What):
		return Usual
	}
	return OfThisRun
}

// usualHoldDescriptions says when the holds of most rehearsals apply, which the catalogue leaves to the context.
var usualHoldDescriptions = map[string]string{
	"legacy_read_only_in_loopx_2_1": "after a rollback, LoopX 2 cannot write to Markdown",
	"receipts_not_replayable":       "a rollback moves receipts to an archive",
	"needs_service_runtime":         "LoopX needs a hook to reach PostgreSQL",
}

func describeHold(code string) string {
	meaning, _, _ := strings.Cut(reason.Of(code).Meaning, ". ")
	return cmp.Or(usualHoldDescriptions[code], strings.TrimSuffix(meaning, "."), code)
}
