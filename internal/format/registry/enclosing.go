package registry

import (
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Enclosing returns the registry of the nearest project at or above a folder, or "". Like git, it stops at a
// project that belongs to another user, because a project determines which LoopX program is run.
func Enclosing(folder string) string {
	if path, isForeign := Nearest(folder); !isForeign {
		return path
	}
	return ""
}

// Nearest is like Enclosing, but also returns a registry that belongs to another user.
//
// If folder is in no project, the user may have entered it through a link that leads out of one. Only the shell's
// name for the folder shows that.
func Nearest(folder string) (path string, isForeign bool) {
	if path, isForeign = findAbove(folder); path != "" {
		return path, isForeign
	}
	if path, isForeign = findAbove(pathname.InShell(folder)); path == "" {
		return "", false
	}
	project := pathname.Resolve(filepath.Dir(filepath.Dir(path)), "")
	return filepath.Join(pathname.TrueCase(project), ".loopx", "registry.json"), isForeign
}

func findAbove(folder string) (path string, isForeign bool) {
	for below := ""; folder != below; below, folder = folder, filepath.Dir(folder) {
		path := filepath.Join(folder, ".loopx", "registry.json")
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			return path, system.Foreign(path, info)
		}
	}
	return "", false
}
