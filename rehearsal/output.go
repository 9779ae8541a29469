package rehearsal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
)

// Vacant refuses a place for the result that is taken, or in no folder, before the
// work: at its end the result would be lost, or an older one with it.
func Vacant(out string) error {
	if out == "" {
		return nil
	}
	if info, err := os.Stat(filepath.Dir(out)); errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return &hold.Refusal{Kind: hold.KindRefused, Reason: "folder_missing", Err: err,
			Sentence: "--out names a file in a folder that does not exist"}
	} else if err != nil {
		return err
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
		"the file that --out names already exists; no file is ever replaced")
}

// Save writes the result to a file that is not there yet.
func Save(r *evidence.Rehearsal, out string) error {
	text, err := r.Encode()
	if err != nil {
		return err
	}
	if err = atomicfile.Create(out, 0o600, text); errors.Is(err, fs.ErrExist) {
		return outputExistsError()
	}
	return err
}
