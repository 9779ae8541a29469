// Package advice chooses the one remedy for a failure, and the kind of step that follows it. Package states turns that
// into commands for a Goal's state, and package output does so for a command that did not reach a Goal.
package advice

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// AfterPreviousStep is the prerequisite of a step that follows the one before it, and is no alternative to that.
const AfterPreviousStep = "let the previous command finish"

// UseAnotherRole follows the remedy for a login that the Goal's server refuses.
const UseAnotherRole = "If the role was renamed or dropped, record another with `loopx-migrate adopt --all --postgres URL --confirm`"

// Advice is what to do about a failure. Its Need is the remedy for this very cause, if one is known.
type Advice struct {
	reason.Advice
	// General is the catalogue's remedy, which covers every use of the reason code.
	General string
	// MayPass says that the cause lies outside the command, which can therefore succeed unchanged.
	MayPass bool
}

// For returns the advice for a refusal. Its own remedy comes first, then that of its diagnosis, and then its code's.
func For(r *failure.Refusal) Advice {
	entry := reason.Of(r.Reason)
	a := Advice{Advice: entry.Advice, General: toClause(entry.Remedy)}
	if entry.ExplainOnly || r.Kind == failure.KindUsage { // the sentence of a usage error says what to correct
		a.General = ""
	}
	if len(r.Holds) > 0 {
		a.Need = r.Remedy
		a.General = ""
		return a
	}
	diagnosed := diagnoseRemedy(r.Err)
	if r.Kind == failure.KindInterrupted || r.Reason == "timeout" || a.Step == reason.Abort { // the store's error is only a symptom
		diagnosed = ""
	}
	a.Need = cmp.Or(r.Remedy, diagnosed, a.Need)
	isExternal := diagnosed != "" || diagnosis.IsDamaged(r.Err) || slices.Contains([]failure.Kind{failure.KindConflict, failure.KindUnreachable, failure.KindInterrupted}, r.Kind)
	a.MayPass = a.Step == reason.Retry || a.Step == reason.ByState && isExternal
	return a
}

func diagnoseRemedy(err error) string {
	cause := diagnosis.Of(err)
	if cause.Remedy == "" && cause.Condition != "" {
		return diagnosis.ReachServer
	}
	return cause.Remedy
}

// Remedy returns the most specific remedy that is known, as a clause.
func (a Advice) Remedy() string { return cmp.Or(a.Need, a.General) }

// BeforeRetry returns what must be done before the command is repeated. It is empty if repeating it is the remedy.
func (a Advice) BeforeRetry() string {
	if a.Step == reason.Retry || a.Step == reason.Repeat {
		return a.Need
	}
	return a.Remedy()
}

// ForHold returns the remedy for a hold as a clause, or "" if it is accepted.
func ForHold(h hold.Hold) string {
	if h.Accepted {
		return ""
	}
	entry := reason.Of(h.Code)
	return cmp.Or(h.Remedy, entry.Advice.Need, toClause(entry.Remedy))
}

// ForHolds returns what must be done about holds before their command is repeated. Holds of several kinds are listed
// with their remedies, so it only names those that cannot be accepted or answered.
func ForHolds(holds []hold.Hold) string {
	groups := hold.ByKind(hold.Blocking(holds))
	if len(groups) == 1 {
		return cmp.Or(ForHold(groups[0].Holds[0]), "resolve the hold "+groups[0].Code)
	}
	if only, is := OnlyObstacle(holds); is {
		return "resolve the hold " + only.Code
	}
	return "resolve the holds that are listed"
}

// OnlyObstacle returns a hold that can be neither accepted nor answered, if all such holds are of one kind.
func OnlyObstacle(holds []hold.Hold) (hold.Hold, bool) {
	groups := slices.DeleteFunc(hold.ByKind(hold.Blocking(holds)), func(group hold.Group) bool {
		return group.Holds[0].Acceptable || reason.Of(group.Code).Question
	})
	if len(groups) != 1 {
		return hold.Hold{}, false
	}
	return groups[0].Holds[0], true
}

// toClause removes a sentence's full stop and its capital letter, unless it begins with a name such as LoopX.
func toClause(sentence string) string {
	first, _, _ := strings.Cut(sentence, " ")
	if first != "" && first[1:] == strings.ToLower(first[1:]) {
		sentence = strings.ToLower(sentence[:1]) + sentence[1:]
	}
	return strings.TrimSuffix(sentence, ".")
}
