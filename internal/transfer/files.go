package transfer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

// declinedFolder holds, in the stage and then in the quarantine, the backup's versions that lost to this host's.
const declinedFolder = "from-backup"

// folder is one of the Goal's folders that the backup has.
type folder struct {
	parts.File
	id             string
	staged, target string
	// trusted is the last folder on the way to target that may be a link. A project's files come from
	// git, so a link among them could lead anywhere.
	trusted string
}

// stagedFolders lists the folders to install.
func stagedFolders(stage backup.Stage, root, project string) (folders []folder) {
	id := stage.Place.GoalID()
	for _, part := range parts.Copied() {
		target := part.In(root, project, id)
		f := folder{part, id, stage.Path(part), target, target}
		if part.Base == parts.Project {
			f.trusted = project
		}
		if pathname.Exists(f.staged) {
			folders = append(folders, f)
		}
	}
	return folders
}

func hostPath(f *cutover.Flow, part parts.File) string {
	return part.In(f.Place.Root(), f.Registration.Project, f.Place.GoalID())
}

// stagedFile is a file of a folder.
type stagedFile struct {
	part           parts.File
	staged, target string
	// name is its path in the record and in the quarantine.
	name string
	// exists says that target is a regular file, and blocked that a link or something else is in its way.
	exists, blocked bool
}

// eachFile visits the staged files of a folder, except one that would take the place of the state file.
func (f folder) eachFile(ctx context.Context, stateFile string, visit func(stagedFile) error) error {
	base := map[parts.Base]string{parts.Root: "runtime-root", parts.Project: "project"}[f.Base]
	return filepath.WalkDir(f.staged, func(staged string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return errors.Join(err, ctx.Err())
		}
		rest := staged[len(f.staged)+1:]
		inBase := path.Join(f.Path(f.id), filepath.ToSlash(rest))
		file := stagedFile{staged: staged, target: filepath.Join(f.target, rest), name: path.Join(base, inBase)}
		if pathname.Same(file.target, stateFile) {
			return nil
		}
		file.part, _ = parts.Classify(f.id, f.Base, inBase)
		info, err := os.Lstat(file.target)
		switch {
		case linked(f.trusted, file.target), errors.Is(err, syscall.ENOTDIR), err == nil && !info.Mode().IsRegular():
			file.blocked = true
		case err == nil:
			file.exists = true
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}
		return visit(file)
	})
}

// linked reports whether a path, or a folder between it and base, is a link.
func linked(base, path string) bool {
	for ; len(path) > len(base); path = filepath.Dir(path) {
		if info, err := os.Lstat(path); err == nil && info.Mode()&(fs.ModeSymlink|fs.ModeIrregular) != 0 {
			return true
		}
	}
	return false
}

// chooseFiles judges each file of the Goal's folders.
func (x *restore) chooseFiles(ctx context.Context) error {
	var blocked []string
	judge := func(file stagedFile) error {
		switch {
		case file.blocked:
			blocked = append(blocked, file.target)
		case file.exists:
			o, d, err := x.compareFile(ctx, file)
			if err != nil {
				return err
			}
			if x.record(finding{file.part.Name, filepath.Base(file.target), o, d}) {
				x.overwrites = append(x.overwrites, file.name)
			}
		default:
			x.found(file.part.Name, missing, difference{})
		}
		return nil
	}
	for _, f := range stagedFolders(x.stage, x.f.Place.Root(), x.f.Registration.Project) {
		if err := f.eachFile(ctx, x.stateFile, judge); err != nil {
			return err
		}
	}
	if len(blocked) > 0 {
		x.note("Warning", "the restore leaves out "+screen.Count(len(blocked), "file")+" with a link or a folder in the way, such as "+blocked[0])
	}
	return nil
}

// compareFile judges a file that both sides have. Most are logs, so one that begins the other is the earlier.
func (x *restore) compareFile(ctx context.Context, file stagedFile) (outcome, difference, error) {
	switch grown, related, err := growth(file.target, file.staged); {
	case err != nil || related && grown == 0:
		return equal, difference{}, err
	case related && grown < 0 && !x.isHandOver():
		return equal, difference{}, nil // the backup has nothing that is not here
	case related && grown > 0:
		return behind, difference{backup: []string{screen.Size(grown) + " more"}}, nil
	}
	const shown = 1 << 20
	here, errHere := system.ReadAtMost(file.target, shown)
	theirs, errTheirs := system.ReadAtMost(file.staged, shown)
	d, a := difference{[]string{"other content"}, []string{"other content"}}, ageUnknown
	switch {
	case errHere != nil || errTheirs != nil || slices.Contains(here, 0) || slices.Contains(theirs, 0):
	case file.part == parts.Cadence:
		d, a = diff(textLines(here), textLines(theirs)), cadenceAge(here, theirs)
	case file.part.Base == parts.Project:
		d, a = diff(textLines(here), textLines(theirs)), x.committedAge(ctx, file.target, textLines(here), textLines)
	default:
		d = diff(textLines(here), textLines(theirs))
	}
	return decide(d, a, x.isHandOver()), d, nil
}

