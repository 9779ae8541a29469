package failures

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
)

// Omission is a group of a result's entries of what was not checked, as screens and pages show and count it.
type Omission struct {
	Title   string
	Reasons []string
	// Holds has the names of the entries, with their codes and records, if they are holds.
	Holds []string
}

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
			all.ResolveFirst = addOmission(all.ResolveFirst, describeHold(code), n.Why, n.What)
		case isHold:
			all.AcceptLater = addOmission(all.AcceptLater, describeHold(code), n.Why, n.What)
		case slices.ContainsFunc(r.Phases, isAfter): // it is shown as a failure
		case notchecked.IsPlantedDifference(n.What):
			all.NotChecked = addOmission(all.NotChecked, "some self-tests of the comparison", n.Why)
		default:
			all.NotChecked = addOmission(all.NotChecked, describeUnchecked(n), n.Why)
		}
	}
	return all
}

func addOmission(all []Omission, title, why string, holds ...string) []Omission {
	i := slices.IndexFunc(all, func(o Omission) bool { return o.Title == title })
	if i < 0 {
		return append(all, Omission{title, []string{why}, holds})
	}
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
	"handoff mode legacy":                                        "the old rules for claims, which the move replaces",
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
	case !n.Required && strings.HasPrefix(n.Command, "task-lease "):
		return "some lease commands on this Goal"
	case isCommand:
		return "loopx " + command
	case strings.HasPrefix(n.What, "task_class of "): // a count follows
		return "inferred task classes"
	}
	return cmp.Or(uncheckedDescriptions[n.What], n.What)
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
