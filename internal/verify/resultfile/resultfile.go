// Package resultfile writes the result of a rehearsal. In each function, option is what the caller calls the path.
package resultfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// CheckPath returns an error if the file out already exists, or cannot be written.
func CheckPath(out, option string) error {
	if out == "" {
		return nil
	}
	if info, err := os.Stat(filepath.Dir(out)); errors.Is(err, fs.ErrNotExist) || (err == nil && !info.IsDir()) {
		return &hold.Refusal{
			Kind:     hold.KindRefused,
			Reason:   "folder_missing",
			Err:      err,
			Sentence: option + " names a file in a folder that does not exist",
			Remedy:   "create that folder, or correct " + option,
		}
	} else if err != nil {
		return err
	}
	if system.Unwritable(filepath.Dir(out)) {
		return hold.Unreachable("no_permission", "this user cannot write to the folder of "+option, nil).
			WithRemedy("make that folder writable")
	}
	if _, err := os.Lstat(out); err == nil {
		return outputExistsError(option)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func outputExistsError(option string) error {
	return hold.Refuse(hold.KindRefused, "place_taken",
		"the file that %s names already exists", option).WithRemedy("move that file away")
}

// Save writes the result to a new file. It never replaces an existing one.
func Save(r *evidence.Rehearsal, out, option string) error {
	text, err := r.Encode()
	if err != nil {
		return err
	}
	if err = atomicfile.Create(out, 0o600, text); errors.Is(err, fs.ErrExist) {
		return outputExistsError(option)
	}
	return err
}
