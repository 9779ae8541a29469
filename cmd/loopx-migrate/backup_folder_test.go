package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/writer"
)

func (h backupHome) put(path, text string) {
	h.T.Helper()
	path = filepath.Join(h.Home, filepath.FromSlash(path))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		h.T.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.T.Fatal(err)
	}
}

func (h backupHome) has(path, want string) {
	h.T.Helper()
	if got, err := os.ReadFile(filepath.Join(h.Home, filepath.FromSlash(path))); string(got) != want {
		h.T.Errorf("%s is %q, want %q: %v", path, got, want, err)
	}
}

// withTwoGoals has shop in the folder project, and imp in src/imp. Neither is in the machine's registry.
func withTwoGoals(t *testing.T) backupHome {
	t.Helper()
	h := newBackupHome(t)
	h.put("src/imp/.git/HEAD", "")
	h.expectOutput(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	h.expectOutput(backuptest.State, "--registry ../src/imp/.loopx/registry.json restore - --goal-id imp --yes", 0)
	return h
}

func TestExportAllMissesNoGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const all = "export --all --to backup:../nightly --yes"
	newBackupHome(t).expectOutput(nil, all, 2, "!preview")
	empty := newBackupHome(t)
	empty.put(".loopx/registry.global.json", `{"goals": []}`)
	empty.expectOutput(nil, all, 3, "no Goal was found")

	h := withTwoGoals(t)
	h.expectOutput(nil, all, 0, "Wrote 2 backups", "!LEFT OUT")
	h.put(".loopx/registry.global.json", "{")
	h.expectOutput(nil, all, 3, "Wrote 2 backups", "registry.global.json")
	h.put(".loopx/registry.global.json", `{"goals": []}`)
	h.put("src/imp/.loopx/registry.json", "{}")
	h.expectOutput(nil, all, 0, "Wrote 2 backups", "imp no registry has the Goal")
	nameless := ".loopx/authority/sqlite-v0/authority-" + strings.Repeat("0", 64) + ".sqlite"
	h.put(nameless, "")
	h.expectOutput(nil, all, 3, "Wrote 2 backups", "nothing says which Goal")

	away := newBackupHome(t)
	away.expectOutput(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	away.expectOutput(nil, "export --to backup:../away.tar.gz --hand-over --yes", 0)
	away.expectOutput(nil, all, 0, "Wrote no backup", "handed over", "!preview")
}

func TestAFolderGivesEachGoalsNewestBackup_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const notes = "project/.loopx/goals/shop/notes.md"
	desk, laptop := withTwoGoals(t), newBackupHome(t)
	folder := filepath.Join(desk.Home, "nightly")
	for _, day := range []string{"Monday", "Tuesday", "Wednesday"} {
		desk.put(notes, day)
		desk.expectOutput(nil, "export --all --to backup:../nightly --yes", 0)
	}
	desk.put("nightly/photos.tar.gz", "not a backup")
	desk.expectOutput(nil, "--registry ../src/imp/.loopx/registry.json export --to backup:../nightly --hand-over --yes", 0)
	desk.expectOutput(nil, "verify ../nightly", 0, "newest backup", "photos.tar.gz is passed over", "is a hand-over of imp")

	laptop.put("src/imp/.git/HEAD", "")
	laptop.expectOutput(nil, "restore "+folder, 2, "--all", "imp, shop")
	laptop.expectOutput(nil, "restore "+folder+" --goal-id imp", 3, "hand-over")
	laptop.expectOutput(nil, "restore "+folder+" --all --take backup:prose", 2, "with --all")
	laptop.expectOutput(nil, "restore "+folder+" --all"+acceptingCommands, 0, "1 done, 1 skipped", "may be live on another machine")
	laptop.has(notes, "Wednesday")
	laptop.has("src/imp/.loopx/registry.json", "")

	laptop.put(notes, "Thursday")
	laptop.expectOutput(nil, "restore "+folder+" --all --yes", 0, "differs from the backup", "--take backup:"+notes, "!lacks nothing")
	printed := string(laptop.expectOutput(nil, "restore "+folder+" --goal-id shop --take backup --yes", 0, "To take the other versions"))
	laptop.has(notes, "Wednesday")
	_, command, _ := strings.Cut(printed, "versions:\n  loopx-migrate --loopx=none")
	laptop.expectOutput(nil, strings.Replace(command, "--confirm", "--yes", 1), 0)
	laptop.has(notes, "Thursday")

	desk.put("nightly/shop-2999-01-01T000000Z-abcdef.tar.gz", "")
	desk.expectOutput(nil, "verify ../nightly", 3, "shop-2999", "the one before it is")
	laptop.expectOutput(nil, "restore "+folder+" --all --yes", 3, "shop-2999", "the one before it is")
}

// lastPrintedCommand returns the last command on a screen, in the form that backupHome.run takes.
func lastPrintedCommand(t *testing.T, screen []byte) string {
	t.Helper()
	commands := commandOnScreen.FindAllStringSubmatch(string(screen), -1)
	if len(commands) == 0 {
		t.Fatalf("no command is printed: %s", screen)
	}
	return strings.Join(withoutFlags(strings.Fields(commands[len(commands)-1][2]), "loopx", "confirm", "yes"), " ")
}

