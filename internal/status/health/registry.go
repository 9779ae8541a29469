package health

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// checkGoalIsRegistered examines a Goal that was named by its runtime root alone. LoopX finds a Goal only through a
// registry. The answer is "unknown" rather than "no", because a project that is not known here may have the entry.
func (x examination) checkGoalIsRegistered() {
	id := x.env.Place.GoalID()
	machine := filepath.Join(x.env.Place.Root(), registry.Global)
	if x.env.Registration.Path != "" || x.Health.Answer != Yes || !pathname.Exists(machine) {
		return
	}
	registries := []string{machine}
	host, _ := x.env.Folder.LoadHost() // without this record, the project is unknown
	for _, stateFile := range []string{x.env.Registration.StateFile, host.StateFile} {
		if stateFile != "" {
			registries = append(registries, registry.Enclosing(filepath.Dir(stateFile)))
		}
	}
	for _, path := range registries {
		// LoopX finds nothing in an unreadable one either.
		if entries, _ := registry.Read(path); entries.Entry(id) != nil {
			return
		}
	}
	x.Health.downgradeAnswer(Unknown, "goal_not_registered",
		"no registry that was found lists it, and LoopX gives no turn without an entry")
	x.suggestNextStep("if the project was uninstalled, copy the Goal's entry back from .loopx/registry.json.project-uninstall-backup-*, and its state file from .loopx/archived-project-state. "+
		"Then run `loopx sync-global` in the project", request.Request{Command: "status"})
}
