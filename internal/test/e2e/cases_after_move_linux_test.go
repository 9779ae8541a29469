package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const migrateBakery = "loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode auto --max-stall 5m --yes"

// openCase returns a shell in which $CASE is a fresh copy of a case, with the folders that its make.sh creates.
func openCase(t *testing.T, name string) clitest.Host {
	t.Helper()
	dir := fixture.Case(t, name)
	user := NewEmptyHome(t).In(dir).With("CASE=" + dir)
	user.Sh(filepath.Join(fixture.Root(t), "testdata", "cases", name, "make.sh"))
	return user
}

// openMigratedHome returns the user of case 167, in a project whose Goal has been migrated to SQLite.
func openMigratedHome(t *testing.T) clitest.Host {
	t.Helper()
	user := openCase(t, "167-home-copied-to-a-new-laptop")
	user = enterHome(user, filepath.Join(user.Dir, "ana"))
	user.Sh(migrateBakery)
	return user
}

func enterHome(user clitest.Host, home string) clitest.Host {
	user.Home = home
	return user.In(filepath.Join(home, "project"))
}

func TestCase159TrialInACopyOfTheProject(t *testing.T) {
	t.Parallel()
	user := openCase(t, "159-trial-in-a-copy-of-the-project")
	original := user.In(filepath.Join(user.Dir, "project"))
	original.Sh("cp -a . ../trial")
	trial := user.In(filepath.Join(user.Dir, "trial"))
	named := []string{"the Goal belongs to " + original.Dir, "loopx-migrate rehearse"}

	trial.Expect(strings.Replace(migrateBakery, "cutover", "cutover --all", 1), 0, named...)
	original.Expect("loopx-migrate status", 0, "LIVE on the Markdown files")

	trial.Expect(migrateBakery, 0, named...)
	original.Expect("loopx-migrate status", 0, "LIVE on SQLite")
}

// The loss of the store stands in for LoopX's write, after which the backup's history also differs. Package interop has
// the case as it is written.
func TestCase166BackupFromBeforeTheMove(t *testing.T) {
	t.Parallel()
	user := openCase(t, "166-backup-from-before-the-move")
	user = user.In(filepath.Join(user.Dir, "project"))
	user.Sh("echo old > .codex/goals/bakery/poetry.lock")
	user.Sh("loopx-migrate export --to backup:../before.tar.gz --yes")
	user.Sh(migrateBakery)
	user.Sh("rm ../runtime/authority/sqlite-v0/*")
	const restore = "loopx-migrate restore ../before.tar.gz --take backup:history --handoff-mode soft_claim"

	preview := user.Shell(restore)
	assert.Contains(t, preview.Unwrapped(),
		"close the manifest: the earlier migration from the Markdown files can no longer be rolled back")
	assert.NotContains(t, preview.Text, ".lock")
	assert.NotContains(t, preview.Text, "To choose")

	user.Sh("echo new > .codex/goals/bakery/poetry.lock")
	assert.Contains(t, user.Shell(restore).Text, "poetry.lock", "the user's own file is only named like a lock")
}

func TestCase167HomeCopiedToANewLaptop(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("loopx-migrate project --yes")
	user.Sh(`cp -a "$CASE/ana" "$CASE/ana.silva" && rm -r "$CASE/ana"`)
	oldHome := user.Home
	user = enterHome(user, oldHome+".silva")
	setRoot := "set common_runtime_root to " + user.Home + "/.loopx"

	first := user.Expect("loopx-migrate status", 6, "The Goal is in SQLite", setRoot, "repo to "+user.Dir)
	assert.NotContains(t, first, "Markdown")
	user.Expect("loopx-migrate status --all", 6, "bakery SQLite no", "common_runtime_root")

	user.Sh(`sed -i '/"repo"/s#/ana/#/ana.silva/#' .loopx/registry.json`)
	second := user.Expect("loopx-migrate status", 6, setRoot)
	assert.NotContains(t, second, "missing")
	user.Expect("loopx-migrate status --runtime-root ~/.loopx", 6, setRoot)
	for _, command := range []string{"cutover --to file", "rollback", "export --to backup:b.tgz", "inspect", "rehearse"} {
		user.Expect("loopx-migrate "+command, 3, setRoot)
	}
	require.NoDirExists(t, oldHome)

	user.Sh(`sed -i 's#/ana/#/ana.silva/#' .loopx/registry.json`)
	user.Expect("loopx-migrate status --strict", 0, "LIVE on SQLite")
}