func TestAnIncompleteBackupNamesTheCompleteOne_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const all, notes = "export --all --to backup:../nightly --yes", "project/.loopx/goals/shop/notes.md"
	h := newBackupHome(t)
	h.expectOutput(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	h.expectOutput(nil, all, 0)
	h.put(notes, "Buy flour.")
	h.expectOutput(nil, "export --to backup:../nightly/complete.tar.gz --yes", 0)
	project, err := filepath.EvalSymlinks(filepath.Join(h.Home, "project"))
	clitest.Must(t, err)
	h.put(".loopx/registry.global.json", fmt.Sprintf(`{"goals": [{"id": "shop", "repo": %q, "source_registry": %q, `+
		`"state_file": ".loopx/goals/shop/ACTIVE_GOAL_STATE.md"}]}`, project, filepath.Join(project, ".loopx", "registry.json")))
	clitest.Must(t, os.RemoveAll(filepath.Join(project, ".loopx")))
	for range 2 {
		h.expectOutput(nil, all, 3, "lost its prose", "complete.tar.gz")
	}
	h.expectOutput(nil, "verify ../nightly", 0, "lacks the prose and the settings", "complete.tar.gz")
	h.expectOutput(nil, "restore ../nightly --all", 0, "complete.tar.gz")
	printed := h.expectOutput(nil, "restore ../nightly"+acceptingCommands, 0, "a blank state file", "only some of what shop lacked", "!entry, prose")
	h.expectOutput(nil, "restore ../nightly --yes", 3, "complete.tar.gz", "!lacks nothing")
	h.expectOutput(nil, lastPrintedCommand(t, printed)+acceptingCommands, 0)
	h.has(notes, "Buy flour.")
	h.expectOutput(nil, "restore ../nightly/complete.tar.gz", 3, "lacks nothing")
	h.expectOutput(nil, all, 0)
}

// The manual's commands go back to a backup, and from there to the store that was replaced.
func TestGoingBackToABackupCanBeUndone_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, kind := range []string{"sqlite", "file"} {
		h := newBackupHome(t)
		h.expectOutput(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
		if kind == "file" {
			h.expectOutput(nil, "cutover --to file --max-stall 1m --yes", 0)
		}
		h.expectOutput(nil, "export --to backup:../nightly --yes", 0)
		place, err := authority.NewPlace(filepath.Join(h.Home, ".loopx"), "shop")
		clitest.Must(t, err)
		agent := writer.Writer{Place: place, Stores: store.Opener{}}
		_, err = agent.Write(t.Context(), "today")
		clitest.Must(t, err)
		h.expectOutput(nil, "restore ../nightly --all --yes", 0, "skip", "!backup:history")
		h.expectOutput(nil, "restore ../nightly --all --yes --take backup:history", 2)
		h.expectOutput(nil, "restore ../nightly --yes", 3, "1 later commit", "--take backup:history")
		h.expectOutput(nil, "restore ../nightly --take backup:history --accept commits_missing:4 --reason wrecked --yes", 0)
		_, err = agent.Write(t.Context(), "second-try")
		clitest.Must(t, err)
		kept, _ := filepath.Glob(filepath.Join(place.Migration(), "quarantine", "restore-*", "authority-*"))
		if kind == "file" {
			clitest.Must(t, os.Link(place.StoreIdentity(), filepath.Join(filepath.Dir(kept[0]), "store-identity")))
		}
		h.expectOutput(nil, "export --from "+kind+":"+kept[0]+" --to archive:../today.jsonl --yes", 0)
		h.expectOutput(nil, "restore ../today.jsonl --take backup:history --accept commits_missing:5 --reason undo --yes", 0)
		h.expectOutput(nil, "export --to backup:../now.tar.gz --yes", 0)
		h.expectOutput(nil, "verify ../now.tar.gz", 0, "5 (today)")
	}
}

func TestRestoreAllPrintsAWorkingCommandForAGoalInAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	db, desk, laptop := pgtest.New(t), newBackupHome(t), newBackupHome(t)
	t.Setenv("PGPASSWORD", db.Password())
	url := (&serverCase{Database: db}).urlForRole(pgtest.Admin)
	desk.expectOutput(backuptest.State, "restore - --goal-id shop"+acceptingCommands, 0)
	desk.expectOutput(nil, "pg install --yes --postgres "+url, 0)
	desk.expectOutput(nil, "cutover --to "+url+" --tenant acme --max-stall 1m --accept needs_service_runtime --accept rehearsal_missing --reason test --yes", 0)
	desk.expectOutput(nil, "export --all --to backup:../nightly --yes", 0)
	printed := lastPrintedCommand(t, laptop.expectOutput(nil, "restore --all --yes "+filepath.Join(desk.Home, "nightly"), 3, "--postgres URL"))
	laptop.expectOutput(nil, strings.NewReplacer(" URL", " "+url, " restore", " restore"+acceptingCommands).Replace(printed), 0, "adopt --to")
}

func TestExportAllSkipsAJoinedGoal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h := withTwoGoals(t)
	place, err := authority.NewPlace(filepath.Join(h.Home, ".loopx"), "shop")
	clitest.Must(t, err)
	clitest.Must(t, fence.Select(place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop",
		TenantID: gateway.ServiceTenant, StoreIdentity: pgstore.NewIdentity()}))
	h.expectOutput(nil, "export --all --to backup:../nightly --yes", 0, "Wrote 1 backup", "another host serves it")
}
