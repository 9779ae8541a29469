package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const bakeryStateFile = ".codex/goals/bakery/ACTIVE_GOAL_STATE.md"

// openProjectOfCase returns a user in the project of a case.
func openProjectOfCase(t *testing.T, name string) clitest.Host {
	t.Helper()
	user := openCase(t, name)
	return user.In(filepath.Join(user.Dir, "project"))
}

func TestCase183WrappedMetadataComment(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, "183-metadata-on-several-lines")
	const remedy = "the whole comment on one line"

	for command, place := range map[string]string{
		"loopx-migrate rehearse --arms file,sqlite --operations 24": "line 15 of the state file",
		"loopx-migrate inspect": "ACTIVE_GOAL_STATE.md:15",
		migrateBakery:           "ACTIVE_GOAL_STATE.md:15",
	} {
		assert.NotContains(t, user.Expect(command, 3, place, remedy), ".todo_id", "the derived id is not in the file")
	}

	user.Sh(`sed -i '16{N;s/\n */ /}' ` + bakeryStateFile)
	user.Expect(migrateBakery, 0, "Migrated bakery")
}

// openHomeWithUnlistedFiles returns the user of case 185, in the registered project and in the clone.
func openHomeWithUnlistedFiles(t *testing.T) (bakery, garden clitest.Host) {
	t.Helper()
	user := NewEmptyHome(t).Host
	user.Home = filepath.Join(fixture.Case(t, "185-state-file-that-no-registry-lists"), "home")
	return user.In(filepath.Join(user.Home, "bakery")), user.In(filepath.Join(user.Home, "garden"))
}

func TestCase185UnlistedStateFileIsNamed(t *testing.T) {
	t.Parallel()
	bakery, garden := openHomeWithUnlistedFiles(t)
	garden.Sh("mkdir beds ~/backups")
	const unlisted = "registry lists .codex/goals/garden/ACTIVE_GOAL_STATE.md"
	const connect = "connect --goal-id=garden --project=."

	for command, exit := range map[string]int{
		"cutover --to sqlite --yes": 2, "freeze --to sqlite": 2, "cutover --goal-id garden --to sqlite": 3,
		"status --goal-id garden": 3, "status": 0, "inspect": 0, "goals": 0, "": 0, "status --all": 0,
		"cutover --all --to sqlite": 3, "export --all --to backup:$HOME/backups": 0, "manifest show --all": 0,
	} {
		garden.Expect("loopx-migrate "+command, exit, unlisted, connect)
	}
	garden.Expect("cd beds && loopx-migrate cutover --to sqlite", 2, unlisted, "In ~/garden, register it")
	garden.Expect("loopx-migrate --output json status --all", 0, `"other_goals"`, unlisted)
	for _, flags := range []string{"--goal-id cakes", ""} {
		bakery.Expect("loopx-migrate cutover --state-file plans/cakes/STATE.md --to sqlite "+flags, 3,
			"no registry lists plans/cakes/STATE.md", "connect --goal-id=cakes")
	}
}

func TestCommandsInAnUnlistedProjectStillReachOtherGoals(t *testing.T) {
	t.Parallel()
	_, garden := openHomeWithUnlistedFiles(t)

	garden.Expect("loopx-migrate status", 0, "loopx-migrate cutover --to sqlite --goal-id bakery")
	garden.Expect(migrateBakery+" --goal-id bakery", 0, "Migrated bakery")
}

func TestOnlyAFileThatNoRegistryKnowsIsCalledUnlisted(t *testing.T) {
	t.Parallel()
	bakery, garden := openHomeWithUnlistedFiles(t)
	bakery.Sh("mkdir ../worktree && cp -R .codex ../worktree")

	for name, screen := range map[string]string{
		"the project":          bakery.Sh("loopx-migrate status && loopx-migrate status --all"),
		"a copy of its file":   bakery.Sh("cd ../worktree && loopx-migrate status && loopx-migrate goals"),
		"a mistyped id":        garden.Expect("loopx-migrate status --goal-id bakry", 3, "--goal-id bakery"),
		"the file of an id":    bakery.Expect("loopx-migrate status --goal-id x --state-file "+bakeryStateFile, 3),
		"a named registry":     garden.Sh("loopx-migrate status --all --registry ../bakery/.loopx/registry.json"),
		"a malformed registry": garden.Shell("echo '{' > ~/.loopx/registry.global.json; loopx-migrate status").Text,
	} {
		assert.NotContains(t, screen, "registry lists", name)
	}
}

