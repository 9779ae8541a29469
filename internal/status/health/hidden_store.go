package health

import (
	"context"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkStoreIsHidden reports whether the registry leads away from the Goal's store. All other findings would then be
// about the wrong place, so the status describes the place where the store is.
func (x examination) checkStoreIsHidden(ctx context.Context) (isHidden bool) {
	hidden := hiddenstore.Find(x.env.Stores, x.env.Place, x.env.Registration)
	if hidden == nil {
		return false
	}
	if hidden.Outdated != "" { // the status must not describe that copy
		x.reportHiddenStore(hidden)
		x.Health.Display.Elsewhere = hidden.InStateFile
		return true
	}
	there := *x.env
	there.Place = hidden.Place
	there.Folder = manifest.Open(hidden.Place)
	// The store's other faults are reported once the registry leads to it.
	if record, seen, err := there.Observe(ctx); err == nil {
		x.Manifest = record.Manifest
		x.Observation = seen.Observation
		x.Position = states.Locate(record, seen)
		x.Verdict = x.Position.Authority
		x.State = x.Position.State()
	}
	x.reportHiddenStore(hidden)
	return true
}

// checkRegistriesLeadHere examines a Goal that was named by its runtime root alone. Agents use a registry instead,
// which may lead elsewhere.
func (x examination) checkRegistriesLeadHere() {
	if x.env.Registration.Path != "" || x.Health.Answer == No {
		return
	}
	folder, _ := pathname.WorkingDirectory() // without one, there is no enclosing project
	for _, path := range []string{registry.Enclosing(folder), filepath.Join(x.env.Place.Root(), registry.Global)} {
		entry, err := fence.ReadRegistry(path, x.env.Place.GoalID())
		if err != nil || entry.RuntimeRoot == "" {
			continue
		}
		named, err := authority.NewPlace(entry.RuntimeRoot, x.env.Place.GoalID())
		if err != nil {
			continue
		}
		hidden := hiddenstore.Find(x.env.Stores, named, entry)
		if hidden != nil && pathname.Same(hidden.Place.Root(), x.env.Place.Root()) {
			x.reportHiddenStore(hidden)
			return
		}
	}
}

func (x examination) reportHiddenStore(hidden *hiddenstore.Store) {
	code := "two_runtime_roots"
	if hidden.InStateFile != "" {
		code = statefile.ShowsOtherStore
	}
	x.Health = Health{Agents: states.AgentsNothing, goal: x.Health.goal}
	x.Health.downgradeAnswer(No, code, hidden.Cause())
	x.Health.err = failure.Refuse(failure.KindUnproved, code, "%s", hidden.Cause())
	x.Next = []states.NextStep{x.Position.Remedy(hidden.Remedy(), request.Request{Command: "status"})}
	x.Idle = false
}
