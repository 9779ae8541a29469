package system

import (
	"os"
	"runtime"
	"strings"
)

// HolderSuffix follows X.lock in the name of the holder record on Windows.
const HolderSuffix = ".holder"

// HolderPath returns the file to read in place of path. On Windows a locked X.lock is unreadable,
// and LoopX keeps its holder record beside it. Any other path is returned unchanged.
func HolderPath(path string) string {
	if runtime.GOOS != "windows" || !strings.HasSuffix(path, ".lock") {
		return path
	}
	current := path + HolderSuffix
	old, err := os.Stat(current + ".json") // the name up to LoopX 1.3
	if err != nil {
		return current
	}
	if now, err := os.Stat(current); err == nil && !now.ModTime().Before(old.ModTime()) {
		return current
	}
	return current + ".json"
}
