package backup

import (
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Stage is a private folder that holds the files of one Goal.
type Stage struct {
	Dir string
	// Place is a runtime root in it, with the writer fence, the Goal's parts and any raw store.
	Place authority.Place
}

// NewStage returns the stage in dir, which must be absolute. It creates nothing.
func NewStage(dir, id string) (Stage, error) {
	place, err := authority.NewPlace(filepath.Join(dir, "root"), id)
	return Stage{dir, place}, err
}

// Base is the folder that stands for the runtime root or the project.
func (s Stage) Base(base parts.Base) string {
	if base == parts.Root {
		return s.Place.Root()
	}
	return filepath.Join(s.Dir, "project-files")
}

// Path is where a part is staged.
func (s Stage) Path(part parts.File) string {
	return part.In(s.Base(parts.Root), s.Base(parts.Project), s.Place.GoalID())
}

// StateFile returns the path of the staged state file, which is staged separately from the notes folder.
func (s Stage) StateFile() string { return filepath.Join(s.Dir, "project", "ACTIVE_GOAL_STATE.md") }

// Files returns the path of the staged folder goals/ID.
func (s Stage) Files() string { return s.Path(parts.GoalFolder) }

// Mode is the mode that a file has in a backup and after a restore: private, with the owner's execute bit.
func Mode(info fs.FileInfo) fs.FileMode { return privateMode(info.Mode()&0o100 != 0) }

func privateMode(executable bool) fs.FileMode {
	if executable {
		return 0o700
	}
	return 0o600
}

// Transient reports whether the file at a path is one of LoopX's locks or temporary files.
func Transient(path string) bool {
	return parts.Transient(filepath.Base(path), func() []byte { return system.ReadBeginning(path, parts.MaxLock) })
}
