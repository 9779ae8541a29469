// Package released gives tests the source and the programs of earlier releases.
// Both come from the repository's history and are cached in .tools/releases.
package released

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// Commits are the releases, oldest first.
var Commits = []string{"2dbd272", "1e0fbee", "b1effc32", "cdcd3163"}

// Source returns a directory with the files of a release. It skips the test in a
// checkout that lacks the commit, such as a shallow clone.
func Source(t testing.TB, commit string) string {
	t.Helper()
	return cached(t, commit, "source", func(path string) error {
		archive, err := exec.Command("git", "-C", fixture.Root(t), "archive", "--format=zip", "-0", commit).Output()
		if err != nil {
			t.Skipf("release tests skipped: git cannot read commit %s (%v); use a full clone", commit, err)
		}
		files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
		if err != nil {
			return err
		}
		return os.CopyFS(path, files)
	})
}

// Program returns the path of a release's loopx-migrate or loopx-fleet.
func Program(t testing.TB, commit, name string, tags ...string) string {
	t.Helper()
	source := Source(t, commit)
	return cached(t, commit, name+strings.Join(tags, ""), func(path string) error {
		build := exec.Command("go", "build", "-C", source, "-trimpath", "-buildvcs=false", "-tags", strings.Join(tags, ","), "-o", path, "./cmd/"+name)
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

var creating sync.Mutex

// cached creates an entry under a temporary name, because the tests of another
// package may ask for it at the same time.
func cached(t testing.TB, commit, name string, create func(path string) error) string {
	t.Helper()
	creating.Lock()
	defer creating.Unlock()
	path := filepath.Join(fixture.Root(t), ".tools", "releases", commit, name)
	if exists(path) {
		return path
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	temporary := fmt.Sprintf("%s.%d", path, os.Getpid())
	defer func() { _ = os.RemoveAll(temporary) }()
	if err := create(temporary); err != nil {
		t.Fatalf("%s of %s: %v", name, commit, err)
	}
	if err := os.Rename(temporary, path); err != nil && !exists(path) {
		t.Fatal(err)
	}
	return path
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
