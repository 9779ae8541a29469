package rehearsal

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

// CheckResultPath returns an error if the result file out already exists, or cannot be written. Call it before the
// rehearsal, so that neither the new result nor an older one is lost at the end.
func CheckResultPath(out string) error {
	if out == "" {
		return nil
	}
	if info, err := os.Stat(filepath.Dir(out)); errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return &hold.Refusal{
			Kind:     hold.KindRefused,
			Reason:   "folder_missing",
			Err:      err,
			Sentence: "--out names a file in a folder that does not exist",
			Remedy:   "create that folder, or correct --out",
		}
	} else if err != nil {
		return err
	}
	if system.Unwritable(filepath.Dir(out)) {
		return hold.Unreachable("no_permission", "this user cannot write to the folder of --out", nil).
			WithRemedy("make that folder writable")
	}
	if _, err := os.Lstat(out); err == nil {
		return outputExistsError()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func outputExistsError() error {
	return hold.Refuse(hold.KindRefused, "place_taken",
		"the file that --out names already exists").WithRemedy("move that file away")
}

// Save writes the result to a new file. It never replaces an existing one.
func Save(r *evidence.Rehearsal, out string) error {
	if r == nil || out == "" {
		return omittedError("Save", "a result and a path")
	}
	text, err := r.Encode()
	if err != nil {
		return err
	}
	if err = atomicfile.Create(out, 0o600, text); errors.Is(err, fs.ErrExist) {
		return outputExistsError()
	}
	return err
}
