//go:build interop && linux

package interop

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// preparedGoals has a *preparedGoal for each name that prepareOnce was given.
var preparedGoals sync.Map

type preparedGoal struct {
	sync.Mutex
	madeIn, savedIn string
}

// prepareOnce fills an empty directory. The first test that asks for a name runs create. Later ones get a copy of
// what it made, with their own directory in every path.
func prepareOnce(t testing.TB, name, dir string, create func()) {
	t.Helper()
	entry, _ := preparedGoals.LoadOrStore(name, &preparedGoal{savedIn: filepath.Join(installed.home, "prepared "+name)})
	p := entry.(*preparedGoal)
	p.Lock()
	defer p.Unlock()
	if p.madeIn == "" {
		create()
		copyTree(t, dir+"/.", p.savedIn)
		p.madeIn = dir
		return
	}
	copyTree(t, p.savedIn+"/.", dir)
	clitest.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() || strings.Contains(info.Name(), ".sqlite") {
			return err
		}
		text, err := os.ReadFile(path)
		text = bytes.ReplaceAll(text, []byte(p.madeIn), []byte(dir))
		return errors.Join(err, os.WriteFile(path, text, 0o600), os.Chtimes(path, info.ModTime(), info.ModTime()))
	}))
}
