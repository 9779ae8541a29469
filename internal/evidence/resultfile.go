package evidence

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// CheckResultPath returns an error if the file out already exists, or cannot be written.
func CheckResultPath(out, option string) error {
	if out == "" {
		return nil
	}
	if info, err := os.Stat(filepath.Dir(out)); errors.Is(err, fs.ErrNotExist) || (err == nil && !info.IsDir()) {
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   "folder_missing",
			Err:      err,
			Sentence: option + " names a file in a folder that does not exist",
			Remedy:   "create that folder, or correct " + option,
		}
	} else if err != nil {
		return err
	}
	if system.Unwritable(filepath.Dir(out)) {
		return failure.Unreachable("no_permission", "this user cannot write to the folder of "+option, nil).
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
	return failure.Refuse(failure.KindRefused, "place_taken",
		"the file that %s names already exists", option).WithRemedy("move that file away")
}

// SaveResult writes the result to a new file. It never replaces an existing one.
func SaveResult(r *Rehearsal, out, option string) error {
	text, err := r.Encode()
	if err != nil {
		return err
	}
	if err = atomicfile.Create(out, 0o600, text); errors.Is(err, fs.ErrExist) {
		return outputExistsError(option)
	}
	return err
}
