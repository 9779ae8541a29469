package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// WritersStopped is the reason on record for the hold writers_not_stopped. Releases before 0.10.0 recorded "attested
// with --writers-stopped", also for an answer in the dialog.
const WritersStopped = "confirmed that old LoopX releases, editors and scripts are stopped"

// Headings names the cells of an attempt.
func Headings() []string { return []string{"time", "user", "what", "result", "downtime", "reason"} }

// Cells describes the attempt for people, on the terminal and in the report alike.
func (a Attempt) Cells() []string {
	return []string{a.At.UTC().Format(human.TimeLayout), cmp.Or(a.Principal, "unknown"), a.What(), a.describeResult(),
		a.describeDowntime(), a.describeReason()}
}

// What names the action and its stores.
func (a Attempt) What() string {
	name := func(kind authority.Kind) string { return strings.TrimPrefix(kind.Called(), "the ") }
	switch {
	case a.From != "" && a.To != "":
		return a.Action + " from " + name(a.From) + " to " + name(a.To)
	case a.To != "":
		return a.Action + " to " + name(a.To)
	}
	return a.Action
}

func (a Attempt) describeResult() string {
	switch {
	case a.CanRollBack:
		return a.Result + "; can be rolled back"
	case a.AbortedBy != "":
		return a.Result + " by " + a.AbortedBy
	}
	return a.Result
}

func (a Attempt) describeDowntime() string {
	if a.DowntimeMillis == nil {
		return ""
	}
	text := human.Duration(time.Duration(*a.DowntimeMillis) * time.Millisecond)
	if a.Frozen {
		return text + " so far"
	}
	return text
}

func (a Attempt) describeReason() string {
	cause := strings.ReplaceAll(a.ReasonCode, "_", " ")
	if a.Result == Done && a.ReasonCode == interrupted {
		cause = "interrupted, and resumed"
	}
	reasons := append([]string{cause}, a.Reasons...)
	return strings.Join(slices.DeleteFunc(reasons, func(reason string) bool { return reason == "" }), "; ")
}
