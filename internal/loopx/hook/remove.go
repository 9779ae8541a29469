package hook

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// PlanRemoval plans the removal of the hook from every LoopX that has it. p may be the zero value. Other users of an
// installation may need its .pth file too, so only the user who wrote that file removes it. A remaining .pth file has
// no effect for a user without the loader.
func (u User) PlanRemoval(p loopx.Program) Plan {
	if !pathname.Exists(u.dir()) {
		return Plan{user: u}
	}
	s, _ := u.readSettings() // p's own .pth file is found without the settings
	for _, site := range sitePackages(p) {
		s.Lines = append(s.Lines, filepath.Join(site, pthName), filepath.Join(u.userSite(site), pthName))
	}
	plan := Plan{user: u}
	for _, path := range s.Lines {
		if filepath.Base(path) == pthName && isOwnFile(path) && gateway.CanWrite(filepath.Dir(path)) && !slices.Contains(plan.Remove, path) {
			plan.Remove = append(plan.Remove, path)
		}
	}
	entries, _ := os.ReadDir(u.dir())
	for _, entry := range entries {
		plan.Remove = append(plan.Remove, u.path(entry.Name()))
	}
	return plan
}

func isOwnFile(path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return false
	}
	file, known := system.Of(info)
	return !known || file.UID == os.Geteuid()
}
