package loopx

import (
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// findBesideThisProgram finds the LoopX of a virtual environment that has both programs and is not activated.
func findBesideThisProgram() string {
	self, err := os.Executable()
	if err != nil {
		return ""
	}
	dir := filepath.Dir(pathname.Resolve(self, ""))
	if info, err := os.Stat(dir); err != nil || info.Mode()&os.ModeSticky != 0 { // anyone can put a loopx into /tmp
		return ""
	}
	path, err := exec.LookPath(filepath.Join(dir, "loopx"))
	if err != nil {
		return ""
	}
	return path
}

// findUserInstall finds a LoopX that `pip install --user` has put outside PATH, as it does on macOS and Windows. Each
// release of Python has a directory of its own there; the most recent installation is chosen.
func findUserInstall() (newest string) {
	var dirs []string
	if base := os.Getenv("PYTHONUSERBASE"); base != "" {
		dirs = append(pathname.Glob(base, "bin"), pathname.Glob(base, "Python*/Scripts")...)
	} else if home, err := os.UserHomeDir(); err == nil {
		dirs = append(pathname.Glob(home, ".local/bin"), pathname.Glob(home, "Library/Python/*/bin")...)
		if data := os.Getenv("APPDATA"); data != "" {
			dirs = append(dirs, pathname.Glob(data, "Python/Python*/Scripts")...)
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
