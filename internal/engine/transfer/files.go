package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// goalFolder is one of the Goal's folders, with its paths in the stage and on this host.
type goalFolder struct {
	parts.File
	id             string
	staged, target string
	// linkBoundary is the deepest folder in the path of target that may be a symbolic link. A project's files come
	// from git, so a link among them could lead anywhere.
	linkBoundary string
}

// goalFolders lists the Goal's folders, in the stage and on this host.
func goalFolders(stage backup.Stage, root, project string) (folders []goalFolder) {
	id := stage.Place.GoalID()
	for _, part := range parts.Copied() {
		target := part.In(root, project, id)
		f := goalFolder{part, id, stage.Path(part), target, target}
		if part.Base == parts.Project {
			f.linkBoundary = project
		}
		folders = append(folders, f)
	}
	return folders
}

func hostPath(f *cutover.Flow, part parts.File) string {
	return part.In(f.Place.Root(), f.Registration.Project, f.Place.GoalID())
}

// stagedFile is a file of a goalFolder, with its paths in the stage and on this host.
type stagedFile struct {
	part           parts.File
	staged, target string
	// name is the file's path in the quarantine.
	name string
	// exists says that target is a regular file. blocked says that a link or another obstacle prevents writing it.
	exists, blocked bool
	// emptyFolder says that target is a folder that contains no files at any depth.
	emptyFolder bool
}

// eachFile visits the staged files of a folder, except one that would take the place of the state file, and the
// locks that an import of Markdown files has left in the stage.
func (f goalFolder) eachFile(ctx context.Context, stateFile string, visit func(stagedFile) error) error {
	if !pathname.Exists(f.staged) {
		return nil
	}
	return filepath.WalkDir(f.staged, func(staged string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || backup.Transient(staged) {
			return errors.Join(err, ctx.Err())
		}
		rest := staged[len(f.staged)+1:]
		inBase := path.Join(f.Path(f.id), filepath.ToSlash(rest))
		file := stagedFile{staged: staged, target: filepath.Join(f.target, rest), name: joinName(f.Base, inBase)}
		if pathname.Same(file.target, stateFile) {
			return nil
		}
		file.part, _ = parts.Classify(f.id, f.Base, inBase)
		info, err := os.Lstat(file.target)
		trusted := f.linkBoundary
		if slices.Contains(linkableParts, file.part) {
			trusted = filepath.Join(f.target, path.Base(file.part.Path(f.id)))
		}
		switch {
		case err == nil && info.IsDir() && !hasLinkBelow(trusted, file.target) && allFilesMatch(file.target, func(string) bool { return false }):
			file.emptyFolder = true
		case hasLinkBelow(trusted, file.target), errors.Is(err, syscall.ENOTDIR), err == nil && !info.Mode().IsRegular():
			file.blocked = true
		case err == nil:
			file.exists = true
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}
		return visit(file)
	})
}

// linkableParts are the folders in goals/ID that may be symbolic links, for example to another disk. LoopX and
// export follow these links too.
var linkableParts = []parts.File{parts.Runs, parts.Declarations, parts.Leases}

