package cutover

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/trial"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// route is a pair of folders between which a file is renamed behind the fence. They are the same
// where a file is only written.
type route struct{ from, to string }

// routes lists where the leg writes while the Goal is frozen. It leaves out the folders of LoopX's
// locks and of the selector: taking the locks tries the first, and the freeze itself the second.
func (l leg) routes() (routes []route, err error) {
	folder := func(store side.Store, place side.Place) string {
		ref, failed := store.Ref(place, side.AccessUntouched)
		if failed != nil {
			err = failed
		}
		return filepath.Dir(ref.Path)
	}
	within := func(folder string) route { return route{folder, folder} }
	own, id := l.w.f.Folder, l.w.m.MigrationID
	switch to := l.to.Traits(); {
	case to.Files:
		routes = append(routes, within(folder(l.to, side.Staged)), within(own.Frozen(id)), within(filepath.Dir(own.Retained(id, 0))))
	case !to.Fixed:
		routes = append(routes, route{folder(l.to, side.Staged), folder(l.to, side.OwnPlace)})
	}
	switch from := l.from.Traits(); {
	case from.Files && l.to.Traits().Bare: // the undo cannot leave that journal in place
		routes = append(routes, within(own.Frozen(id)), route{folder(l.to, side.OwnPlace), folder(l.to, side.Discarded)})
	case from.Files:
		routes = append(routes, within(own.Frozen(id)))
	case !from.Fixed:
		routes = append(routes, route{folder(l.from, side.OwnPlace), folder(l.from, l.rest)})
	}
	return routes, err
}

// tryDestinations takes a file along each route while agents still work. It leaves the folders, which
// would cost a flush each behind the fence.
func (l leg) tryDestinations() error {
	routes, err := l.routes()
	if err != nil {
		return err
	}
	name := "loopx-migrate-" + filepath.Base(l.w.f.Folder.Dir()) // other Goals share LoopX's folders
	for _, r := range routes {
		if err := trial.Move(r.from, r.to, name); err != nil {
			return err
		}
	}
	return nil
}

// writeJournalIdentity gives the folder of journals its identity while agents still work, which saves two
// flushes behind the fence. A cutover from Markdown builds its journal only after the freeze.
func (l leg) writeJournalIdentity() error {
	if l.back || !l.to.Traits().Bare || l.from.Traits().Files {
		return nil
	}
	ref, err := l.to.Ref(side.OwnPlace, side.AccessUntouched)
	if err != nil {
		return err
	}
	ref.Identity = l.w.m.Target.Identity
	return l.w.g.Stores.AdoptIdentity(ref)
}

// addDestinationHolds adds what can be seen, without writing, of the failures that the locks and
// tryDestinations would meet.
func (a asked) addDestinationHolds(holds []hold.Hold, m *manifest.Manifest) []hold.Hold {
	add := func(code, path, detail string) {
		found := hold.Hold{Code: code, Record: a.f.Place.Rel(path), Local: path, Detail: detail}
		same := func(h hold.Hold) bool { return h.Code == code && (h.Local == path || code == differentFileSystems) }
		if !slices.ContainsFunc(holds, same) {
			holds = append(holds, found)
		}
	}
	l := a.f.walk(manifest.Snapshot{Manifest: m}, a.r).leg()
	folders := []string{filepath.Join(a.f.Folder.Dir(), "outcomes"), filepath.Dir(a.f.Place.Selector())}
	for _, target := range append(l.lockTargets(), a.f.Folder.OperatorLock()) {
		folders = append(folders, filepath.Dir(target))
		if file := lockfile.Unusable(target); file != "" {
			add("place_taken", file, "this lock file is a link or a folder, or has a second name: remove it while no agent works")
		}
	}
	routes, _ := l.routes() // only a target outside the runtime root can fail, and none of those is frozen for
	for _, r := range routes {
		folders = append(folders, r.from, r.to)
		if from, to := nearestEntry(r.from), nearestEntry(r.to); !system.SameMount(from, to) {
			add(differentFileSystems, to, "a store cannot be renamed between this folder and "+a.f.Place.Rel(from)+": put both on one file system")
		}
	}
	// Previews are also made on read-only snapshots. An execution there fails at its first lock.
	snapshot := system.ReadOnlyMount(a.f.Place.Root())
	for _, folder := range folders {
		path := nearestEntry(folder)
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			add("place_taken", path, "the migration needs a folder here: move the file or the broken link away")
		} else if !snapshot && system.Unwritable(path) {
			add("no_permission", path, "the migration writes to this folder, and this user cannot")
		}
	}
	return holds
}

const differentFileSystems = "different_file_systems"

// lockTargets are the paths that walk.lock locks, but for those whose folder it would skip.
func (l leg) lockTargets() []string {
	f := l.w.f
	targets := fence.LockTargets(f.Place, f.Registration.StateFile)
	if !l.from.Traits().Files && !l.to.Traits().Files {
		return slices.DeleteFunc(targets, func(target string) bool {
			return (target == f.Registration.StateFile || target == f.Place.LeaseLock()) && !pathname.Exists(filepath.Dir(target))
		})
	}
	if f.Registration.Path != "" {
		targets = append(targets, f.Registration.Path)
	}
	return targets
}

// nearestEntry is path or its closest ancestor that has a directory entry, even a broken link.
func nearestEntry(path string) string {
	for {
		if _, err := os.Lstat(path); err == nil || filepath.Dir(path) == path {
			return path
		}
		path = filepath.Dir(path)
	}
}
