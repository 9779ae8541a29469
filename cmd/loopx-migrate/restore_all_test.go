package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestRestoreAll_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	home := t.TempDir()
	// The projects of the backup are beside its home folder, so it is made the folder above them.
	members := backuptest.Unchecked(t, backuptest.State).Replace("manifest.json", "/dev/shm/rs/a/home/.codex", "/dev/shm/rs/a/.codex")
	if err := os.WriteFile(filepath.Join(home, "old.tar.gz"), members.Pack(t), 0o600); err != nil {
		t.Fatal(err)
	}
	restore := func(flags string, exit int, want ...string) {
		t.Helper()
		clitest.Host{T: t, Home: home}.Expect("loopx-migrate --loopx none restore old.tar.gz --all "+flags, exit, want...)
	}
	restore("--goal-id shop", 2, "flags_exclude")
	restore("--registry r.json", 2, "flags_exclude")
	restore("--yes", 3, "folder_missing", "These Goals need a command of their own:", "--goal-id=shop restore --confirm")
	for _, project := range []string{"shop", "imp"} {
		if err := os.Mkdir(filepath.Join(home, project), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	restore("", 3, `"make test"`, "restore, if confirmed", "Nothing was changed")
	restore("--yes", 3, "Restored imp to SQLite", "1 unconfirmed", "--accept=commands_in_backup")
	restore("--yes --accept commands_in_backup --reason mine", 0, "Restored shop to SQLite", "was at /dev/shm/rs/a/md loopx-migrate --loopx=none --goal-id=notes restore")
	if err := os.Mkdir(filepath.Join(home, "md"), 0o700); err != nil {
		t.Fatal(err)
	}
	restore("--yes --handoff-mode hard_lease", 0, "Restored notes to SQLite", "1 done, 2 skipped")
}