func TestStoreIsFoundAfterOtherChangesToItsSurroundings(t *testing.T) {
	t.Parallel()
	const edit = "cp .loopx/registry.json ../saved.json && sed -i "
	const undoEdit = "cp ../saved.json .loopx/registry.json"
	for name, c := range map[string]struct{ change, advice, cure string }{
		"root moved to the earlier default": {
			change: "mkdir ~/.codex && mv ~/.loopx ~/.codex/loopx",
			advice: "set common_runtime_root to HOME/.codex/loopx",
			cure:   `sed -i 's#/ana/.loopx#/ana/.codex/loopx#' .loopx/registry.json`,
		},
		"key names a new, empty root": {
			change: "mkdir ~/new && " + edit + `'s#/ana/.loopx#/ana/new#' .loopx/registry.json`,
			advice: "set common_runtime_root to HOME/.loopx",
			cure:   undoEdit,
		},
		"id changed": {
			change: edit + `'s#"id": "bakery"#"id": "patisserie"#' .loopx/registry.json`,
			advice: "set id back to bakery",
			cure:   undoEdit,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user := openMigratedHome(t)
			user.Sh(c.change)
			advice := strings.Replace(c.advice, "HOME", user.Home, 1)
			before := fixture.TreeHash(t, user.Dir)

			user.Expect("loopx-migrate status", 6, "The Goal is in SQLite", advice)
			user.Expect(migrateBakery, 3, advice)
			fixture.Unchanged(t, user.Dir, before)
			require.NoDirExists(t, filepath.Join(user.Home, "new", "authority-transition"))

			user.Expect(c.cure+" && loopx-migrate status", 0, "LIVE on SQLite")
		})
	}
}

// A new project at the path of a deleted one looks like an edited registry, until its state file shows the store.
func TestHiddenStoreMayBelongToADeletedProject(t *testing.T) {
	t.Parallel()
	const (
		nameNewRoot = `mkdir ~/new && sed -i 's#/ana/.loopx#/ana/new#' .loopx/registry.json`
		advice      = "give it another id"
	)
	unmarked := openMigratedHome(t)
	unmarked.Sh(nameNewRoot)
	unmarked.Expect(migrateBakery, 3, advice)

	rendered := openMigratedHome(t)
	rendered.Sh("loopx-migrate project --yes && " + nameNewRoot)
	refusal := rendered.Shell(migrateBakery).Want(t, 3, "set common_runtime_root")
	assert.NotContains(t, refusal.Unwrapped(), advice)
}

func TestStatusOfARenamedProjectGivesTheNewRepo(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Expect("mv ../project ../shop && cd ../shop && loopx-migrate status", 0, "set repo to "+user.Home+"/shop")
}

func TestStaleRegistryOfTheMachineHidesNoGoalFromBackupsAndMonitors(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh(`cp .loopx/registry.json ~/.loopx/registry.global.json && mv "$CASE/ana" "$CASE/ana.silva"`)
	user = enterHome(user, user.Home+".silva")

	user.Expect("cd && loopx-migrate status", 6, "registry.global.json", "sync-global --replace-state")
	user.Expect("cd && loopx-migrate status --all --strict", 6, "common_runtime_root")
	user.Expect("cd && loopx-migrate export --all --to backup:. --yes", 3, "common_runtime_root")
}

func TestAnotherProjectsStoreOfTheSameIDIsNotCalledHidden(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("cp -a . ../garden && mkdir ~/own && loopx-migrate project --yes && cp -a . ../fork")
	const detach = `sed -i "s#/ana/project#/ana/${PWD##*/}#; s#/ana/.loopx#/ana/own#" .loopx/registry.json`

	user.Expect("cd ../fork && "+detach+" && loopx-migrate inspect", 3, "state_file_shows_store")
	user.Expect("cd ../garden && "+detach+" && loopx-migrate status", 0, "LIVE on the Markdown files")
	user.Expect("cd ../garden && rm -r ../project && loopx-migrate status", 0, "LIVE on the Markdown files")
}

func TestOldCopyOfTheRootDoesNotHideARolledBackGoal(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("mkdir ~/.codex && cp -a ~/.loopx ~/.codex/loopx")
	user.Sh("loopx-migrate rollback --accept legacy_read_only_in_loopx_2_1 --reason test --yes")
	user.Expect("loopx-migrate status", 0, "LIVE on the Markdown files")
}

