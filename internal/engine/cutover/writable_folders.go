package cutover

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/fscheck"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// renameRoute is a pair of folders between which a file is renamed during the downtime. Both are
// the same folder if a file is only written.
type renameRoute struct{ from, to string }

// listRenameRoutes lists the pairs of folders between which the steps rename files while the Goal is
// frozen. It omits the folders of LoopX's locks and of the selector, because taking the locks and
// freezing already test them.
func (d direction) listRenameRoutes() (routes []renameRoute, err error) {
	folder := func(store storeops.Endpoint, place storeops.Location) string {
		ref, failed := store.Ref(place, driver.AccessReadOnly)
		if failed != nil {
			err = failed
		}
		return filepath.Dir(ref.Path)
	}
	within := func(folder string) renameRoute { return renameRoute{folder, folder} }
	own := d.run.f.Folder
	id := d.run.m.MigrationID
	switch to := d.to.Traits(); {
	case to.IsMarkdown:
		routes = append(routes,
			renameRoute{folder(d.to, storeops.Staged), filepath.Dir(own.Retained(id, 0))},
			within(own.Frozen(id)),
		)
	case !to.InServer:
		routes = append(routes, renameRoute{folder(d.to, storeops.Staged), folder(d.to, storeops.DefaultLocation)})
	}
	switch from := d.from.Traits(); {
	case from.IsMarkdown && d.to.Traits().HasNoFence: // an undo has to move the new journal away
		undo := renameRoute{folder(d.to, storeops.DefaultLocation), folder(d.to, storeops.Discarded)}
		routes = append(routes, within(own.Frozen(id)), undo)
	case from.IsMarkdown:
		routes = append(routes, within(own.Frozen(id)))
	case !from.InServer:
		routes = append(routes, renameRoute{folder(d.from, storeops.DefaultLocation), folder(d.from, d.retireTo)})
	}
	return routes, err
}

// testRenamesBetweenFolders renames a test file between each pair of folders that the steps will use. It runs
// before the freeze, so that a failure causes no downtime. It keeps the folders that it creates, because
// creating each of them during the downtime would cost a disk flush.
func (d direction) testRenamesBetweenFolders() error {
	routes, err := d.listRenameRoutes()
	if err != nil {
		return err
	}
	name := "loopx-migrate-" + filepath.Base(d.run.f.Folder.Dir()) // other Goals share LoopX's folders
	for _, r := range routes {
		if err := fscheck.Move(r.from, r.to, name); err != nil {
			return err
		}
	}
	return nil
}

// writeJournalIdentity writes the identity file of a target journal's folder while agents still
// work, which saves two flushes during the downtime. It skips a cutover from Markdown files, which
// builds its journal only after the freeze.
func (d direction) writeJournalIdentity() error {
	if d.rollback || !d.to.Traits().HasNoFence || d.from.Traits().IsMarkdown {
		return nil
	}
	ref, err := d.to.Ref(storeops.DefaultLocation, driver.AccessReadOnly)
	if err != nil {
		return err
	}
	ref.Identity = d.run.m.Target.Identity
	return d.run.g.Stores.AdoptIdentity(ref)
}

// addFolderAndLockHolds adds a hold for each problem with a folder or lock file that would stop the
// command and can be found without writing.
func (pl planner) addFolderAndLockHolds(holds []hold.Hold, m *manifest.Manifest) []hold.Hold {
	add := func(code, path, detail string) {
		found := hold.Hold{Code: code, Record: pl.f.Place.Rel(path), Local: path, Detail: detail}
		same := func(h hold.Hold) bool { return h.Code == code && (h.Local == path || code == differentFileSystems) }
		if !slices.ContainsFunc(holds, same) {
			holds = append(holds, found)
		}
	}
	d := pl.f.newRun(manifest.Snapshot{Manifest: m}, pl.r).direction()
	folders := []string{filepath.Join(pl.f.Folder.Dir(), "outcomes"), filepath.Dir(pl.f.Place.Selector())}
	for _, target := range append(d.listPathsToLock(), pl.f.Folder.OperatorLock()) {
		folders = append(folders, filepath.Dir(target))
		if file := lockfile.Unusable(target); file != "" {
			add("place_taken", file, "a lock file is a link or a folder, or has a second name")
		}
	}
	// Fails only for a target outside the runtime root, which never gets as far as a freeze.
	routes, _ := d.listRenameRoutes()
	for _, r := range routes {
		folders = append(folders, r.from, r.to)
		if from, to := nearestExistingPath(r.from), nearestExistingPath(r.to); !system.SameMount(from, to) {
			add(differentFileSystems, to, "a store cannot be renamed between this folder and "+pl.f.Place.Rel(from)+
				", which is on another file system")
		}
	}
	// A preview may run on a read-only snapshot, where unwritable folders are expected and cause no hold. An
	// execution there fails when it takes its first lock.
	snapshot := system.ReadOnlyMount(pl.f.Place.Root())
	for _, folder := range folders {
		path := nearestExistingPath(folder)
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			add("place_taken", path, "a file or a broken link is where the move needs a folder")
		} else if !snapshot && system.Unwritable(path) {
			add("no_permission", path, "this user cannot write to a folder that the move needs")
		}
	}
	return holds
}

const differentFileSystems = "different_file_systems"

// listPathsToLock returns the paths that takeLoopXLocks would lock. Like that method, it omits
// optional ones whose folder does not exist.
func (d direction) listPathsToLock() []string {
	f := d.run.f
	targets := fence.LockTargets(f.Place, f.Registration.StateFile)
	if !d.from.Traits().IsMarkdown && !d.to.Traits().IsMarkdown {
		return slices.DeleteFunc(targets, func(target string) bool {
			isOptional := target == f.Registration.StateFile || target == f.Place.LeaseLock()
			return isOptional && !pathname.Exists(filepath.Dir(target))
		})
	}
	if f.Registration.Path != "" {
		targets = append(targets, f.Registration.Path)
	}
	return targets
}

// nearestExistingPath is path or its closest ancestor that has a directory entry, even a broken
// link.
func nearestExistingPath(path string) string {
	for {
		if _, err := os.Lstat(path); err == nil || filepath.Dir(path) == path {
			return path
		}
		path = filepath.Dir(path)
	}
}
