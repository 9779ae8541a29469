package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// eventLog, beside a state file, is what LoopX renders the Markdown from if it is there.
const eventLog = "events.jsonl"

// Inventory is what a backup of a Goal on this host contains, besides its history and its registry entry.
type Inventory struct {
	source    Source
	stateFile string // with links resolved
	files     []sourceFile
	targets   []target
	folders   []string // those that are read, with links resolved
	omitted   omissions
}

type sourceFile struct{ member, path string }

// TakeInventory finds the files of a Goal by the table of parts. It refuses one that cannot be read.
func TakeInventory(s Source) (*Inventory, error) {
	root, id := s.Place.Root(), s.Place.GoalID()
	inv := &Inventory{source: s, stateFile: pathname.Resolve(s.StateFile, ""), targets: []target{{"runtime_root", root, rootMember}}}
	entry, err := registry.ParseObject(s.Entry)
	if err != nil {
		return nil, fmt.Errorf("the Goal's registry entry: %w", err)
	}
	if checkID(id) != nil {
		return nil, hold.Refuse(hold.KindUsage, "goal_id_not_one_segment",
			"a restore would refuse the Goal id %q: it must be a folder's name of at most 255 bytes, without control characters or outer spaces", clip(id))
	}
	if len(s.Entry) > system.MaxMarker {
		return nil, system.TooLarge("the Goal's registry entry", system.MiB(system.MaxMarker))
	}
	if err := inv.addStateFile(); err != nil {
		return nil, err
	}
	for _, part := range parts.Copied() {
		dir, member := part.In(root, s.Project, id), path.Join(rootMember, part.Path(id))
		if part.Base == parts.Project {
			if _, err := os.Lstat(dir); err != nil || s.Project == "" || slices.Contains(inv.folders, pathname.Resolve(dir, "")) { // as in a project in the home folder
				continue
			}
			member = path.Join("project", part.Path(id))
			inv.targets = append(inv.targets, target{"project_" + strings.ReplaceAll(part.Name, " ", "_"), dir, member})
		}
		if err := inv.addFolder(member, dir); err != nil {
			return nil, err
		}
	}
	if s.Retained != nil {
		inv.files = append(inv.files, sourceFile{path.Join(rootMember, s.Retained.Where), filepath.Join(root, filepath.FromSlash(s.Retained.Where))})
	}
	if err := inv.addPreferences(entry.Text("goal_instance_id")); err != nil {
		return nil, err
	}
	if _, external := parts.Travelling(entry); len(external) > 0 {
		inv.omitted.add("a restore will not install these keys of the registry entry: %s", strings.Join(external, ", "))
	}
	if most := maxMembers - 4; len(inv.files) > most { // the entry, the history, the fence and the manifest are members too
		return nil, hold.Refuse(hold.KindRefused, "file_too_large", "the Goal has %d files, and a backup takes %d", len(inv.files), most)
	}
	inv.nameWhatStays()
	return inv, nil
}

// Omitted has a sentence for each thing that belongs to the Goal and is left out.
func (inv *Inventory) Omitted() []string {
	return append(slices.Clone(omissions(inv.source.Omitted)), inv.omitted...).shortened()
}

// Covers reports whether a new file at a path would become part of the backup.
func (inv *Inventory) Covers(file string) bool {
	return slices.ContainsFunc(inv.folders, func(dir string) bool { return pathname.Within(pathname.Resolve(file, ""), dir) })
}

// addStateFile adds the state file, and an event log beside it, wherever in the project they are.
func (inv *Inventory) addStateFile() error {
	id, file := inv.source.Place.GoalID(), inv.source.StateFile
	switch info, err := os.Stat(file); {
	case errors.Is(err, fs.ErrNotExist):
		inv.omitted.add("the backup has no prose, since the state file %q does not exist", file)
		return nil
	case err != nil:
		return cannotRead(file, err)
	case info.IsDir():
		return cannotRead(file, syscall.EISDIR)
	case info.Size() > system.MaxState:
		return system.TooLarge(file, system.MiB(system.MaxState))
	}
	state := target{stateKey + id, file, goalMember(id) + "/active-state/" + filepath.Base(file)}
	log := target{"event_log:" + id, filepath.Join(filepath.Dir(file), eventLog), goalMember(id) + "/event-log/" + eventLog}
	for _, t := range []target{state, log} {
		if pathname.Exists(t.Source) {
			inv.targets = append(inv.targets, t)
			if err := inv.addFile(t.Member, t.Source); err != nil {
				return err
			}
		}
	}
	return nil
}

