package manifest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
)

// adoptingPath returns the path of an empty file that exists while adopt switches stores. The manifest
// cannot record that state: there may be no manifest, and a half-finished switch can look like a step of
// the migration that it describes.
func (f *Folder) adoptingPath() string { return filepath.Join(f.dir, "adopting") }

func (f *Folder) isAdopting() (bool, error) {
	_, err := os.Lstat(f.adoptingPath())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// BeginAdoption sets Known.Adopting, durably.
func (f *Folder) BeginAdoption() error { return atomicfile.Replace(f.adoptingPath(), 0o600, nil) }

// EndAdoption clears Known.Adopting, if it is set.
func (f *Folder) EndAdoption() error {
	if is, err := f.isAdopting(); !is {
		return err
	}
	return atomicfile.Remove(f.adoptingPath())
}
