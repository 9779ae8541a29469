package beside

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// CommandPrune removes stores that migrations took out of use.
const CommandPrune = "prune"

// Leftover is what one migration has left in one folder of this tool.
type Leftover struct {
	Name  string    `json:"name"` // quarantine/mig-...
	Bytes int64     `json:"bytes"`
	Since time.Time `json:"since"`
	What  string    `json:"what"`
	// Needed says why it may not go, empty when it may.
	Needed string `json:"needed,omitempty"`

	dir   string
	paths []string // files, and then folders from the deepest up
}

// leftoverFolders are where stores stand that nobody writes to, with what they are there for.
var leftoverFolders = []struct{ name, what string }{
	{"quarantine", "taken out of use"},
	{"retired", "the source, as a promotion left it"},
	{"staging", "a copy that was not promoted"},
}

// Leftovers lists what migrations of the Goal have left in files. It changes nothing.
func Leftovers(ctx context.Context, f *cutover.Flow) (all []Leftover, err error) {
	now, err := f.Look(ctx)
	if err != nil {
		return nil, err
	}
	for _, folder := range leftoverFolders {
		entries, err := os.ReadDir(filepath.Join(f.Folder.Dir(), folder.name))
		if err != nil && !os.IsNotExist(err) {
			return nil, err
		}
		for _, entry := range entries {
			l := Leftover{Name: folder.name + "/" + entry.Name(), What: folder.what, dir: filepath.Join(f.Folder.Dir(), folder.name, entry.Name())}
			if err := l.measure(); err != nil {
				return nil, err
			}
			if l.Bytes == 0 {
				continue
			}
			if l.rendered() {
				l.What = "a copy of the legacy files that a rollback wrote"
			}
			if l.Needed, err = needed(ctx, f, now, entry.Name(), &l); err != nil {
				return nil, err
			}
			all = append(all, l)
		}
	}
	return all, nil
}

func (l *Leftover) measure() error {
	var folders []string
	err := filepath.WalkDir(l.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			folders = append(folders, path)
			return nil
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		l.paths, l.Bytes = append(l.paths, path), l.Bytes+info.Size()
		if l.Since.Before(info.ModTime()) {
			l.Since = info.ModTime().UTC()
		}
		return nil
	})
	slices.Reverse(folders)
	l.paths = append(l.paths, folders...)
	return err
}

// rendered reports whether a leftover holds nothing but the legacy files that a rollback made from a store's head.
func (l *Leftover) rendered() bool {
	return slices.Equal(l.paths, []string{l.renderedFiles(), filepath.Dir(l.renderedFiles()), l.dir})
}

func (l *Leftover) renderedFiles() string { return filepath.Join(l.dir, "return", "files.json") }

// needed says why a leftover may not go. What cannot be proved to be superfluous is needed.
func needed(ctx context.Context, f *cutover.Flow, now cutover.Seen, migration string, l *Leftover) (string, error) {
	current := now.Snapshot.Manifest
	closed, err := f.Folder.LoadClosed(migration)
	if err != nil {
		return "", err
	}
	switch {
	case current == nil || closed.Manifest == nil && migration != current.MigrationID:
		return "no manifest says what it is", nil
	case current.Intent != nil:
		return "a step is not finished", nil
	case migration == current.MigrationID && !current.Phase.Closed():
		return "its migration is open or can be rolled back", nil
	case migration != current.MigrationID && mayReturn(closed.Manifest, current, now.Authority().Identity):
		return "it may be needed for a rollback: no later migration is known to be promoted", nil
	case !f.InStore(now) && !l.rendered():
		return "no store has the goal now, and the legacy files hold no receipts", nil
	}
	return onlyCopy(ctx, f, now, l)
}

// mayReturn reports whether a closed migration may become current again, and with it its way back. An abort that
// was killed has not reinstated it yet, and a record that was restored may be older than it.
func mayReturn(closed, current *manifest.Manifest, live authority.Identity) bool {
	leads := func(m *manifest.Manifest) bool {
		return m.Phase == manifest.PhasePromoted && m.Target.Identity == live
	}
	if closed.MigrationID == current.Previous {
		return current.Phase != manifest.PhasePromoted && current.Phase != manifest.PhaseRolledBack
	}
	return leads(closed) && !leads(current)
}

