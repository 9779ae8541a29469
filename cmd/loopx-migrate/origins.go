package main

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
)

// reasonsAboutLocation are the codes of failures that a wrong registry, runtime root or Goal id can cause.
var reasonsAboutLocation = []string{
	"registry_unreadable", "goal_not_found", "goal_not_registered", "goal_id_required", "runtime_root_required",
	"runtime_root_missing", "two_runtime_roots", "state_file_missing", "state_file_shows_store", "registry_required",
}

// nameOriginsOfLocation adds to a failure which variables or files have chosen the Goal's location.
func (e *env) nameOriginsOfLocation(a *output.Answer) {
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

// explainRegistry gives the failure of a registry the remedy for the way in which that registry was chosen.
func (e *env) explainRegistry(refusal *failure.Refusal) {
	lacksGoal := refusal.Reason == "goal_not_registered"
	if refusal.Remedy != "" || (!lacksGoal && refusal.Reason != "registry_unreadable") {
		return
	}
	isDefault := e.globals.Registry == "" && e.globals.RuntimeRoot == ""
	switch {
	case errors.Is(refusal, fs.ErrPermission):
		refusal.Remedy = "run this command as the user who owns the registry"
	case isDefault && e.getenv("LOOPX_REGISTRY") != "":
		refusal.Remedy = "correct or unset LOOPX_REGISTRY"
	case isDefault && lacksGoal:
		if set, err := locate.Open(e.globals.Choice, e.readSurroundings); err == nil {
			refusal.Remedy = "check the id. This command has read " + e.shortenPath(set.Choice.Registry) +
				"; for another project's Goal, run it in that project's folder, or give --registry"
		}
	}
}
