package backup

import (
	"cmp"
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

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// eventLog is a file beside the state file. If it exists, LoopX renders the Markdown from it.
const eventLog = "events.jsonl"

// RunIndex is the file in the run history that has a row for each run.
const RunIndex = "index.jsonl"

// Inventory is what a backup of a Goal on this host contains, besides its history and its registry entry.
type Inventory struct {
	source    Source
	stateFile string // with links resolved
	files     []sourceFile
	targets   []includedPath
	folders   []string // the folders that are read, with links resolved
	omitted   omissions
	unread    error // error of the first file that is left out as unreadable
}

type sourceFile struct {
	member, path string
	log          fs.FileInfo // for a log that LoopX appends to: its state when it was listed
}

// TakeInventory lists the files of a Goal, using the table in package parts. It leaves out unreadable files; see
// Unread.
func TakeInventory(s Source) (*Inventory, error) {
	root, id := s.Place.Root(), s.Place.GoalID()
	inv := &Inventory{source: s, stateFile: pathname.Resolve(s.StateFile, ""), targets: []includedPath{{"runtime_root", root, rootMember}}}
	entry, err := registry.ParseObject(s.Entry)
	if err != nil {
		return nil, fmt.Errorf("the Goal's registry entry: %w", err)
	}
	if checkID(id) != nil {
		return nil, failure.Refuse(failure.KindUsage, "goal_id_not_one_segment",
			"a restore would refuse the Goal id %q: it must be a folder's name of at most 255 bytes, without control characters or outer spaces", truncateName(id))
	}
	if len(s.Entry) > system.MaxMarker {
		return nil, system.TooLarge("the Goal's registry entry", system.MiB(system.MaxMarker))
	}
	// List the run index first. LoopX writes a run's files before its row, so every file that the listed rows name
	// is then found too.
	index := filepath.Join(parts.Runs.In(root, "", id), RunIndex)
	if info, err := os.Lstat(index); err == nil && info.Mode().IsRegular() {
		inv.addFile(inv.runIndex(), index)
	}
	inv.addStateFile()
	for _, part := range parts.Copied() {
		dir, member := part.In(root, s.Project, id), path.Join(rootMember, part.Path(id))
		if part.Base == parts.Project {
			// The folder is listed already if the project is the home folder.
			if _, err := os.Lstat(dir); err != nil || s.Project == "" || slices.Contains(inv.folders, pathname.Resolve(dir, "")) {
				continue
			}
			member = path.Join("project", part.Path(id))
			inv.targets = append(inv.targets, includedPath{"project_" + strings.ReplaceAll(part.Name, " ", "_"), dir, member})
		}
		inv.addFolder(member, dir)
	}
	inv.addFile(path.Join(rootMember, parts.Offers.Path(id)), parts.Offers.In(root, "", id))
	// Without a writer fence in the backup, a restore creates one.
	if s.Store.Kind != authority.KindLegacy && fence.ReadWriterFence(s.Place).State == fence.WriterFenceEngaged {
		inv.addFile(captureFolder(id)+"/writer-fence.json", s.Place.WriterFence())
	}
	if s.Retained != nil {
		inv.files = append(inv.files, sourceFile{member: path.Join(rootMember, s.Retained.Where), path: filepath.Join(root, filepath.FromSlash(s.Retained.Where))})
	}
	inv.addPreferences(entry.Text("goal_instance_id"))
	if keys := s.Registry.UnknownKeys(); len(keys) > 0 {
		inv.omitted.add("these keys of the registry, outside the Goal's entry, stay on their machine: %s", strings.Join(keys, ", "))
	}
	if _, external := parts.Travelling(entry); len(external) > 0 {
		inv.omitted.add("a restore will not install these keys of the registry entry: %s", strings.Join(external, ", "))
	}
	if most := maxMembers - 3; len(inv.files) > most { // the entry, the history and the manifest are members too
		return nil, failure.Refuse(failure.KindRefused, "file_too_large", "the Goal has %d files, and a backup takes %d", len(inv.files), most).
			WithRemedy("move older files of the run history out of the Goal's folder")
	}
	inv.noteOmittedHostFiles()
	inv.noteUnknownFiles()
	return inv, nil
}

// Omitted has a sentence for each thing that belongs to the Goal and is left out.
func (inv *Inventory) Omitted() []string {
	return append(slices.Clone(omissions(inv.source.Omitted)), inv.omitted...).forDisplay()
}

// Unread is the error of the first file of the Goal that could not be read, or nil. Omitted names them all.
func (inv *Inventory) Unread() error { return inv.unread }

func (inv *Inventory) noteUnreadableFile(err error) {
	inv.unread = cmp.Or(inv.unread, err)
	inv.omitted = slices.Insert(inv.omitted, 0, failure.AsRefusal(err).Sentence)
}

func (inv *Inventory) runIndex() string {
	return path.Join(rootMember, parts.Runs.Path(inv.source.Place.GoalID()), RunIndex)
}

// Covers reports whether a new file at a path would become part of the backup.
func (inv *Inventory) Covers(file string) bool {
	return slices.ContainsFunc(inv.folders, func(dir string) bool { return pathname.Within(pathname.Resolve(file, ""), dir) })
}

// addStateFile adds the state file, and an event log beside it, wherever in the project they are.
func (inv *Inventory) addStateFile() {
	id, file := inv.source.Place.GoalID(), inv.source.StateFile
	switch info, err := os.Stat(file); {
	case file == "": // the caller has already reported that the project is unknown
	case errors.Is(err, fs.ErrNotExist):
		inv.omitted.add("the backup has no prose, since the state file %q does not exist", file)
	case err != nil:
		inv.noteUnreadableFile(cannotReadError(file, err))
	case info.IsDir():
		inv.noteUnreadableFile(cannotReadError(file, syscall.EISDIR))
	case info.Size() > system.MaxState:
		inv.noteUnreadableFile(system.TooLarge(file, system.MiB(system.MaxState)))
	default:
		state := includedPath{stateKey + id, file, goalMember(id) + "/active-state/" + filepath.Base(file)}
		log := includedPath{"event_log:" + id, filepath.Join(filepath.Dir(file), eventLog), goalMember(id) + "/event-log/" + eventLog}
		for _, t := range []includedPath{state, log} {
			if inv.addFile(t.Member, t.Source) {
				inv.targets = append(inv.targets, t)
			}
		}
	}
}

// addFolder adds the files in a folder. It follows a link only where the link is a part's own folder, as LoopX
// does: any other link could lead to a whole disk, or to secrets.
func (inv *Inventory) addFolder(member, dir string) {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		if _, err := os.Lstat(dir); err == nil {
			inv.omitted.add("%s is a link that leads nowhere; if its disk is not mounted, mount it and export again", quotePath(dir))
		}
		return
	} else if err != nil {
		inv.noteUnreadableFile(cannotReadError(dir, err))
		return
	}
	inv.folders = append(inv.folders, resolved)
	_ = filepath.WalkDir(resolved, func(file string, entry fs.DirEntry, err error) error {
		rest := file[len(resolved):]
		name, shown := member+filepath.ToSlash(rest), dir+rest
		switch {
		case errors.Is(err, fs.ErrNotExist): // an agent removed it meanwhile
		case err != nil:
			inv.noteUnreadableFile(cannotReadError(shown, err))
		case entry.IsDir(), shown == inv.source.StateFile, file == inv.stateFile, name == inv.runIndex() && entry.Type().IsRegular(), Transient(file):
		case isNameTooLong(name):
			inv.omitted.add("%s is left out, since its path is longer or deeper than a backup allows", quotePath(shown))
		case entry.Type().IsRegular() && rest != "":
			inv.addFile(name, file)
		case entry.Type()&fs.ModeSymlink != 0 && inv.isPart(name):
			inv.addFolder(name, shown)
		case entry.Type()&fs.ModeSymlink != 0:
			to, _ := os.Readlink(file) // the target is only shown in the message
			inv.omitted.add("%s is a link to %s, which is left out; copy it yourself", quotePath(shown), quotePath(to))
		default:
			inv.omitted.add("%s is left out, since it is a pipe, a socket, a device, or a file in the place of a folder", quotePath(shown))
		}
		return nil
	})
}

