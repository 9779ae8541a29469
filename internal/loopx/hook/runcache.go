package hook

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// IsInRunCache reports whether a program is in a virtual environment below a folder that is tagged as a cache. A tag in
// the environment itself means nothing: uv also writes one into those that it installs permanently.
func IsInRunCache(program string) bool {
	dir := filepath.Dir(filepath.Dir(pathname.Resolve(program, "")))
	if !pathname.Exists(filepath.Join(dir, "pyvenv.cfg")) {
		return false
	}
	for dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if pathname.Exists(filepath.Join(dir, "CACHEDIR.TAG")) {
			return true
		}
	}
	return false
}

// CheckPermanent refuses a program in a cache. Call it before the path is recorded for later use.
func CheckPermanent(program string) error {
	if !IsInRunCache(program) {
		return nil
	}
	return failure.Refuse(failure.KindRefused, "program_in_cache",
		"this loopx-migrate runs from a cache, as under uvx or pipx run, and cannot be started once that is cleaned")
}
