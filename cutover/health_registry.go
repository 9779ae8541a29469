package cutover

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// checkGoalIsRegistered examines a Goal that was named by its runtime root alone. LoopX finds a Goal only through a
// registry. The answer is "unknown" rather than "no", because a project that is not known here may have the entry.
func (x examination) checkGoalIsRegistered() {
	id := x.f.Place.GoalID()
	machine := filepath.Join(x.f.Place.Root(), registry.Global)
	if x.f.Registration.Path != "" || x.Health.Answer != yes || !pathname.Exists(machine) {
		return
	}
	registries := []string{machine}
	host, _ := x.f.Folder.LoadHost() // without this record, the project is unknown
	for _, stateFile := range []string{x.f.Registration.StateFile, host.StateFile} {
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
	x.Health.downgradeAnswer(unknown, "goal_not_registered",
		"no registry that was found lists it, and LoopX gives no turn without an entry")
	x.suggestNextStep("if the project was uninstalled, copy the Goal's entry back from .loopx/registry.json.project-uninstall-backup-*, and its state file from .loopx/archived-project-state. "+
		"Then run `loopx sync-global` in the project", Request{Command: "status"})
}