// onlyCopy looks into each store of a leftover: the Goal's own has to begin with all of it, receipts included.
func onlyCopy(ctx context.Context, f *cutover.Flow, now cutover.Seen, l *Leftover) (string, error) {
	whole := side.Beside(f.Goal(), now.Authority())
	own, _ := os.Stat(whole.Path) // of a server there is none, and a file that cannot be read contains nothing
	// A link out of this folder came along when the runtime root was copied: the original may need what is there.
	for _, path := range append([]string{filepath.Dir(l.dir)}, l.paths...) {
		info, err := os.Lstat(path)
		switch {
		case err != nil:
			return "", err
		case info.IsDir():
			continue
		case !info.Mode().IsRegular():
			return filepath.Base(path) + " is a link: what is there may be needed elsewhere", nil
		case os.SameFile(own, info):
			return "it is the goal's own store, which is a link to it", nil
		}
		ref := side.Ref{Goal: f.Place.GoalID(), Path: path, Access: side.AccessUntouched}
		switch {
		case path == l.renderedFiles():
			continue // it holds no receipts, and the archive has the head that it was made from
		case strings.HasSuffix(path, ".sqlite"):
			ref.Kind = authority.KindSQLite
		case strings.HasSuffix(path, ".json"):
			ref.Kind, ref.IdentityFile = authority.KindFile, f.Place.StoreIdentity()
		case strings.HasSuffix(path, ".sqlite-wal"), strings.HasSuffix(path, ".sqlite-shm"):
			continue // SQLite keeps them beside a database, and they were read with it
		default:
			return "nobody knows what " + filepath.Base(path) + " is", nil
		}
		contained, err := side.Begins(ctx, f.Goal(), ref, whole)
		if err != nil {
			return "", err
		}
		if !contained {
			return "it may hold receipts that the goal's store does not have", nil
		}
	}
	return "", nil
}

// Prune previews or executes the removal of leftovers by their names. A run that dies in between has removed
// a part of what is superfluous; a new preview then names the rest.
func Prune(ctx context.Context, f *cutover.Flow, r cutover.Request, names []string) (cutover.Result, error) {
	r.Command = CommandPrune
	var chosen []Leftover
	return f.Once(ctx, r, cutover.Deed{
		Plan: func(ctx context.Context) (plan cutover.Plan, err error) {
			chosen, err = choose(ctx, f, names)
			plan = cutover.Plan{SchemaVersion: cutover.PlanSchema, Command: r.Command, GoalID: f.Place.GoalID(), OperationID: r.OperationID,
				Source: cutover.PlanSide{Place: cutover.Target{Path: f.Place.Root()}.Place()}} // and not of what it is a copy of
			for _, l := range chosen {
				plan.Effects = append(plan.Effects, "remove "+l.Name+", "+strconv.FormatInt(l.Bytes, 10)+" bytes, permanently")
			}
			return plan, err
		},
		Do: func(context.Context, cutover.Operation) (cutover.Result, error) {
			freed := int64(0)
			for _, l := range chosen {
				for _, path := range l.paths {
					if err := atomicfile.Remove(path); err != nil {
						return cutover.Result{}, err
					}
				}
				freed += l.Bytes
			}
			return cutover.Result{Facts: map[string]string{"freed_bytes": strconv.FormatInt(freed, 10), "removed": strings.Join(names, " ")}}, nil
		},
	})
}

// choose finds leftovers by their names, and refuses those that are needed.
func choose(ctx context.Context, f *cutover.Flow, names []string) (chosen []Leftover, err error) {
	all, err := Leftovers(ctx, f)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		i := slices.IndexFunc(all, func(l Leftover) bool { return l.Name == name })
		switch {
		case i < 0:
			return nil, hold.Refuse(hold.KindRefused, "leftover_unknown", "there is no %s; prune lists what there is", name)
		case all[i].Needed != "":
			return nil, hold.Refuse(hold.KindRefused, "leftover_needed", "%s cannot be removed: %s", name, all[i].Needed)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
