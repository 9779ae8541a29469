package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture/backuptest"
)

func (h backupHome) put(path, text string) {
	h.t.Helper()
	path = filepath.Join(h.dir, filepath.FromSlash(path))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		h.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func (h backupHome) has(path, want string) {
	h.t.Helper()
	if got, err := os.ReadFile(filepath.Join(h.dir, filepath.FromSlash(path))); string(got) != want {
		h.t.Errorf("%s is %q, want %q: %v", path, got, want, err)
	}
}

// withTwoGoals has shop in the folder project, and imp in src/imp. Neither is in the machine's registry.
func withTwoGoals(t *testing.T) backupHome {
	t.Helper()
	h := newBackupHome(t)
	h.put("src/imp/.git/HEAD", "")
	h.run(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	h.run(backuptest.State, "--registry ../src/imp/.loopx/registry.json restore - --goal-id imp --yes", 0)
	return h
}

func TestExportAllMissesNoGoal_Slow(t *testing.T) {
	t.Parallel()
	const all = "export --all --to backup:../nightly --yes"
	newBackupHome(t).run(nil, all, 2, "!preview")
	empty := newBackupHome(t)
	empty.put(".loopx/registry.global.json", `{"goals": []}`)
	empty.run(nil, all, 3, "no Goal was found")

	h := withTwoGoals(t)
	h.run(nil, all, 0, "Wrote 2 backups", "!LEFT OUT")
	h.put(".loopx/registry.global.json", "{")
	h.run(nil, all, 3, "Wrote 2 backups", "registry.global.json")
	h.put(".loopx/registry.global.json", `{"goals": []}`)
	h.put("src/imp/.loopx/registry.json", "{}")
	h.run(nil, all, 0, "Wrote 2 backups", "imp no registry has the Goal")
	nameless := ".loopx/authority/sqlite-v0/authority-" + strings.Repeat("0", 64) + ".sqlite"
	h.put(nameless, "")
	h.run(nil, all, 3, "Wrote 2 backups", "nothing says which Goal")

	away := newBackupHome(t)
	away.run(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	away.run(nil, "export --to backup:../away.tar.gz --hand-over --yes", 0)
	away.run(nil, all, 0, "Wrote no backup", "handed over", "!preview")
}

func TestAFolderGivesEachGoalsNewestBackup_Slow(t *testing.T) {
	t.Parallel()
	const notes = "project/.loopx/goals/shop/notes.md"
	desk, laptop := withTwoGoals(t), newBackupHome(t)
	folder := filepath.Join(desk.dir, "nightly")
	for _, day := range []string{"Monday", "Tuesday", "Wednesday"} {
		desk.put(notes, day)
		desk.run(nil, "export --all --to backup:../nightly --yes", 0)
	}
	desk.put("nightly/photos.tar.gz", "not a backup")
	desk.run(nil, "--registry ../src/imp/.loopx/registry.json export --to backup:../nightly --hand-over --yes", 0)
	desk.run(nil, "verify ../nightly", 0, "newest backup", "photos.tar.gz is passed over", "is a hand-over of imp")

	laptop.put("src/imp/.git/HEAD", "")
	laptop.run(nil, "restore "+folder, 2, "--all", "imp, shop")
	laptop.run(nil, "restore "+folder+" --goal-id imp", 3, "hand-over")
	laptop.run(nil, "restore "+folder+" --all --take backup:prose", 2, "with --all")
	laptop.run(nil, "restore "+folder+" --all"+acceptingCommands, 0, "1 done, 1 skipped", "may be live on another machine")
	laptop.has(notes, "Wednesday")
	laptop.has("src/imp/.loopx/registry.json", "")

	laptop.put(notes, "Thursday")
	laptop.run(nil, "restore "+folder+" --all --yes", 0, "differs from the backup", "--take backup:"+notes, "!lacks nothing")
	printed := string(laptop.run(nil, "restore "+folder+" --goal-id shop --take backup --yes", 0, "To take the other versions"))
	laptop.has(notes, "Wednesday")
	_, command, _ := strings.Cut(printed, "versions:\n  loopx-migrate --loopx=none")
	laptop.run(nil, strings.Replace(command, "--confirm", "--yes", 1), 0)
	laptop.has(notes, "Thursday")

	desk.put("nightly/shop-2999-01-01T000000Z-abcdef.tar.gz", "")
	desk.run(nil, "verify ../nightly", 3, "shop-2999", "the one before it is")
	laptop.run(nil, "restore "+folder+" --all --yes", 3, "shop-2999", "the one before it is")
}
