package manifest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// adoptInProgressPath returns the path of an empty file that exists while adopt switches stores. The manifest
// cannot record that state: there may be no manifest, and a half-finished switch can look like a step of
// the migration that it describes.
func (f *Folder) adoptInProgressPath() string { return filepath.Join(f.dir, "adopting") }

func (f *Folder) isAdopting() (bool, error) {
	if err := f.checkPlace(); err != nil {
		return false, err
	}
	_, err := os.Lstat(f.adoptInProgressPath())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// BeginAdoption sets Known.Adopting, durably.
func (f *Folder) BeginAdoption() error {
	if err := f.checkPlace(); err != nil {
		return err
	}
	return atomicfile.Replace(f.adoptInProgressPath(), 0o600, nil)
}

// EndAdoption clears Known.Adopting, if it is set.
func (f *Folder) EndAdoption() error {
	if is, err := f.isAdopting(); !is {
		return err
	}
	return atomicfile.Remove(f.adoptInProgressPath())
}
