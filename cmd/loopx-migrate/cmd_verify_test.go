package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestVerifyJudgesEachGoalOfABackup(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	h, genuine, unchecked := newBackupHome(t), backuptest.Unpack(t, backuptest.State), backuptest.Unchecked(t, backuptest.State)
	capture := "authority-captures/" + authority.GoalHash("shop")
	const shop = "shop: 3 Todos, 4 commits"
	h.withInput(backuptest.State).RunCLI("verify -").
		Want(t, 0, "imp: ", "notes: 2 Todos, from Markdown files", shop)
	h.withInput(unchecked.Without("authority-captures").Pack(t)).RunCLI("verify -").Want(t, 0, shop)
	h.withInput(genuine.Replace(capture, "shop", "shoq").Pack(t)).RunCLI("verify -").
		Want(t, 3, "1 of the backup's 3 Goals", "checksum")
	damaged := unchecked.Replace(capture+"/authority.jsonl", validatedTodo, "todo_"+strings.Repeat("0", 24))
	h.withInput(damaged.Pack(t)).RunCLI("verify -").Want(t, 3, "history in the backup is damaged")
	h.withInput(genuine.Without("configuration-backup.json").Pack(t)).RunCLI("verify -").
		Want(t, 3, "can be restored", "configuration-backup.json is missing")
	h.RunCLI("verify missing.tar.gz").Want(t, 3, "backup_unreadable")
	h.withInput(backuptest.State).RunCLI("verify --anchor 1:x -").Want(t, 2)
}

const validatedTodo = "todo_a441db717b2ac83a2d57b3e4"

// newUserWithStores returns a user without LoopX or a project. The folders journal and database have the Goal
// goal-small, and the folder traps has the journal of another.
func newUserWithStores(t *testing.T) clitest.Host {
	t.Helper()
	user := clitest.New(t)
	for folder, name := range map[string]string{"journal": "file-v0-small", "database": "sqlite-v2-small", "traps": "file-v1-traps"} {
		clitest.Must(t, os.CopyFS(filepath.Join(user.Home, folder), os.DirFS(fixture.Path(t, name, "store"))))
	}
	return user.In(user.Home)
}

func TestVerifyTakesTheGoalFromAStoreAndLeavesItUnchanged(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t)
	before := fixture.TreeHash(t, user.Home)
	for _, url := range []string{"file:journal", "file:$(ls journal/*.json)", "sqlite:database", "sqlite:$(ls database/*.sqlite)"} {
		user.Expect("loopx-migrate verify "+url, 0, "12 commits")
	}
	fixture.Unchanged(t, user.Home, before)
}

func TestMistakenStoreFileIsRefusedWithItsCause(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t)
	user.Sh("mkdir empty both && cp journal/*.json alone.json && cp journal/* traps/*.json both && head -c 900 alone.json > journal/cut.json")
	const otherGoal = "holds the Goal goal-small, not shop"
	for _, c := range []struct {
		command string
		exit    int
		cause   string
	}{
		{"verify file:$(ls journal/a*.json) --goal-id shop", 3, otherGoal},
		{"verify sqlite:$(ls database/*.sqlite) --goal-id shop", 3, otherGoal},
		{"import --from file:journal --to sqlite:copy.db --goal-id shop", 3, otherGoal},
		{"compare --left file:traps --right sqlite:database", 3, "holds the Goal goal-small, not goal-traps"},
		{"verify file:alone.json", 3, "store-identity is missing"},
		{"verify file:alone.json --goal-id goal-small", 3, "store-identity is missing"},
		{"verify file:both", 2, "goal-small, goal-traps-～😀; choose one with --goal-id"},
		{"verify file:empty", 3, "no file named authority-store-"},
		{"verify file:absent.json", 3, "no such file"},
		{"verify file:journal/cut.json", 3, "JSON is invalid"},
		{"verify sqlite:alone.json", 2, "name it as file:PATH"},
		{"verify file:database", 2, "name it as sqlite:PATH"},
	} {
		user.Expect("loopx-migrate "+c.command, c.exit, c.cause)
	}
}

