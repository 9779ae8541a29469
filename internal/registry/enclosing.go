package registry

import (
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Enclosing returns the registry of the nearest project at or above a folder, or "". Like git, it stops at a
// project that belongs to another user, because a project determines which LoopX program is run.
func Enclosing(folder string) string {
	for below := ""; folder != below; below, folder = folder, filepath.Dir(folder) {
		path := filepath.Join(folder, ".loopx", "registry.json")
		info, err := os.Stat(path)
		switch {
		case err != nil || !info.Mode().IsRegular():
		case system.Foreign(path, info):
			return ""
		default:
			return path
		}
	}
	return ""
}
