package locate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/fence"
)

func write(t testing.TB, path, text string) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestResolvingAllGoalsIsLinear(t *testing.T) {
	allocations := func(n int) float64 {
		entries := make([]string, n)
		for i := range entries {
			entries[i] = fmt.Sprintf(`{"id": "g%d", "repo": ".", "state_file": "%[1]d.md"}`, i)
		}
		path := write(t, t.TempDir()+"/registry.json", `{"common_runtime_root": ".", "goals": [`+strings.Join(entries, ",")+`]}`)
		return testing.AllocsPerRun(1, func() {
			set, err := Open(Choice{Registry: path}, Environment)
			for i := 0; err == nil && i < n; i++ {
				_, err = set.Home(set.IDs[i])
			}
			if err != nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := allocations(50), allocations(400); many > 10*few {
		t.Errorf("8 times the Goals take %.0f times the allocations", many/few)
	}
}

func TestOpenAllTakesTheMachineAndRefusesAStaleEntry(t *testing.T) {
	dir := t.TempDir()
	own := write(t, dir+"/shop/.loopx/registry.json", `{"goals": [{"id": "shop", "repo": ".", "state_file": "new.md"}]}`)
	write(t, dir+"/.loopx/registry.global.json",
		fmt.Sprintf(`{"goals": [{"id": "mill"}, {"id": "shop", "repo": %q, "state_file": "old.md", "source_registry": %q}]}`, dir+"/shop", own))
	set, err := OpenAll(Choice{}, func() (fence.Surroundings, error) { return fence.Surroundings{Folder: dir + "/shop", Home: dir}, nil })
	if err != nil {
		t.Fatal(err)
	}
	if home, err := set.Home("mill"); err != nil || filepath.Base(home.Place.Root()) != ".loopx" {
		t.Errorf("mill: %+v, %v", home, err)
	}
	if _, err := set.Home("shop"); err == nil || !strings.Contains(err.Error(), "registry_ambiguous") {
		t.Errorf("shop: %v", err)
	}
}

func TestUnreadableRegistryNamesTheCause(t *testing.T) {
	for text, cause := range map[string]string{"\ufeff{}": "byte order mark", "\xff\xfe{\x00}\x00": "UTF-8", "{\"a\": \"\xe9\"}": "UTF-8", "\n": "empty", "{\r\n\"a\": 1,\r\n}": "line 3"} {
		if _, err := Open(Choice{Registry: write(t, t.TempDir()+"/registry.json", text)}, Environment); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v, want %q", text, err, cause)
		}
	}
}