// addFolder adds the files in a folder. It follows a link only in the place of a part, where LoopX
// does too: any other could lead to a whole disk, or to secrets.
func (inv *Inventory) addFolder(member, dir string) error {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		if _, err := os.Lstat(dir); err == nil {
			inv.omitted.add("%s is a link that leads nowhere; if its disk is not mounted, mount it and export again", quote(dir))
		}
		return nil
	} else if err != nil {
		return cannotRead(dir, err)
	}
	inv.folders = append(inv.folders, resolved)
	return filepath.WalkDir(resolved, func(file string, entry fs.DirEntry, err error) error {
		rest := file[len(resolved):]
		name, shown := member+filepath.ToSlash(rest), dir+rest
		switch {
		case errors.Is(err, fs.ErrNotExist): // an agent removed it meanwhile
		case err != nil:
			return cannotRead(shown, err)
		case entry.IsDir(), shown == inv.source.StateFile, file == inv.stateFile, Transient(file):
		case tooLong(name):
			inv.omitted.add("%s is left out, since its path is longer or deeper than a backup allows", quote(shown))
		case entry.Type().IsRegular() && rest != "":
			return inv.addFile(name, file)
		case entry.Type()&fs.ModeSymlink != 0 && inv.isPart(name):
			return inv.addFolder(name, shown)
		case entry.Type()&fs.ModeSymlink != 0:
			to, _ := os.Readlink(file) // it only informs
			inv.omitted.add("%s is a link to %s, which is left out; copy it yourself", quote(shown), quote(to))
		default:
			inv.omitted.add("%s is left out, since it is a pipe, a socket, a device, or a file in the place of a folder", quote(shown))
		}
		return nil
	})
}

func (inv *Inventory) isPart(member string) bool {
	id := inv.source.Place.GoalID()
	part, _ := parts.Classify(id, parts.Root, strings.TrimPrefix(member, rootMember+"/"))
	return member == path.Join(rootMember, part.Path(id)) && part != parts.Cadence
}

func (inv *Inventory) addFile(member, file string) error {
	opened, err := system.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return cannotRead(file, err)
	}
	inv.files = append(inv.files, sourceFile{member, file})
	return opened.Close()
}

// addPreferences adds the remembered instructions that LoopX uses for the Goal.
func (inv *Inventory) addPreferences(instance string) error {
	root, id := inv.source.Place.Root(), inv.source.Place.GoalID()
	dir := parts.Preferences.In(root, "", id)
	scopes, err := PreferenceScopes(root)
	if err != nil {
		return cannotRead(dir, err)
	}
	for _, folder := range slices.Sorted(maps.Keys(scopes)) {
		switch scope := scopes[folder]; {
		case scope == Scope{}:
			inv.omitted.add("the remembered instructions in %s cannot be read, and may be this Goal's", quote(filepath.Join(dir, folder)))
		case scope.GoalID != id:
		case scope.GoalInstanceID != instance || !isHash(folder) || !pathname.Same(scope.StateRef, inv.stateFile):
			inv.omitted.add("%s", outdatedPreferences(scope))
		default:
			if err := inv.addFolder(path.Join(rootMember, parts.Preferences.Path(id), folder), filepath.Join(dir, folder)); err != nil {
				return err
			}
		}
	}
	return nil
}

func cannotRead(file string, err error) error {
	refusal := *hold.AsRefusal(err)
	refusal.Sentence = quote(file) + " belongs to the Goal and cannot be read: " + causeOf(err)
	return &refusal
}
