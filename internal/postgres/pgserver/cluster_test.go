//go:build unix

package pgserver

import (
	"os"
	"path/filepath"
	"testing"
)

// The server is behind a script that, like Homebrew's build, refuses to start without a valid locale.
func TestServerStartsWithoutAValidLocale_Slow(t *testing.T) {
	programs := Programs()
	if programs == "" {
		t.Skip("PostgreSQL's server programs are not installed")
	}
	t.Setenv("LC_ALL", "no_SUCH.locale")
	bin, err := os.MkdirTemp("/tmp", "lmbin") // the server's user cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(bin) })
	if err := os.Chmod(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"initdb", "postgres"} {
		script := "#!/bin/sh\n[ \"$LC_ALL\" = C ] && exec '" + filepath.Join(programs, name) + "' \"$@\"\n"
		if err := os.WriteFile(filepath.Join(bin, name), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c, err := New(bin)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Remove(); err != nil {
		t.Error(err)
	}
}

func TestTildeIsTheHomeFolderInTheFolderOfPrograms(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("LOOPX_MIGRATE_PG_BIN", "~/pg/bin")

	if got, want := Programs(), filepath.Join(home, "pg", "bin"); got != want {
		t.Errorf("the folder is %s, want %s", got, want)
	}
}
