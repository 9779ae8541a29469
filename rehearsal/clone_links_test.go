package rehearsal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestCopiesShareOnlyRunReportsAndNothingWithTheSource(t *testing.T) {
	isShared := map[string]bool{
		"runs/2026-03-01T10-00-00.json": true,
		"runs/2026-03-01T10-00-00.md":   true,
		"runs/index.jsonl":              false,
		"runs/.transactions/spend.json": false,
		"task-leases/todo_1.json":       false,
	}
	source, err := authority.NewPlace(t.TempDir(), "shop")
	clitest.Must(t, err)
	for name := range isShared {
		path := filepath.Join(source.Root(), "goals", "shop", name)
		clitest.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		clitest.Must(t, os.WriteFile(path, []byte("{}"), 0o600))
	}
	first, _, err := cloneSource(t.Context(), source, fence.Registration{}, t.TempDir())
	clitest.Must(t, err)
	second, err := first.duplicate(t.Context(), t.TempDir())
	clitest.Must(t, err)

	for name, want := range isShared {
		stat := func(place authority.Place) os.FileInfo {
			info, err := os.Stat(filepath.Join(place.Root(), "goals", "shop", name))
			clitest.Must(t, err)
			return info
		}
		if os.SameFile(stat(source), stat(first.place)) {
			t.Errorf("%s is linked to the source", name)
		}
		if got := os.SameFile(stat(first.place), stat(second.place)); got != want {
			t.Errorf("the copies share %s: %v, want %v", name, got, want)
		}
	}
}
