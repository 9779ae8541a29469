package health

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// StrictCode is the reason code of a Goal that fails only the strict check.
const StrictCode = "needs_attention"

// CheckStrictly returns nil only if agents can work on the Goal and nothing needs attention. An error that plain status ends
// with is returned unchanged.
func CheckStrictly(s Status) error {
	h := s.Health
	if err := h.Err(); err != nil {
		return err
	}
	if h.Answer != "yes" {
		return needsAttention(h.Summary)
	}
	if i := findFailingWarning(h); i >= 0 {
		return needsAttention(h.Warnings[i].Summary)
	}
	if h.Running.PID != 0 { // the command that is at work takes the next step
		return nil
	}
	if NeedsNextStep(s) {
		return needsAttention(s.Position.Describe())
	}
	if HasServerReturned(s) {
		return needsAttention("a server that was given up answers again")
	}
	return nil
}

// NeedsNextStep reports whether the Goal's state waits for an operator, as in an unfinished move.
func NeedsNextStep(s Status) bool {
	row := s.Position.Row()
	return !row.Idle && row.ID != "not_migrated"
}

// HasServerReturned reports whether a server that was given up answers again, and the owner has yet to deal with it.
func HasServerReturned(s Status) bool {
	h := s.Health
	return !s.Idle && slices.ContainsFunc(h.Warnings, isAboutGivenUpServer) && slices.ContainsFunc(s.Next, isAdoption)
}

// HasFailingWarning reports whether a warning fails the check.
func HasFailingWarning(h Health) bool { return findFailingWarning(h) >= 0 }

func findFailingWarning(h Health) int {
	return slices.IndexFunc(h.Warnings, func(w Warning) bool { return !Tolerates(w) })
}

// Tolerates reports whether the owner has accepted a warning, or cannot end it.
func Tolerates(w Warning) bool {
	// The state file falls behind with each commit in PostgreSQL, and for a moment in any store.
	isBehind := w.Reason == hold.ConsumerBehind
	return isBehind || w.NoRemedy || isAboutGivenUpServer(w)
}

func isAboutGivenUpServer(w Warning) bool { return w.Reason == reason.ServerLost }

func isAdoption(step states.NextStep) bool { return step.Do.Command == request.CommandAdopt }

func needsAttention(cause string) error {
	return failure.Refuse(failure.KindUnproved, StrictCode, "%s", strings.TrimSuffix(cause, "."))
}
