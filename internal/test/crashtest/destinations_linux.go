//go:build faultinject

package crashtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// makeReadOnly works for root too, by the immutable flag.
func makeReadOnly(t *testing.T, dir string) error {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil || os.Geteuid() != 0 {
		t.Cleanup(func() { _ = os.Chmod(dir, 0o700) })
		return errors.Join(err, os.Chmod(dir, 0o500))
	}
	setFlags := func(flags int) error {
		file, err := os.Open(dir)
		if err != nil {
			return err
		}
		return errors.Join(unix.IoctlSetPointerInt(int(file.Fd()), unix.FS_IOC_SETFLAGS, flags), file.Close())
	}
	t.Cleanup(func() { _ = setFlags(0) })
	const immutable = 0x10
	return setFlags(immutable)
}

func TestThePreviewNamesAnUnusableDestination(t *testing.T) {
	own := "authority-transition/loopx-migrate/" + goalHash16
	lock := "authority-transition/file-v0/legacy-todo-writer-" + goalHash16 + ".lock"
	file := func(t *testing.T, path string) error {
		t.Helper()
		err := os.RemoveAll(path)
		e2e.WriteFile(t, path, nil)
		return err
	}
	link := func(to string) func(*testing.T, string) error {
		return func(_ *testing.T, path string) error {
			return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.Symlink(to, path))
		}
	}
	secondName := func(t *testing.T, path string) error {
		t.Helper()
		return errors.Join(file(t, path), os.Link(path, path+"~"))
	}
	for _, c := range []struct {
		crossing, path, code string
		spoil                func(*testing.T, string) error
	}{
		{"cutover", own + "/retired", "place_taken", file},
		{"cutover", own + "/staging", "place_taken", link("nowhere")},
		{"cutover", own + "/retired", "different_file_systems", link("/proc")},
		{"cutover", "authority/sqlite-v0", "no_permission", makeReadOnly},
		{"cutover", lock, "place_taken", secondName},
		{"files-freeze", own + "/frozen", "no_permission", makeReadOnly},
		{"files-cutover", "project", "no_permission", makeReadOnly},
		{"cutover", own + "/outcomes", "place_taken", file},
		{"promote", "authority/sqlite-v0", "no_permission", makeReadOnly},
		{"rollback", own + "/quarantine", "place_taken", file},
		{"files-rollback", own + "/retained", "no_permission", makeReadOnly},
	} {
		t.Run(c.crossing+" "+c.code+" "+filepath.Base(c.path), func(t *testing.T) {
			crossing := scenarioNamed(c.crossing)
			m := newFaultedMove(t, crossing, prepareSmallScenario(t, crossing))
			if err := c.spoil(t, filepath.Join(m.world.root, c.path)); err != nil {
				t.Fatal(err)
			}
			before := fixture.TreeHash(t, m.world.root)
			answer := m.disk.run(m.line(crossing.run...))
			if !slices.ContainsFunc(answer.Facts.Holds, func(h hold.Hold) bool { return h.Code == c.code && h.Record == c.path }) {
				t.Errorf("exit %d, %s, with the holds %+v", answer.Exit, answer.ReasonCode, answer.Facts.Holds)
			}
			fixture.Unchanged(t, m.world.root, before)
		})
	}
}