func (inv *Inventory) isPart(member string) bool {
	id := inv.source.Place.GoalID()
	part, _ := parts.Classify(id, parts.Root, strings.TrimPrefix(member, rootMember+"/"))
	return member == path.Join(rootMember, part.Path(id)) && part != parts.Cadence
}

// addFile adds a file if it is there and can be read.
func (inv *Inventory) addFile(member, file string) (added bool) {
	opened, err := system.Open(file)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			inv.noteUnreadableFile(cannotReadError(file, err))
		}
		return false
	}
	defer opened.Close()
	listed := sourceFile{member: member, path: file}
	if strings.HasPrefix(member, rootMember+"/") && path.Ext(member) == ".jsonl" {
		listed.log, _ = opened.Stat() // if Stat fails, Write fails too
	}
	inv.files = append(inv.files, listed)
	return true
}

// addPreferences adds the remembered instructions that LoopX uses for the Goal.
func (inv *Inventory) addPreferences(instance string) {
	root, id := inv.source.Place.Root(), inv.source.Place.GoalID()
	dir := parts.Preferences.In(root, "", id)
	scopes, err := PreferenceScopes(root)
	if err != nil {
		inv.noteUnreadableFile(cannotReadError(dir, err))
	}
	for _, folder := range slices.Sorted(maps.Keys(scopes)) {
		switch scope := scopes[folder]; {
		case scope == Scope{}:
			inv.omitted.add("the remembered instructions in %s cannot be read, and may be this Goal's", quotePath(filepath.Join(dir, folder)))
		case scope.GoalID != id:
		case !isHash(folder), inv.source.StateFile != "" && (scope.GoalInstanceID != instance || !pathname.Same(scope.StateRef, inv.stateFile)):
			inv.omitted.add("%s", describeOutdatedPreferences(scope))
		default:
			inv.addFolder(path.Join(rootMember, parts.Preferences.Path(id), folder), filepath.Join(dir, folder))
		}
	}
}

func cannotReadError(file string, err error) error {
	refusal := *failure.AsRefusal(err)
	refusal.Sentence = quotePath(file) + " belongs to the Goal and cannot be read: " + causeOf(err)
	return &refusal
}
