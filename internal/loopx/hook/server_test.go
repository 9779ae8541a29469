//go:build unix

package hook

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStorePasswordKeepsOtherLinesAndALink(t *testing.T) {
	home := t.TempDir()
	kept := filepath.Join(home, "dotfiles")
	if err := os.WriteFile(kept, []byte("# mine\n*:*:*:ann:stale\ndb:5432:shop:ann:old\nother:5432:shop:ann:x"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(kept, filepath.Join(home, ".pgpass")); err != nil {
		t.Fatal(err)
	}
	if err := (User{home}).StorePassword("db:5432:shop:ann:", "new"); err != nil {
		t.Fatal(err)
	}
	const want = "db:5432:shop:ann:new\n# mine\n*:*:*:ann:stale\nother:5432:shop:ann:x"
	if text, err := os.ReadFile(kept); err != nil || string(text) != want {
		t.Errorf("%q, %v", text, err)
	}
	if info, err := os.Stat(kept); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
}
