package plain

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
)

// PlanRemoval plans the removal from every LoopX that has the hook. p may be the zero value.
// A line that this user cannot remove stays, and does nothing for a user without the loader.
func (u User) PlanRemoval(p loopx.Program) Plan {
	s, _ := u.readSettings() // the line of p is found without them
	for _, site := range sitePackages(p) {
		s.Lines = append(s.Lines, filepath.Join(site, lineName), filepath.Join(u.userSite(site), lineName))
	}
	plan := Plan{user: u}
	for _, path := range s.Lines {
		if filepath.Base(path) == lineName && pathname.Exists(path) && gateway.CanWrite(filepath.Dir(path)) && !slices.Contains(plan.Remove, path) {
			plan.Remove = append(plan.Remove, path)
		}
	}
	entries, _ := os.ReadDir(u.dir())
	for _, entry := range entries {
		plan.Remove = append(plan.Remove, u.path(entry.Name()))
	}
	return plan
}