func TestCase190ConfirmWithBothStreamsInALog(t *testing.T) {
	t.Parallel()
	user := openProjectOfCase(t, "190-confirm-with-a-log").With("NO_COLOR=1")
	typeAtTerminal := func(redirection string) clitest.Result {
		script := "loopx-migrate cutover --to sqlite --max-stall 5m --confirm " + redirection + " | tee move.log"
		return StartAtTerminal(t, user.Command("sh", "-c", script)).AgreeToEverything()
	}

	typeAtTerminal("2>&1").Want(t, 0, "standard error, which is redirected", "`2>&1`").WantAbsent(t, "--yes")
	typeAtTerminal("").Want(t, 0, "Migrated bakery")
}

func TestAcceptingCommandCanBePreviewedWithoutAnOwner(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	user.Write(0, "soft_claim", UnknownKey)
	const move = "cutover --to sqlite --writers-stopped --max-stall 5m --accept metadata_key_unknown --reason obsolete"

	preview := user.RunJSON(strings.Fields("loopx-migrate --output json " + move)...).OK(t)
	assert.Contains(t, preview.Next(t), manifest.Principal(), "the printed command must name the owner")
	user.Run(preview.Next(t)...).OK(t)

	user.RunCLI("manifest show").Want(t, 0, "Accepted by "+manifest.Principal()+": obsolete")
}

func TestMigratingAllGoalsOfAnUnusedMachineSucceeds(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t).With("SUDO_USER=")

	user.RunCLI(MigrateAll+" --yes").Want(t, 0, "No Goal was found")

	user.With("SUDO_USER=ana").RunCLI(MigrateAll+" --yes").Want(t, 2, "runtime_root_required")
	user.RunCLI(MigrateAll+" --yes --runtime-root unmounted").Want(t, 7, "runtime_root_unreachable")
	user.RunCLI("rollback --all --yes").Want(t, 2, "runtime_root_required")
	user.RunCLI("status --all").Want(t, 2, "runtime_root_required")
}

func TestOwnMigrationIsNotTakenForLoopXsImport(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("rm -r ~/.loopx/authority-transition/loopx-migrate")

	user.RunCLI("rollback").Want(t, 3, "no migration to its present store is recorded").WantAbsent(t, "own import")
}

func TestIntactEvidenceIsNotCalledAltered(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("mkdir artifact && loopx-migrate report --to artifact/bundle && tar czf artifact.tar.gz artifact")

	for path, advice := range map[string]string{
		"artifact.tar.gz":             "unpack it",
		"artifact":                    "loopx-migrate evidence verify artifact/bundle",
		"artifact/bundle/report.html": "loopx-migrate evidence verify artifact/bundle",
		"mistyped":                    "there is no folder mistyped",
	} {
		user.RunCLI("evidence verify "+path).Want(t, 3, "evidence_unreadable", advice).WantAbsent(t, "original")
	}
	for _, path := range []string{"artifact/bundle", "artifact", "artifact.tar.gz"} {
		for _, command := range []string{"verify ", "restore "} {
			user.RunCLI(command+path).Want(t, 3, "this is an evidence bundle", "evidence verify").WantAbsent(t, "Upgrade")
		}
	}
	user.Expect("mkdir app && echo {} > app/manifest.json && loopx-migrate verify app", 3, "is not that of a LoopX backup")

	user.Expect("rm artifact/bundle/index.json && loopx-migrate evidence verify artifact/bundle", 3, "evidence_altered")
}

func TestManifestDoesNotShowAnUnreadStoreAsEmpty(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t).In(filepath.Join(fixture.Copy(t, "promoted-1.2.4"), "project"))
	user.Sh("loopx-migrate import --to sqlite --yes && loopx-migrate abort --yes")
	user.RunCLI("manifest show").OK(t).WantMatch(t, `Step +abort by`).WantAbsent(t, "0 commits", "cursor")
	source := user.RunCLI("manifest show --output json").OK(t).At("facts", "manifest", "source")
	assert.Contains(t, fmt.Sprint(source), "file:")
}
