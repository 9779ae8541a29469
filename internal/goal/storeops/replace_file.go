package storeops

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// StateFileHolds returns a hold if the state file cannot be replaced by a rename, which is how both
// LoopX and this program write it.
func StateFileHolds(g *Goal) []hold.Hold {
	path := g.Registration.StateFile
	switch {
	case path == "":
	case system.MountPoint(path):
		return []hold.Hold{{Code: "state_file_mounted", Record: "state_file", Local: path, Detail: stateFileMounted}}
	case system.Unwritable(NearestExistingDir(filepath.Dir(path))):
		return []hold.Hold{{Code: "no_permission", Record: "state_file", Local: filepath.Dir(path),
			Detail: "the state file is in a folder that this user cannot write to"}}
	}
	return nil
}

const stateFileMounted = "the state file is a mount point and cannot be replaced"

// PutFile replaces a file atomically and preserves its owner and mode. A new file is accessible to
// its owner only.
func PutFile(path string, text []byte) error {
	written, err := putFileWithoutFolderSync(path, text)
	if err != nil || !written {
		return err
	}
	return atomicfile.Settle(path)
}

// putFileWithoutFolderSync is PutFile for a caller that syncs the folder itself. A file that already
// has this content is not written.
func putFileWithoutFolderSync(path string, text []byte) (written bool, err error) {
	if err := checkSizeForReadBack(path, text); err != nil {
		return false, err
	}
	now, err := system.ReadFile(path)
	if err == nil && string(now) == string(text) {
		return false, nil
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = atomicfile.ReplaceUnsettled(path, info, text)
	}
	if errors.Is(err, syscall.EBUSY) { // a mount point, on a system that does not list them
		return false, &failure.Refusal{Kind: failure.KindRefused, Reason: "state_file_mounted", Sentence: stateFileMounted, Err: err}
	}
	return err == nil, err
}

// checkSizeForReadBack refuses content that would be too large to read back.
func checkSizeForReadBack(path string, text []byte) error {
	if len(text) > system.MaxFile {
		return system.TooLarge(path, system.MiB(system.MaxFile))
	}
	return nil
}