// growth reports whether one of two files begins with the other, and by how many bytes the second is longer.
func growth(first, second string) (grown int64, related bool, err error) {
	var files [2]*os.File
	var sizes [2]int64
	for i, name := range []string{first, second} {
		if files[i], err = system.Open(name); err != nil {
			return 0, false, err
		}
		defer files[i].Close()
		info, err := files[i].Stat()
		if err != nil {
			return 0, false, err
		}
		sizes[i] = info.Size()
	}
	left := min(sizes[0], sizes[1])
	a, b := make([]byte, min(left, 64<<10)), make([]byte, min(left, 64<<10))
	for ; left > 0; left -= int64(len(a)) {
		a, b = a[:min(left, int64(len(a)))], b[:min(left, int64(len(b)))]
		_, errFirst := io.ReadFull(files[0], a)
		_, errSecond := io.ReadFull(files[1], b)
		if err := errors.Join(errFirst, errSecond); err != nil || !slices.Equal(a, b) {
			return 0, false, err
		}
	}
	return sizes[1] - sizes[0], true, nil
}

// cadenceAge compares the revisions by which LoopX counts the owner's changes.
func cadenceAge(here, theirs []byte) age {
	var a, b struct{ Revision int64 }
	switch {
	case json.Unmarshal(here, &a) != nil || json.Unmarshal(theirs, &b) != nil || a == b:
		return ageUnknown
	case a.Revision < b.Revision:
		return olderThanBackup
	}
	return newerThanBackup
}

// prepareFiles makes the staged files what they will be on this host, so that they can be compared.
func (x *restore) prepareFiles() error {
	if x.keepsStore { // the leases of that time have ended, or are in the store
		if err := faultio.RemoveAll(x.stage.Path(parts.Leases)); err != nil {
			return err
		}
	}
	index, runs := filepath.Join(x.stage.Path(parts.Runs), "index.jsonl"), hostPath(x.f, parts.Runs)
	if !pathname.Exists(index) {
		return nil
	}
	err := atomicfile.ReplaceFrom(index, 0o600, func(out io.Writer) error {
		return eachLine(index, func(line []byte) error {
			_, err := out.Write(append(repointed(line, runs), '\n'))
			return err
		})
	})
	if errors.Is(err, bufio.ErrTooLong) { // LoopX writes a few kilobytes
		return hold.Refuse(hold.KindRefused, "backup_invalid", "a row of the run history's index.jsonl exceeds %s", system.MiB(system.MaxState))
	}
	return err
}

// repointed makes a row of the run history's index name its files in runs. It keeps only the
// base name of each path, so that a row cannot make LoopX read another file.
func repointed(line []byte, runs string) (row []byte) {
	done := 0
	for at, value := range valuesOf(line, func(key string) bool { return key == "json_path" || key == "markdown_path" }) {
		var old string
		if json.Unmarshal(value, &old) != nil || old == "" {
			continue
		}
		if now := filepath.Join(runs, path.Base(path.Clean("/"+strings.ReplaceAll(old, `\`, "/")))); now != old {
			row, done = slices.Concat(row, line[done:at], registry.Quote(now)), at+len(value)
		}
	}
	return append(row, line[done:]...)
}

// files installs the Goal's folders. Of two versions of a file, the one that loses goes to the quarantine.
func (in installation) files(ctx context.Context) error {
	overwrites := map[string]bool{}
	for _, name := range in.open.Overwrites {
		overwrites[name] = true
	}
	install := func(file stagedFile) error {
		switch {
		case file.blocked:
			return nil
		case !file.exists, overwrites[file.name], in.open.OverwritesAll():
			return in.replace(file.staged, file.target, file.name)
		}
		if grown, related, err := growth(file.target, file.staged); err != nil || related && grown <= 0 {
			return err
		}
		return copyTo(file.staged, in.kept(path.Join(declinedFolder, file.name)))
	}
	for _, f := range stagedFolders(in.stage, in.f.Place.Root(), in.open.Project) {
		moved, err := f.moveWhole(in.open.StateFile)
		if err == nil && !moved {
			err = f.eachFile(ctx, in.open.StateFile, install)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveWhole renames a folder into place if this host has none, which saves a flush for each file.
func (f folder) moveWhole(stateFile string) (moved bool, err error) {
	if there, err := side.Exists(f.target); err != nil || there || linked(f.trusted, f.target) || pathname.Within(stateFile, f.target) {
		return false, err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(f.target), 0o700); err != nil {
		return false, err
	}
	if err := atomicfile.Move(f.staged, f.target); !errors.Is(err, syscall.EXDEV) {
		return true, err
	}
	return false, nil
}

func copyTo(from, to string) error {
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return atomicfile.Copy(from, to)
}

// partsDigest binds a plan to what it writes besides the store and the state file.
func (x *restore) partsDigest() string {
	text, _ := json.Marshal([]any{string(x.entry.JSON()), x.overwrites, x.instructions}) // they are strings
	return authority.DigestOf(text).String()
}
