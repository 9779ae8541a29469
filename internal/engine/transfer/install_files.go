package transfer

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	// declinedFolder holds the backup's versions that were not chosen, first in the stage and then in the
	// quarantine.
	declinedFolder = "from-backup"
	// replacedFolder holds, in the stage, this host's replaced versions of parts that are not whole files.
	replacedFolder = "replaced"
)

func declinedVersionPath(name string) string { return path.Join(declinedFolder, name) }

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// installFiles installs the Goal's folders. If a file has two versions, the one that was not chosen is
// quarantined.
func (in installation) installFiles(ctx context.Context) error {
	overwrites := setOf(in.open.Overwrites)
	install := func(file stagedFile) error {
		switch {
		case file.blocked:
		case file.emptyFolder:
			return errors.Join(faultio.RemoveAll(file.target), copyFile(file.staged, file.target))
		case !file.exists, overwrites[toValidUTF8(file.name)], in.open.OverwritesAll():
			return in.replaceFile(file.staged, file.target, file.name)
		case file.target == runIndexOf(in.f):
			return mergeRunIndex(file)
		default:
			if grown, related, err := compareFilesByPrefix(file.target, file.staged); err != nil || related && grown <= 0 {
				return err
			}
		}
		return copyFile(file.staged, in.quarantinePath(declinedVersionPath(file.name)))
	}
	folders := goalFolders(in.stage, in.f.Place.Root(), in.open.Project)
	if err := in.removeFilesOnlyHere(ctx, folders); err != nil {
		return err
	}
	for _, f := range folders {
		moved, err := f.moveWholeFolder(in.open.StateFile)
		if err == nil && !moved {
			err = f.eachFile(ctx, in.open.StateFile, install)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// removeFilesOnlyHere quarantines what the hand-over does not have, and removes the folders that are then empty.
func (in installation) removeFilesOnlyHere(ctx context.Context, folders []goalFolder) error {
	removes := setOf(in.open.Removes)
	for _, f := range folders {
		if len(removes) == 0 {
			break
		}
		err := f.eachHostFile(ctx, func(name, file string) error {
			if !removes[toValidUTF8(name)] {
				return nil
			}
			content, _, err := storeops.DigestFile(file)
			if err == nil {
				err = copyFile(file, in.freeQuarantinePath(name, content))
			}
			if err != nil {
				return err
			}
			return atomicfile.Remove(file)
		})
		if err != nil {
			return err
		}
	}
	for _, name := range in.open.Removes {
		base, rest, _ := splitName(name)
		for dir := path.Dir(rest); ; dir = path.Dir(dir) {
			part, known := parts.Classify(in.open.GoalID, base, dir)
			if !known || dir == part.Path(in.open.GoalID) || !removeIfEmpty(in.hostFile(base, dir)) {
				break
			}
		}
	}
	return nil
}

func (in installation) hostFile(base parts.Base, rest string) string {
	return filepath.Join(map[parts.Base]string{parts.Root: in.f.Place.Root(), parts.Project: in.open.Project}[base], filepath.FromSlash(rest))
}

func removeIfEmpty(dir string) (gone bool) {
	entries, err := os.ReadDir(dir)
	return errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 && faultio.Remove(dir) == nil
}

// putBackRemovedFiles undoes removeFilesOnlyHere, since the previous Goal may need those files after an undo.
func (in installation) putBackRemovedFiles() error {
	removes := setOf(in.open.Removes)
	if len(removes) == 0 || !isFolder(in.quarantinePath("")) {
		return nil
	}
	return eachQuarantinedVersion(in.quarantinePath(""), in.open.StateFile, func(name, rel, file string) error {
		base, rest, _ := splitName(rel)
		if _, err := os.Lstat(in.hostFile(base, rest)); !removes[name] || !errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return copyFile(file, in.hostFile(base, rest))
	})
}

// moveWholeFolder renames a folder into place if this host has none, which saves a flush for each file.
func (f goalFolder) moveWholeFolder(stateFile string) (moved bool, err error) {
	if !pathname.Exists(f.staged) {
		return false, nil
	}
	if there, err := storeops.Exists(f.target); err != nil || there || hasLinkBelow(f.linkBoundary, f.target) || pathname.Within(stateFile, f.target) {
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

// quarantineUnchosenVersions quarantines the unchosen versions of the parts that are not files in the Goal's folders.
func (in installation) quarantineUnchosenVersions(context.Context) error {
	for folder, to := range map[string]string{declinedFolder: declinedFolder, replacedFolder: ""} {
		staged := filepath.Join(in.stage.Dir, folder)
		if !pathname.Exists(staged) {
			continue
		}
		err := filepath.WalkDir(staged, func(file string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			content, _, err := storeops.DigestFile(file)
			if err != nil {
				return err
			}
			return copyFile(file, in.freeQuarantinePath(path.Join(to, filepath.ToSlash(file[len(staged)+1:])), content))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceFile copies a staged file over target. If target differs, it is quarantined first.
func (in installation) replaceFile(staged, target, name string) error {
	if same, err := in.quarantineIfDifferent(staged, target, name); same && haveSameMode(staged, target) || err != nil {
		return err
	} else if same && !pathname.Exists(in.quarantinePath(name)) {
		if err := copyFile(target, in.quarantinePath(name)); err != nil {
			return err
		}
	}
	return copyFile(staged, target)
}

func haveSameMode(first, second string) bool {
	a, errFirst := os.Stat(first)
	b, errSecond := os.Stat(second)
	return errFirst == nil && errSecond == nil && backup.Mode(a) == backup.Mode(b)
}

// quarantineIfDifferent copies target to the quarantine, unless it has the same content as the staged file.
func (in installation) quarantineIfDifferent(staged, target, name string) (same bool, err error) {
	old, _, err := storeops.DigestFile(target)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if now, _, err := storeops.DigestFile(staged); err != nil || now == old {
		return true, err
	}
	return false, copyFile(target, in.freeQuarantinePath(name, old))
}

// quarantinePath returns the path of a file in this restore's quarantine folder.
func (in installation) quarantinePath(name string) string {
	return filepath.Join(in.f.Folder.Quarantine(in.open.ID), filepath.FromSlash(name))
}

// freeQuarantinePath is like quarantinePath, for a file with the given digest. It adds a suffix if the path holds
// other content, which an earlier run may have put there.
func (in installation) freeQuarantinePath(name string, content authority.Digest) string {
	if there, _, err := storeops.DigestFile(in.quarantinePath(name)); errors.Is(err, fs.ErrNotExist) || err == nil && there == content {
		return in.quarantinePath(name)
	}
	return in.quarantinePath(name + "." + content.String()[:12])
}

// copyFile makes a durable, private copy that keeps the owner's execute bit.
func copyFile(from, to string) error {
	source, err := system.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err == nil {
		err = atomicfile.MkdirAll(filepath.Dir(to), 0o700)
	}
	if err != nil {
		return err
	}
	return atomicfile.ReplaceFrom(to, backup.Mode(info), func(out io.Writer) error {
		_, err := io.Copy(out, source)
		return err
	})
}