func TestPreviewsAndRefusalsSayWhichRollbackEnds(t *testing.T) {
	t.Parallel()
	const ended = "the earlier migration from the Markdown files can no longer be rolled back"
	user := openCase(t, "167-home-copied-to-a-new-laptop")
	user = enterHome(user, filepath.Join(user.Dir, "ana"))
	user.Expect(strings.Replace(migrateBakery, "cutover", "cutover --all", 1), 0,
		"agents then need LoopX 1.4.2 or earlier", "export --all --to backup:FOLDER")
	assert.NotContains(t, user.Expect("loopx-migrate cutover --to markdown", 3, "SQLite -> Markdown files"), ended)
	user.Expect("loopx-migrate cutover --all --to markdown", 2, "rollback --all")

	for _, command := range []string{"cutover --to file", "cutover --all --to file", "freeze --to file",
		"export --hand-over --to backup:b.tgz"} {
		user.Expect("loopx-migrate "+command, 0, ended)
	}
	user.RunCLI("cutover --to file").OK(t).WantMatch(t, "Rollback +to SQLite only: "+ended)
	user.Sh("loopx-migrate freeze --to file --yes && loopx-migrate import --yes && loopx-migrate compare --yes")
	user.Expect("loopx-migrate cutover --to markdown", 3, "already frozen")
	assert.NotContains(t, user.Expect("loopx-migrate promote --yes", 0, ended), "backup:FOLDER")
	user.Expect("loopx-migrate cutover --to sqlite", 0, "the earlier migration from SQLite can no longer be rolled back")

	user.Sh("loopx-migrate rollback --yes")
	assert.NotContains(t, user.Expect("loopx-migrate rollback", 3, ended, "--to markdown"), "Nothing has to be done")
	user.Expect("loopx-migrate cutover --to markdown", 3, "SQLite -> Markdown files")
	assert.NotContains(t, user.Sh("loopx-migrate cutover --to file"), " only", "no rollback is left to end")
}

func TestPreviewDoesNotClaimToEndARollbackThatPruneHasEnded(t *testing.T) {
	t.Parallel()
	user := openCase(t, "167-home-copied-to-a-new-laptop")
	user = enterHome(user, filepath.Join(user.Dir, "ana"))
	user.Expect(migrateBakery, 0, "export --all --to backup:FOLDER")
	user.Sh("loopx-migrate prune --accept rollback_given_up --reason test --yes")

	user.Expect("loopx-migrate cutover --to file", 0, "available, and keeps later commits")
	user.Expect("loopx-migrate cutover --to markdown", 3, "SQLite -> Markdown files")
	user.Expect("loopx-migrate rollback", 3, "cutover --to markdown")
}

func TestStrictStatusFailsForWhatTheOwnerCanEnd(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ cause, says, cure string }{
		"warning": {
			cause: "mv .codex/goals/bakery/ACTIVE_GOAL_STATE.md ..",
			says:  "state file is missing",
			cure:  "mv ../ACTIVE_GOAL_STATE.md .codex/goals/bakery",
		},
		"open migration": {
			cause: "loopx-migrate import --to file --yes",
			says:  "is unfinished",
			cure:  "loopx-migrate abort --yes",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user := openMigratedHome(t)
			user.Sh(c.cause)
			for _, command := range []string{"loopx-migrate status", "cd && loopx-migrate status --all"} {
				user.Expect(command, 0)
				user.Expect(command+" --strict", 6, c.says, "The strict check has failed")
			}
			user.Sh(c.cure)
			user.Expect("cd && loopx-migrate status --all --strict", 0, "1 of 1 Goal", "The strict check has passed")
		})
	}
}

func TestStrictStatusFailsWithoutLoopXAndAdvisesNoMove(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh(`mkdir ~/bin && ln -s "$(command -v loopx-migrate)" ~/bin`)
	user = user.With("LOOPX_MIGRATE_LOOPX=", "PATH="+filepath.Join(user.Home, "bin"))

	user.RunCLI("status").Want(t, 0, "no loopx was found")
	failed := user.RunJSON("loopx-migrate", "status", "--strict", "--output=json")
	failed.WantRefusal(t, 6, "needs_attention")
	assert.Equal(t, []string{"loopx-migrate", "--output=json", "status", "--strict"}, failed.Next(t))
	assert.NotEmpty(t, failed.Str("next", "need"))
}

func TestStrictStatusOfAllGoalsMissesNoneAndPassesOnNothing(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	const check = "cd && loopx-migrate status --all --strict"
	user.Expect("loopx-migrate status --strict --watch", 2, "flags_exclude")
	user.Expect("touch ~/.loopx/authority/sqlite-v0/authority-0.sqlite && "+check, 3, "authority-0.sqlite")
	user.Expect("rm ~/.loopx/authority/sqlite-v0/authority-0.sqlite && "+check, 0)

	user.Sh("mv .loopx/registry.json ..")
	user.Expect(check, 3, "bakery: no registry that was found lists it", "nothing was checked")
	user.Sh("mv ../registry.json .loopx && loopx-migrate export --hand-over --to backup:b.tgz --yes")
	user.Expect(check, 3, "nothing was checked")
}
