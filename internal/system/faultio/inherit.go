package faultio

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Private, added to the mode of a new file or folder, keeps it from inheriting permissions. It is for what leaves a
// Goal, such as a backup: whoever may write to that folder need not be one of the Goal's users.
const Private = fs.ModeExclusive

// Inherit gives a file or folder that this process has just created the access that its parent folder grants, as
// far as this process is permitted to. If root created it, it is given to the folder's owner. If the folder is
// writable by its group or by everyone, they get the owner's permissions. Otherwise users who share a Goal would
// lock each other out, above all its owner. No permissions are added in a folder that only its owner may write to,
// or that has the sticky bit.
//
// OpenFile and Mkdir already do this. Call Inherit for files that other code created, such as a database driver. A
// file of another user is left unchanged. perm is the mode that it was created with, and may have [Private].
func Inherit(path string, perm fs.FileMode) error {
	file, err := system.OpenFile(path, os.O_RDONLY|system.NoFollow|system.NonBlock, 0)
	if err != nil {
		return err
	}
	return closeAndJoin(file, inheritAccess(file, perm))
}

// Born creates an empty file with that mode and the access inherited from its folder, before a database driver
// would create it readable by everyone. An existing file is left unchanged. Born is not counted as an effect: the
// driver would create the file in its next call, so a kill in between leaves the same state as a kill inside the
// driver.
func Born(path string, perm fs.FileMode) error {
	file, err := system.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|system.NoFollow, perm)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return closeAndJoin(file, inheritAccess(file, perm))
}

// inheritAccess implements Inherit. It works on a descriptor, since in a shared folder the name may refer to
// another file by now.
func inheritAccess(file *os.File, perm fs.FileMode) error {
	made, err := file.Stat()
	if err != nil {
		return err
	}
	folder, err := os.Stat(filepath.Dir(file.Name()))
	if err != nil {
		return err
	}
	mine, ok := system.Of(made)
	theirs, known := system.Of(folder)
	if !ok || !known || mine.UID != os.Geteuid() {
		return nil // the owner is unknown, or another user created the file
	}
	inGroup, err := chownLikeFolder(file, mine, theirs, folder.Mode())
	if err != nil {
		return err
	}
	mode := inheritedMode(made.Mode(), folder.Mode(), inGroup)
	if mode == made.Mode() || perm&Private != 0 {
		return nil
	}
	if err := file.Chmod(mode &^ fs.ModeDir); !system.Unsupported(err) {
		return err
	}
	return nil // the mount options determine who has access
}

// chownLikeFolder gives the file the folder's owner and group where that is needed and permitted. It reports
// whether the file then has the folder's group.
func chownLikeFolder(file *os.File, mine, theirs system.File, folder fs.FileMode) (inGroup bool, err error) {
	uid, gid := -1, -1
	if os.Geteuid() == 0 && theirs.UID != 0 && folder&fs.ModeSticky == 0 {
		uid, gid = theirs.UID, theirs.GID
	} else if folder&0o020 != 0 && folder&fs.ModeSticky == 0 && mine.GID != theirs.GID {
		gid = theirs.GID
	}
	if uid < 0 && gid < 0 {
		return mine.GID == theirs.GID, nil
	}
	err = file.Chown(uid, gid)
	if errors.Is(err, fs.ErrPermission) && uid < 0 {
		return false, nil // this user is not in the folder's group, so the group gets no access
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil // the file system has no owners
	}
	return err == nil, err
}

// inheritedMode returns a new file's mode, with the owner's permissions extended to those who may write to the
// folder.
func inheritedMode(made, folder fs.FileMode, inGroup bool) fs.FileMode {
	if folder&fs.ModeSticky != 0 {
		return made
	}
	owner := made & 0o700
	if folder&0o020 != 0 && inGroup {
		made |= owner >> 3
	}
	if folder&0o002 != 0 {
		made |= owner >> 6
	}
	return made
}
