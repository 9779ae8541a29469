//go:build unix

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/cli/config"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// WithRealLimits is the name in PATH under which the program under test keeps its default limits.
const WithRealLimits = "unrelaxed-loopx-migrate"

// Main runs a package's tests with the program under test in PATH, also under the other names. That program is the test
// binary of package main, which checks its own advice. provide returns its path, and may put it into dir.
func Main(m *testing.M, provide func(dir string) (string, error), otherNames ...string) int {
	dir, err := os.MkdirTemp("", "loopx-migrate-test-")
	if err != nil {
		panic(err)
	}
	defer func() {
		if err := os.RemoveAll(dir); err != nil {
			panic(err)
		}
	}()
	program, err := provide(dir)
	if err != nil {
		panic(err)
	}
	for _, name := range append(otherNames, "loopx-migrate", WithRealLimits) {
		if err := os.Symlink(program, filepath.Join(dir, name)); err != nil {
			panic(err)
		}
	}
	// Each preview of a move to SQLite would start the machine's Node.js, which takes 40 ms.
	if fails, err := exec.LookPath("false"); err == nil {
		if err := os.Symlink(fails, filepath.Join(dir, "node")); err != nil {
			panic(err)
		}
	}
	if err := os.Setenv("PATH", pathWithoutLoopX(dir)); err != nil {
		panic(err)
	}
	if err := os.Setenv("PYTHONUSERBASE", dir); err != nil { // nor one from pip install --user
		panic(err)
	}
	if err := os.Setenv(config.Variable("config"), config.Off); err != nil { // those of whoever runs the tests
		panic(err)
	}
	if err := os.Setenv("PGPASSFILE", filepath.Join(dir, "pgpass")); err != nil {
		panic(err)
	}
	return pgtest.Main(m)
}

// Build builds the program under test for Main, with the build tags and the race detector of the running test.
func Build(dir string) (string, error) {
	program := filepath.Join(dir, "loopx-migrate.test")
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s", "-o", program}
	info, _ := debug.ReadBuildInfo() // a module's tests always have it
	for _, setting := range info.Settings {
		if setting.Key == "-tags" || setting.Key == "-race" {
			args = append(args, setting.Key+"="+setting.Value)
		}
	}
	build := exec.Command("go", append(args, info.Main.Path+"/cmd/loopx-migrate")...)
	build.Stderr = os.Stderr
	return program, build.Run()
}

// pathWithoutLoopX is dir followed by PATH, without a developer's own LoopX, which would change the
// answers. The programs beside it are linked into dir.
func pathWithoutLoopX(dir string) string {
	path := []string{dir}
	for _, folder := range filepath.SplitList(os.Getenv("PATH")) {
		if _, err := exec.LookPath(filepath.Join(folder, "loopx")); err != nil {
			path = append(path, folder)
			continue
		}
		entries, _ := os.ReadDir(folder) // a test that needs a missing program says so
		for _, entry := range entries {
			if entry.Name() != "loopx" {
				_ = os.Symlink(filepath.Join(folder, entry.Name()), filepath.Join(dir, entry.Name())) // the first of a name wins
			}
		}
	}
	return strings.Join(path, string(filepath.ListSeparator))
}
