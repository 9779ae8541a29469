package storeops

import (
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// MountHolds returns a hold for each store that is on another file system than the migration
// folder. Stores move between the two by rename, so that a crash never leaves a store in both
// locations.
func MountHolds(g *Goal, m *manifest.Manifest) (holds []hold.Hold) {
	own := NearestExistingDir(pathname.Resolve(g.Folder.Dir(), ""))
	for _, kind := range []authority.Kind{m.Source.Kind, m.Target.Kind} {
		store := g.Ref(kind, driver.AccessReadOnly).Path
		if store == "" {
			continue
		}
		dir := filepath.Dir(store)
		if real := NearestExistingDir(pathname.Resolve(dir, "")); !system.SameMount(real, own) {
			holds = append(holds, hold.Hold{Code: "different_file_systems", Record: g.Place.Rel(dir), Local: real + " and " + own,
				Detail: fmt.Sprintf("%s and %s must be on one file system",
					g.Place.Rel(dir), g.Place.Rel(filepath.Dir(g.Folder.Dir())))})
		}
	}
	return holds
}