// eachHostFile visits the regular files that this host has in a folder, without LoopX's locks.
func (f goalFolder) eachHostFile(ctx context.Context, visit func(name, file string) error) error {
	tops := []string{""}
	for _, part := range linkableParts {
		if top := path.Base(part.Path(f.id)); f.File == parts.GoalFolder && hasLinkBelow(f.target, filepath.Join(f.target, top)) {
			tops = append(tops, top)
		}
	}
	for _, top := range tops {
		dir := filepath.Join(f.target, top)
		if !isFolder(dir) || hasLinkBelow(f.linkBoundary, f.target) {
			continue
		}
		// The trailing separator makes WalkDir follow a link.
		err := filepath.WalkDir(dir+string(filepath.Separator), func(file string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() || backup.Transient(file) {
				return errors.Join(err, ctx.Err())
			}
			return visit(joinName(f.Base, f.Path(f.id), file[len(f.target):]), file)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// hasLinkBelow reports whether a path, or a folder between it and base, is a symbolic link.
func hasLinkBelow(base, path string) bool {
	for ; len(path) > len(base); path = filepath.Dir(path) {
		if info, err := os.Lstat(path); err == nil && info.Mode()&(fs.ModeSymlink|fs.ModeIrregular) != 0 {
			return true
		}
	}
	return false
}

// chooseFiles chooses a version of each file in the Goal's folders.
func (x *restore) chooseFiles(ctx context.Context) error {
	folders := goalFolders(x.stage, x.f.Place.Root(), x.f.Registration.Project)
	if x.isHandOver() {
		if err := x.findFilesOnlyHere(ctx, folders); err != nil {
			return err
		}
	}
	for _, f := range folders {
		if err := f.eachFile(ctx, x.stateFile, func(file stagedFile) error { return x.chooseFile(ctx, f, file) }); err != nil {
			return err
		}
	}
	return nil
}

func (x *restore) chooseFile(ctx context.Context, f goalFolder, file stagedFile) (err error) {
	v := partVersions{part: file.part.Name, name: toValidUTF8(file.name), absent: true}
	switch source := x.choices.sourceOf(v.name); {
	case file.blocked && !x.removesBlockingPaths(f, file):
		x.recordOutcome(v, obstructed, "a link, file or folder is in its way; move that away and restore again")
		return nil
	case !file.exists:
	case file.target == runIndexOf(x.f) && (!x.isHandOver() || source == takeHost):
		return x.planRunIndexMerge(file)
	default:
		if v, err = x.compareFile(ctx, file); err != nil {
			return err
		}
	}
	if x.chooseVersion(v) && file.exists {
		x.overwrites = append(x.overwrites, v.name)
	}
	return nil
}

// findFilesOnlyHere records the files that only this host has, which restoring a hand-over moves to the
// quarantine. Links stay, since no backup contains any.
func (x *restore) findFilesOnlyHere(ctx context.Context, folders []goalFolder) error {
	// Paths are compared with links resolved. If the project is the home folder, its notes folder is also goals/ID
	// in the runtime root.
	stays := map[string]bool{x.stateFile: true, pathname.Resolve(x.file.Path, ""): true}
	for _, entry := range x.here.registry.Entries {
		stays[pathname.Resolve(entry.Text("state_file"), x.f.Registration.Project)] = true
	}
	for _, f := range folders {
		err := f.eachFile(ctx, x.stateFile, func(file stagedFile) error {
			if file.exists {
				stays[pathname.Resolve(file.target, "")] = true
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, f := range folders {
		err := f.eachHostFile(ctx, func(name, file string) error {
			_, rest, _ := splitName(name)
			resolved := pathname.Resolve(file, "")
			if stays[resolved] || !x.file.Carries(f.File) || x.keepsStore && f.Base == parts.Root && parts.Leases.Contains(f.id, rest) {
				return nil
			}
			stays[resolved] = true
			if x.choices.sourceOf(toValidUTF8(name)) != takeHost {
				x.removes[toValidUTF8(name)] = true
				x.recordOutcome(partVersions{name: toValidUTF8(name)}, removed, "the hand-over does not have it")
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// removesBlockingPaths reports whether restoring a hand-over removes everything that blocks a file: a file at the
// path of one of its parent folders, or a folder at its own path.
func (x *restore) removesBlockingPaths(f goalFolder, file stagedFile) bool {
	if !x.isHandOver() {
		return false
	}
	for above := path.Dir(file.name); above != "."; above = path.Dir(above) {
		if x.removes[toValidUTF8(above)] {
			return true
		}
	}
	return !hasLinkBelow(f.linkBoundary, file.target) && allFilesMatch(file.target, func(rest string) bool { return x.removes[toValidUTF8(file.name+rest)] })
}

// allFilesMatch reports whether accepts returns true for every file below dir, given its path relative to dir.
func allFilesMatch(dir string, accepts func(rest string) bool) bool {
	return filepath.WalkDir(dir, func(inner string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !accepts(filepath.ToSlash(inner[len(dir):])) {
			return fs.ErrExist
		}
		return err
	}) == nil
}

// compareFile compares this host's version of a file with the staged one.
func (x *restore) compareFile(ctx context.Context, file stagedFile) (v partVersions, err error) {
	name := toValidUTF8(file.name)
	grown, related, errGrowth := compareFilesByPrefix(file.target, file.staged)
	modeHere, modeTheirs, errModes := x.compareModes(file)
	isLog := file.part.Base == parts.Root && path.Ext(name) == ".jsonl"
	continued := isLog && grown < 0 && !x.isHandOver() && x.choices.sources[name] == "" // a log that agents have appended to since
	if err := errors.Join(errGrowth, errModes); err != nil || related && (grown == 0 || continued) && modeHere == modeTheirs {
		return partVersions{name: name, equal: true}, err
	}
	here, errHere := system.ReadAtMost(file.target, system.MaxState)
	theirs, errTheirs := system.ReadAtMost(file.staged, system.MaxState)
	if err := cmp.Or(errHere, errTheirs); err != nil && !errors.Is(err, system.ErrTooLong) {
		return v, err
	}
	if isLog { // a log's rows are for programs, and too long for a diff
		v = partVersions{part: file.part.Name, name: name, isLog: true, hostContains: related && grown < 0, backupContains: related && grown > 0}
	} else if errHere == nil && errTheirs == nil && !slices.Contains(here, 0) && !slices.Contains(theirs, 0) {
		v = compareTexts(file.part.Name, name, here, theirs)
		v.equal = v.equal && !x.isHandOver() // a hand-over must restore a script's exact line endings
	} else {
		v = partVersions{part: file.part.Name, name: name, remark: "the files are binary or too large for a diff"}
	}
	if modeHere != modeTheirs {
		v.equal, v.hostContains, v.backupContains = false, false, false
		v.remark = map[bool]string{true: "only this host's is executable", false: "only the other is executable"}[modeHere > modeTheirs]
	}
	v.absent = errHere == nil && isBlank(here) && (errTheirs != nil || !isBlank(theirs)) && x.choices.quarantined[name] == "" && !x.isHandOver()
	v.evidence = func() ageEvidence {
		if file.part == parts.Cadence {
			return cadenceAge(here, theirs)
		}
		if file.part.Base != parts.Project || errHere != nil {
			return ageEvidence{}
		}
		if a := x.ageFromGitHistory(ctx, file.target, here, wholeFile); a.older && hasCommittedMode(ctx, file.target, modeHere != 0o600) {
			return a
		}
		return ageEvidence{}
	}
	return v, nil
}

// compareModes returns both files' modes. If the backup does not record execute bits, the staged file gets the
// mode of this host's file.
func (x *restore) compareModes(file stagedFile) (here, theirs fs.FileMode, err error) {
	target, errTarget := os.Stat(file.target)
	staged, errStaged := os.Stat(file.staged)
	if err := errors.Join(errTarget, errStaged); err != nil {
		return 0, 0, err
	}
	recorded := x.file.ExecuteBits && file.part != parts.Runs // LoopX creates a run's files with any mode that the umask allows
	if here, theirs = backup.Mode(target), backup.Mode(staged); here == theirs || recorded || x.choices.quarantined[toValidUTF8(file.name)] != "" {
		return here, theirs, nil
	}
	opened, err := faultio.OpenFile(file.staged, os.O_RDWR, 0)
	if err != nil {
		return 0, 0, err
	}
	return here, here, errors.Join(opened.Chmod(here), opened.Close())
}

// compareFilesByPrefix reports whether one of two files is a prefix of the other, and by how many bytes the second is
// longer.
func compareFilesByPrefix(first, second string) (grown int64, related bool, err error) {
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

// cadenceAge finds out which automation cadence is older, from the revision that LoopX increments with each change
// by the owner.
func cadenceAge(here, theirs []byte) ageEvidence {
	var a, b struct{ Revision int64 }
	switch {
	case json.Unmarshal(here, &a) != nil || json.Unmarshal(theirs, &b) != nil || a == b:
		return ageEvidence{}
	case a.Revision < b.Revision:
		return ageEvidence{older: true, reason: "it has a lower revision"}
	}
	return ageEvidence{reason: "it has a higher revision"}
}

// prepareFiles gives the staged files the content that they will have on this host, so that they can be compared.
func (x *restore) prepareFiles(context.Context) error {
	if x.keepsStore { // the backup's leases have ended, or are in the store
		if err := faultio.RemoveAll(x.stage.Path(parts.Leases)); err != nil {
			return err
		}
	}
	if err := x.findQuarantinedVersions(); err != nil {
		return err
	}
	return x.repointRunIndex()
}

// nonStorePartsDigest returns a digest of what the restore writes besides the store, so that the plan digest covers it.
func (x *restore) nonStorePartsDigest() string {
	text, _ := json.Marshal([]any{string(x.entry.JSON()), x.state != nil, x.overwrites, x.removes, x.instructions, x.projectRecord, x.offers, x.r.Take}) // strings always encode
	return authority.DigestOf(text).String()
}
