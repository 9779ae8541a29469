package loopx

import (
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// findUserInstall finds a LoopX that `pip install --user` has put outside PATH, as it does on macOS and Windows. Each
// release of Python has a directory of its own there; the most recent installation is chosen.
func findUserInstall() (newest string) {
	var dirs []string
	if base := os.Getenv("PYTHONUSERBASE"); base != "" {
		dirs = append(glob(base, "bin"), glob(base, "Python*/Scripts")...)
	} else if home, err := os.UserHomeDir(); err == nil {
		dirs = append(glob(home, ".local/bin"), glob(home, "Library/Python/*/bin")...)
		if data := os.Getenv("APPDATA"); data != "" {
			dirs = append(dirs, glob(data, "Python/Python*/Scripts")...)
		}
	}
	var installed time.Time
	for _, dir := range dirs {
		path, err := exec.LookPath(filepath.Join(dir, "loopx"))
		if err != nil || !filepath.IsAbs(path) {
			continue
		}
		if info, err := os.Stat(path); err == nil && (newest == "" || info.ModTime().After(installed)) {
			newest, installed = path, info.ModTime()
		}
	}
	return newest
}
