//go:build interop && linux

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// installRecipe saves the manual's script, and returns the command of its crontab entry. It puts the programs where go
// install and pipx do; cron's own PATH has neither folder.
func installRecipe(t *testing.T, home, loopx string) (job string) {
	node, err := exec.LookPath("node")
	require.NoError(t, err)
	for link, target := range map[string]string{
		"go/bin/loopx-migrate": program(t, built),
		".local/bin/loopx":     loopx,
		".local/bin/node":      node,
	} {
		path := filepath.Join(home, link)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.Symlink(target, path))
	}
	recipe := firstBlock(t, "docs/backup.md", "sh", "crontab")
	removal := firstBlock(t, "docs/backup.md", "sh", "-mtime")
	recipe = strings.Replace(recipe, "exit $failed", removal+"\nexit $failed", 1)
	owner := clitest.Host{T: t, Home: home, Dir: home}
	owner.Stdin = []byte(strings.ReplaceAll(recipe, "/mnt/drive", filepath.Join(home, "drive")))
	owner.Sh("mkdir -p drive/loopx bin && cat > bin/loopx-nightly && chmod +x bin/loopx-nightly")
	_, job, _ = strings.Cut(recipe, "* * * ")
	job, _, _ = strings.Cut(job, "\n")
	return job
}

// cronHost has what crontab(5) gives a job, and the variables that keep LoopX private to the tests.
func cronHost(t *testing.T, home string) clitest.Host {
	cron := clitest.Host{T: t, Home: home, Dir: home, Bare: true, Timeout: patience}
	cron = cron.With("SHELL=/bin/sh", "PATH=/usr/bin:/bin", "LOGNAME=ana").With(testHost(t).Env...)
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "LOOPX_") && !strings.HasPrefix(variable, "LOOPX_MIGRATE_") {
			cron = cron.With(variable)
		}
	}
	return cron
}

func TestInteropManualsCronRecipe(t *testing.T) {
	t.Parallel()
	owner := hostWithHome(t).With("PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH"))
	owner.Sh("mkdir " + shop)
	project := owner.In(filepath.Join(owner.Home, shop))
	project.Sh(earlier("1.2.0") + " bootstrap --project . --objective 'Open the shop'" + onShop)
	project.Sh(earlier("1.2.0") + " " + addsTodo + "'Fix the oven'")
	job := installRecipe(t, owner.Home, installed.loopx)
	cron := cronHost(t, owner.Home)

	cron.Expect(job, 1, "a Goal in the Markdown files; LoopX 1.4.2", "Agents are stopped", "The strict check has failed")

	project.Sh(migrates)
	assert.Empty(t, cron.Sh(job), "cron would mail this")
	backups, err := filepath.Glob(filepath.Join(owner.Home, "drive", "loopx", "*.tar.gz"))
	require.NoError(t, err)
	assert.Len(t, backups, 2)

	// The recipe keeps each Goal's newest 30 files.
	owner.Sh("for n in $(seq 10 39); do cp " + backups[0] + " drive/loopx/" + shop + "-2020-01-01T0000${n}Z-abcdef.tar.gz; done")
	oldest := filepath.Join(owner.Home, "drive", "loopx", shop+"-2020-01-01T000010Z-abcdef.tar.gz")
	ofRetiredGoal := strings.Replace(backups[0], "/"+shop+"-", "/"+shop+"-2-", 1)
	owner.Sh("cp " + backups[0] + " " + ofRetiredGoal + " && touch -d '40 days ago' drive/loopx/*")
	project.Sh("git init -q && git add -f .loopx/registry.json")
	cron.Expect("go/bin/loopx-migrate status --all", 0)
	cron.Expect(job, 1, "git tracks its registry")
	assert.FileExists(t, oldest, "a failed night has removed a backup")

	project.Sh("rm -rf .git")
	assert.Empty(t, cron.Sh(job), "cron would mail this")
	assert.NoFileExists(t, oldest)
	assert.FileExists(t, backups[0])
	assert.FileExists(t, ofRetiredGoal)

	owner.Sh("mv .local/bin/node node && ln -s /bin/false .local/bin/node")
	cron.Shell(job).Want(t, 1, "0 of 1 Goal with this command's Node.js", "cron has a PATH").WantAbsent(t, "Agents are stopped")
	project.Sh(installed.loopx + " " + addsTodo + "'Clean the mixer'")
	owner.Sh("mv node .local/bin/node")

	project.Sh("mv ~/drive ~/unmounted")
	assert.NotContains(t, cron.Expect(job, 1, "folder_missing"), "strict check")
}

func TestInteropCase166BackupFromBeforeTheMove(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "166-backup-from-before-the-move")
	owner := hostWithHome(t).In(filepath.Join(dir, "project"))
	owner = owner.With("PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH"))
	owner.Sh("mkdir ../runtime && loopx-migrate export --to backup:../before.tar.gz --yes")
	owner.Sh("loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode auto --max-stall 5m --yes")
	owner.Sh("loopx todo add --goal-id bakery --role agent --text 'Clean the mixer'")

	const restore = "loopx-migrate restore ../before.tar.gz --take backup:history --handoff-mode soft_claim"
	preview := owner.Expect(restore, 3, "commits_missing")
	assert.NotContains(t, preview, ".lock")
	assert.NotContains(t, preview, "To choose")

	owner.Sh(restore + " --accept commits_missing:1 --reason regret --yes")
	assert.NotContains(t, owner.Expect("loopx todo list --goal-id bakery", 0, "oven"), "Clean the mixer")
}

func TestCronRecipeWithAGoalInPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	h := newHost(bootstrapped(t, installed.loopx), newSharedServer(t, "v0"))
	h.release, _ = privateLoopX(t)
	cron := cronHost(t, h.home)
	h.agent = slices.Concat([]string{"env", "-i"}, cron.Environ(), []string{"PATH=" + os.Getenv("PATH")})
	h.connectAgents()
	h.moveToServer()
	h.asAgent(addTodo("later")...).OK(t)
	job := installRecipe(t, h.home, h.release)
	cron = cron.With("LOOPX_MIGRATE_REGISTRY=" + h.registry()) // this Goal is not below the home folder

	assert.Empty(t, cron.Sh(job), "cron would mail this")

	require.NoError(t, os.Remove(filepath.Join(h.home, ".pgpass")))
	cron.Expect(job, 1, "The strict check has failed")
}
