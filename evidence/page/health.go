package page

import "github.com/loopx-project/loopx-migrate/evidence"

// healthSummary says whether agents could work, and what LoopX's last check showed.
func healthSummary(h evidence.Health) string {
	text := "When this page was made, " + map[string]string{"yes": "agents could work", "no": "agents could not work",
		"unknown": "it was unknown whether agents could work"}[h.Answer]
	if h.Reason != "" {
		text += " (" + codeToWords(h.Reason) + ")"
	}
	if h.Check == "" {
		return text + ". No check with the installed LoopX is on record."
	}
	return text + ". The check with LoopX " + h.LoopX + " " + h.Check + " at " + formatTime(h.CheckedAt) + " UTC."
}

// healthProblems returns the problems and warnings in the Goal's health.
func (r migrationData) healthProblems() (all []problem) {
	h := r.health
	if h == nil {
		return nil
	}
	seen := "seen " + formatTime(r.at) + " UTC"
	if h.Answer == "no" {
		all = append(all, problem{"Agents could not work", seen, codeToWords(h.Reason), bad})
	}
	for _, code := range h.Warnings {
		if code != "retired_store_written" { // incidents already lists each such write
			all = append(all, problem{"Warning: " + codeToWords(code), seen, "", needsReview})
		}
	}
	return all
}
