//go:build interop && linux

package interop

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// This Python keeps the user's packages below ~/Library, as those of python.org and Homebrew do on macOS.
// Trials and rehearsals give LoopX another home.
func TestUserInstallRunsInAnotherHome(t *testing.T) {
	t.Parallel()
	base, bin := filepath.Join(installed.home, "Library", "Python", "user"), t.TempDir()
	interpreter, err := filepath.EvalSymlinks(python())
	script, unread := os.ReadFile(installed.loopx)
	_, body, _ := strings.Cut(string(script), "import ")
	clitest.Must(t, errors.Join(err, unread, os.MkdirAll(base, 0o700), os.Symlink(filepath.Join(installed.loopx, "..", "..", "lib"), filepath.Join(base, "lib")),
		fixture.WriteExecutable(filepath.Join(bin, "python"), []byte("#!/bin/sh\n"+
			"export PYTHONUSERBASE=\"${PYTHONUSERBASE:-$HOME/Library/Python/user}\"\nexec '"+interpreter+"' \"$@\"\n"), 0o700),
		fixture.WriteExecutable(filepath.Join(bin, "loopx"), []byte("#!"+bin+"/python\nimport "+body), 0o700),
		os.MkdirAll(filepath.Join(bin, "..", "lib", "python", "site-packages", "loopx-"+newest+".dist-info"), 0o700)))
	s, err := (&loopx.Installation{Program: filepath.Join(bin, "loopx")}).Isolated(t.Context())
	clitest.Must(t, err)
	if release, err := s.Version(t.Context()); err != nil || string(release) != newest {
		t.Errorf("%q: %v (%v)", release, err, errors.Unwrap(err))
	}
	clitest.Must(t, s.Close())
}
