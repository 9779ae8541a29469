package pathname

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

func TestResolve(t *testing.T) {
	dir := t.TempDir()
	t.Cleanup(func() { _ = system.RemoveAll(filepath.Dir(dir)) }) // the removal by package testing fails under Wine 8
	home, err := filepath.EvalSymlinks(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	shop := filepath.Join(home, "shop")
	if err := os.Mkdir(shop, 0o700); err != nil {
		t.Fatal(err)
	}
	want := filepath.Join(shop, "new", "state.md")
	spellings := []string{want, "new/state.md", "~/shop//new/./state.md", "../shop/gone/../new/state.md"}
	if windows {
		spellings = append(spellings, `~\SHOP\new\state.md`, want[2:], strings.ToLower(want[:2])+filepath.ToSlash(want[2:]))
	}
	for _, path := range spellings {
		if got := Resolve(path, shop); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	if !Within(want, shop) || Within(shop+"-2", shop) || Within(shop, shop) {
		t.Error("Within does not go by whole names")
	}
}

func TestForeign(t *testing.T) {
	for path, foreign := range map[string]bool{`C:\shop`: !windows, "C:/shop": !windows, `a\b`: !windows, "/home/shop": windows, "a/b": false, "": false} {
		if got := Foreign(path); (got != "") != foreign {
			t.Errorf("%s: %q", path, got)
		}
	}
}
