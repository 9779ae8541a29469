package locate

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// findUnregisteredGoal finds a Goal that is in no registry because it was handed over or is being
// restored. Such a Goal is not in IDs, so commands on all Goals skip it.
func (s *Set) findUnregisteredGoal(id string) (Home, bool) {
	if s.registry == nil || s.Root == "" || slices.Contains(s.IDs, id) || id == "" && len(s.IDs) > 0 {
		return Home{}, false
	}
	found := slices.DeleteFunc(transferlog.Under(s.Root), func(r *transferlog.Record) bool {
		return id != "" && r.GoalID != id || id == "" && !pathname.Same(r.Registry, s.Choice.Registry)
	})
	if len(found) != 1 {
		return Home{}, false
	}
	r := found[0]
	place, err := authority.NewPlace(s.Root, r.GoalID)
	return Home{place, fence.Registration{Path: r.Registry, RuntimeRoot: s.Root, Project: r.Project, StateFile: r.StateFile}}, err == nil
}
