package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/answer"
)

// reasonsAboutLocation are the codes of failures that a wrong registry, runtime root or Goal id can cause.
var reasonsAboutLocation = []string{
	"registry_unreadable", "goal_not_found", "goal_not_registered", "goal_id_required", "runtime_root_required",
	"runtime_root_missing", "two_runtime_roots", "state_file_missing", "state_file_shows_store",
}

// nameOriginsOfLocation adds to a failure which variables or files have chosen the Goal's location.
func (e *env) nameOriginsOfLocation(a *answer.Answer) {
	if !slices.Contains(reasonsAboutLocation, a.Refusal.Reason) {
		return
	}
	var notes []string
	for _, flag := range []string{"registry", "runtime-root", "goal-id", "state-file"} {
		if origin := e.origins[flag]; origin != "" {
			notes = append(notes, fmt.Sprintf("--%s was set by %s", flag, origin))
		}
	}
	if e.getenv("LOOPX_REGISTRY") != "" && e.origins["registry"] == "" && !e.typed.Has("registry", "runtime-root") {
		notes = append(notes, "the registry was set by LOOPX_REGISTRY")
	}
	for _, note := range notes {
		a.Refusal.Err = errors.Join(a.Refusal.Err, errors.New(note))
		if a.Night != nil {
			a.Night.Notes = append(a.Night.Notes, "In this shell, "+note+".")
		}
	}
	a.Warnings = append(a.Warnings, notes...)
}
