package side

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Irreplaceable is what keeps a new file from being renamed onto the state file, by LoopX or by this program.
func Irreplaceable(g *Goal) []hold.Hold {
	path := g.Registration.StateFile
	switch {
	case path == "":
	case system.MountPoint(path):
		return []hold.Hold{{Code: "state_file_mounted", Record: "state_file", Local: path, Detail: stateFileMounted}}
	case system.Unwritable(Nearest(filepath.Dir(path))):
		return []hold.Hold{{Code: "no_permission", Record: "state_file", Local: filepath.Dir(path),
			Detail: "the state file is in a folder that this user cannot write to"}}
	}
	return nil
}

const stateFileMounted = "the state file is a mount point and cannot be replaced"

// PutFile writes a file with the owner and mode it has, or a new one for its owner alone.
func PutFile(path string, text []byte) error {
	written, err := putWithoutFolderSync(path, text)
	if err != nil || !written {
		return err
	}
	return atomicfile.Settle(path)
}

// putWithoutFolderSync is PutFile without the sync of the folder. A file that already has the text is not written.
func putWithoutFolderSync(path string, text []byte) (written bool, err error) {
	if err := checkReadableSize(path, text); err != nil {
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
	if errors.Is(err, syscall.EBUSY) { // where the system does not show mount points
		return false, &hold.Refusal{Kind: hold.KindRefused, Reason: "state_file_mounted", Sentence: stateFileMounted, Err: err}
	}
	return err == nil, err
}

// checkReadableSize refuses to write a file that could not be read again.
func checkReadableSize(path string, text []byte) error {
	if len(text) > system.MaxFile {
		return system.TooLarge(path, system.MiB(system.MaxFile))
	}
	return nil
}
