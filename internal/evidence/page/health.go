package page

import (
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// healthSummary says whether agents could work, and what LoopX's last check showed. check names that one.
func healthSummary(h evidence.Health, check string) string {
	text := "When this page was made, " + map[string]string{"yes": "agents could work", "no": "agents could not work",
		"unknown": "it was unknown whether agents could work"}[h.Answer]
	if h.Reason != "" {
		text += " (" + codeToWords(h.Reason) + ")"
	}
	if h.Check == "" {
		return text + ". No check with the installed LoopX is on record."
	}
	return fmt.Sprintf("%s. %s with LoopX %s %s at %s UTC.", text, check, h.LoopX, h.Check, formatTime(h.CheckedAt))
}

// losses describes the reason codes with which status reports lost or damaged work.
var losses = map[string]string{
	hold.CommitsMissing:      "The store lacks commits that this host has seen",
	"work_outside_authority": "The state file has work that the store lacks",
	"store_damaged":          "A store is damaged",
}

// isDoubt reports whether a reason code of status concerns the Goal. A missing or untested LoopX does not, and neither
// does a state file that has yet to show the last commit, or a server that was given up. If that server has returned,
// the health also has the warning needs_attention.
func isDoubt(code string) bool {
	harmless := []string{"", "loopx_unreachable", "loopx_not_usable", hold.ConsumerBehind, reason.ServerLost}
	return !slices.Contains(harmless, code)
}

// failedChecks returns a problem for each failed check of this migration. If the cause remains, healthProblems has it.
func (r migrationData) failedChecks() (all []problem) {
	for _, o := range r.outcomes {
		c, is := history.AsFailedCheck(o)
		if !is || c.MigrationID != r.MigrationID {
			continue
		}
		what := "LoopX's check of the " + c.Move + " failed"
		if c.Move == "" {
			what = "A later check with LoopX failed"
		}
		all = append(all, problem{what, formatTime(c.At) + " UTC", joinNonEmpty(" ", "LoopX", c.Release), needsReview})
	}
	return all
}

// healthProblems returns the problems and warnings in the Goal's health.
func (r migrationData) healthProblems() (all []problem) {
	h := r.health
	if h == nil {
		return nil
	}
	seen := "seen " + formatTime(r.at) + " UTC"
	switch {
	case h.Answer == "no":
		all = append(all, problem{"Agents could not work", seen, codeToWords(h.Reason), bad})
	case losses[h.Reason] != "":
		all = append(all, problem{losses[h.Reason], seen, codeToWords(h.Reason), bad})
	case isDoubt(h.Reason):
		all = append(all, problem{"It was unknown whether agents could work", seen, codeToWords(h.Reason), needsReview})
	}
	for _, code := range h.Warnings {
		switch {
		case code == hold.RetiredWritten: // incidents already lists each such write
		case losses[code] != "" && code == h.Reason:
		case losses[code] != "":
			all = append(all, problem{losses[code], seen, codeToWords(code), bad})
		default:
			all = append(all, problem{"Warning: " + codeToWords(code), seen, "", needsReview})
		}
	}
	return all
}

// hasHealthCode reports whether status gave a reason code, as its answer's or a warning's.
func (r migrationData) hasHealthCode(code string) bool {
	h := r.health
	return code != "" && h != nil && (h.Reason == code || slices.Contains(h.Warnings, code))
}
