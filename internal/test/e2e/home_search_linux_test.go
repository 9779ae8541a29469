package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// watchUnrelatedFolder makes ~/Documents. wasOpened reports whether any process has opened it, or something in it,
// since the last call.
func watchUnrelatedFolder(t *testing.T, home string) (wasOpened func() bool) {
	t.Helper()
	folder := filepath.Join(home, "Documents")
	require.NoError(t, os.MkdirAll(filepath.Join(folder, "letters"), 0o700))
	watch, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, unix.Close(watch)) })
	_, err = unix.InotifyAddWatch(watch, folder, unix.IN_OPEN)
	require.NoError(t, err)
	return func() bool {
		_, err := unix.Read(watch, make([]byte, 1<<16))
		if errors.Is(err, unix.EAGAIN) {
			return false
		}
		require.NoError(t, err)
		return true
	}
}

func TestCommandsOnAllGoalsOpenNoUnrelatedFolder(t *testing.T) {
	m := newCopiedMachine(t, 2, 1)
	m.goals.Subfolder(0, "g00") // restore needs each project's registry
	m.goals.Subfolder(1, "g01")
	wasOpened := watchUnrelatedFolder(t, m.Home)
	atHome := m.In(m.Home)

	for _, command := range []string{
		"",
		"status --all",
		"inspect --all",
		"manifest show --all",
		m.readUnitsCommand() + " --for 1ms",
		MigrateAll + " --yes",
		"export --all --to backup:mnt/loopx --yes",
		"restore mnt/loopx --all --yes",
		"prune --all",
		RevertAll,
	} {
		atHome.RunCLI(command).OK(t)
		assert.False(t, wasOpened(), "loopx-migrate %s has opened ~/Documents", command)
	}

	atHome.RunCLI("goals").OK(t)
	assert.True(t, wasOpened(), "goals must search the home folder")
}

func TestRestoreOnANewMachineOpensNoUnrelatedFolder(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	atHome := user.In(user.Home)
	atHome.RunCLI(MigrateAll + " --yes").OK(t)
	atHome.Sh("mkdir backups && loopx-migrate export --all --to backup:backups --yes && rm -r .loopx")
	wasOpened := watchUnrelatedFolder(t, user.Home)

	atHome.RunCLI("restore backups --all --yes").Want(t, 0, "1 done")

	assert.False(t, wasOpened(), "restore has opened ~/Documents")
}

func TestGoalOfAnotherRuntimeRootIsNotSentToTheSameFolder(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	atHome := user.In(user.Home)
	atHome.Sh(`mkdir -p backups trial/.loopx trial-root && echo '## Agent Todo' > trial/STATE.md`)
	WriteFile(t, filepath.Join(user.Home, "trial", ".loopx", "registry.json"), []byte(`{"schema_version": "0.1",
		"common_runtime_root": "`+user.Home+`/trial-root",
		"goals": [{"id": "g00", "status": "active", "repo": "`+user.Home+`/trial", "state_file": "STATE.md"}]}`))
	const export = "export --all --to backup:backups --yes"

	atHome.RunCLI(export).OK(t).WantAbsent(t, "trial")
	atHome.RunCLI("goals").Want(t, 0, "g00: it has another runtime root", "trial/.loopx/registry.json")

	atHome.Sh("rm -r .loopx")
	for _, command := range []string{export, "import --all --from postgres --to sqlite:backups --follow"} {
		atHome.RunCLI(command).Want(t, 2, "g00: it has another runtime root; use a folder of its own").
			WantAbsent(t, "--goal-id")
	}
}
