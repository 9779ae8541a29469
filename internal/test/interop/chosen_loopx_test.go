//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	// packaged is the newest release that the install script gets from pip. Tests that edit LoopX's source, load its
	// PostgreSQL store or have LoopX 2 read Markdown always use it.
	packaged = "2.1.1"
	// chosenLoopXVariable names a program that the other tests use instead.
	chosenLoopXVariable = "LOOPX_MIGRATE_INTEROP_LOOPX"
)

// newest is the release under test. Tables of cases name it, so it is known before TestMain runs.
var chosenLoopX, newest, errChosenLoopX = identifyChosenLoopX()

func identifyChosenLoopX() (path, release string, err error) {
	path = os.Getenv(chosenLoopXVariable)
	if path == "" {
		return "", packaged, nil
	}
	if !filepath.IsAbs(path) {
		return "", "", fmt.Errorf("%s is not an absolute path", path)
	}
	home, err := os.MkdirTemp("", "loopx-migrate-interop-")
	if err != nil {
		return "", "", err
	}
	defer func() { _ = os.RemoveAll(home) }()
	ask := exec.Command(path, "--version")
	ask.Env = append(os.Environ(), "HOME="+home, "LOOPX_USAGE_PING=0")
	out, err := ask.Output()
	if err != nil {
		return "", "", err
	}
	release, isLoopX := strings.CutPrefix(strings.TrimSpace(string(out)), "loopx ")
	if !isLoopX {
		return "", "", fmt.Errorf("%s --version prints %q", path, out)
	}
	return path, release, nil
}

// earlier returns the program of a release that the install script has installed.
func earlier(release string) string {
	if release == packaged {
		return filepath.Join(installed.folder, "loopx", "bin", "loopx")
	}
	return filepath.Join(installed.folder, "loopx-"+release, "bin", "loopx")
}

// withPackagedLoopX puts the packaged release first on the user's PATH.
func (u user) withPackagedLoopX() user {
	path := filepath.Dir(earlier(packaged)) + ":" + strings.TrimSpace(u.Sh(`echo "$PATH"`))
	u.Host = u.With("PATH=" + path)
	return u
}