func TestStoreDoesNotOverrideTheGoalOfAProject(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t).In(filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "project"))
	user.Expect("loopx-migrate verify file:$HOME/journal", 3, "holds the Goal goal-small, not harbour-crane")
}

func TestMachinesOnlyGoalIsUsedOnlyIfTheStoreHasIt(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t).With("GOAL=" + fixture.ShortCopy(t, "goal-file-v1"))
	user.Sh("mkdir .loopx work && cp $GOAL/project/.loopx/registry.json .loopx/registry.global.json")
	user.Expect("cd work && loopx-migrate verify file:$GOAL/runtime/authority/file-v0", 0, "Using the Goal harbour-crane")
	user.Expect("cd work && loopx-migrate verify file:../journal", 0, "12 commits")
}

func TestRefusalOfAStoreFileHasTheUsualFacts(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t)
	user.Sh("rm journal/store-identity")
	for _, command := range []string{"import --from file:journal --to sqlite:copy.db", "export --from file:journal --to archive:a"} {
		for _, goal := range []string{"shop", "goal-small"} {
			user.Expect("loopx-migrate --output json --goal-id "+goal+" "+command, 3,
				`"goal_id": "`+goal, `"operation_id":`, `"store": "file"`)
		}
	}
}

func TestHugeGoalIDIsNotPrinted(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t)
	databases, err := filepath.Glob(filepath.Join(user.Home, "database", "*.sqlite"))
	clitest.Must(t, err)
	changeSQLiteFile(t, databases[0], "UPDATE metadata SET goal_id = hex(zeroblob(50000))")
	for _, flag := range []string{"", "--goal-id shop"} {
		shown := user.Sh("! loopx-migrate verify sqlite:$(ls database/*.sqlite) " + flag + " 2>&1")
		assert.Less(t, len(shown), 1000, "bytes in the refusal")
	}
}

func TestVerifyAgainstAnotherAnchor(t *testing.T) {
	t.Parallel()
	g := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	endsWith(t, 3, "anchor_differs", func(*env) {}, e2e.WithArgs(g, "verify", "--anchor", "3:"+strings.Repeat("ab", 32), "file:")...)
}

func TestFolderWithoutBackupsIsRefusedWithWhatItLacks(t *testing.T) {
	t.Parallel()
	user, folder := e2e.NewManyGoals(t, 1), t.TempDir()
	user.RunCLI("verify", folder).Want(t, 3, "the folder has no backup: it is empty (backup_invalid)")
	e2e.WriteFile(t, filepath.Join(folder, "cron.log"), nil)
	user.RunCLI("verify", folder).Want(t, 3, "no file in it ends in .tar.gz (backup_invalid)")
	e2e.WriteFile(t, filepath.Join(folder, "runtime-root", "registry.json"), nil)
	user.RunCLI("verify", folder).Want(t, 3, "it lacks the manifest.json of an unpacked one")
	e2e.WriteFile(t, filepath.Join(folder, "loopx", "shop.tar.gz"), nil)
	user.RunCLI("verify", folder).Want(t, 3, "one below it has", filepath.Join(folder, "loopx"))
}

func TestPatternOfBackupsLeadsToTheirFolder(t *testing.T) {
	t.Parallel()
	goal := e2e.NewManyGoals(t, 1)
	goal.RunCLI(e2e.MigrateAll + " --yes").OK(t)
	user := goal.In(t.TempDir())
	user.RunCLI("export --yes --to backup:a.tar.gz").OK(t)
	user.Sh("mkdir old && cp a.tar.gz b.tar.gz && cp a.tar.gz old")

	verify := user.RunCLI("--output json verify a.tar.gz b.tar.gz").Want(t, 2, "or give their folder")
	user.Run(verify.Next(t)...).OK(t)
	restore := user.RunCLI("--output json restore a.tar.gz b.tar.gz --yes").Want(t, 2).Next(t)
	assert.Equal(t, ".", restore[len(restore)-1])
	assert.NotContains(t, restore, "--yes", "the folder may have a newer backup than the pattern")

	for _, command := range []string{"restore a.tar.gz old/a.tar.gz", "evidence verify a.tar.gz b.tar.gz"} {
		assert.NotContains(t, user.RunCLI(command).Want(t, 2).Stderr, "their folder", command)
	}
}
