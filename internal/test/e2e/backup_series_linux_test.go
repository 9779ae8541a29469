package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// backUpInto returns the new file.
func backUpInto(t *testing.T, user clitest.Host, drive string) string {
	t.Helper()
	before, _ := filepath.Glob(filepath.Join(drive, "*.tar.gz"))
	user.Sh("loopx-migrate export --to backup:" + drive + " --yes")
	after, _ := filepath.Glob(filepath.Join(drive, "*.tar.gz"))
	require.Len(t, after, len(before)+1)
	return slices.DeleteFunc(after, func(path string) bool { return slices.Contains(before, path) })[0]
}

func TestVerifyFailsOnEveryNightAfterAGoalHasLostItsHistory(t *testing.T) {
	t.Parallel()
	user, drive := openCase(t, "167-home-copied-to-a-new-laptop"), t.TempDir()
	user = enterHome(user, filepath.Join(user.Dir, "ana"))
	verify := "loopx-migrate verify " + drive
	user.Sh("cp -a ~ ~/../fresh")
	backUpInto(t, user, drive) // has no commits
	var withWork []string
	for _, move := range []string{
		migrateBakery, "loopx-migrate cutover --to journal --max-stall 5m --yes",
		"loopx-migrate cutover --to markdown --reason test --yes " +
			"--accept legacy_read_only_in_loopx_2_1 --accept receipts_not_replayable",
		migrateBakery,
	} {
		user.Sh(move)
		withWork = append(withWork, backUpInto(t, user, drive))
		user.Expect(verify, 0, "Verified the newest backup")
	}
	last := filepath.Base(withWork[len(withWork)-1])

	user.In(drive).Sh(`home=$HOME; rm -r "$home"; mv "$(dirname "$home")/fresh" "$home"`)

	for _, day := range []string{"true", "true", migrateBakery} {
		user.Sh(day)
		backUpInto(t, user, drive)
		user.Expect(verify, 3, "backup_history_lost", last, "to a subfolder")
	}
	require.NoError(t, os.Mkdir(filepath.Join(drive, "given-up"), 0o700))
	for _, path := range withWork {
		require.NoError(t, os.Rename(path, filepath.Join(drive, "given-up", filepath.Base(path))))
	}
	user.Expect(verify, 0, "Verified the newest backup")
}

func TestFolderWithBackupsOfTwoProjectsGivesNeitherTheOthersGoal(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	first := openMigratedHome(t)
	own := backUpInto(t, first, drive)
	second := openCase(t, "167-home-copied-to-a-new-laptop")
	second = enterHome(second, filepath.Join(second.Dir, "ana"))
	second.Sh("cd && mv project other && grep -rl /ana/project . | xargs -r sed -i 's#/ana/project#/ana/other#g'")
	second = second.In(filepath.Join(second.Home, "other"))
	second.Sh(migrateBakery)
	backUpInto(t, second, drive)
	restore := "rm -rf ~/.loopx .loopx .codex && loopx-migrate restore --yes "

	first.Expect(restore+drive, 3, "backup_ambiguous", filepath.Base(own))

	first.Expect(restore+own, 0, "Restored bakery")
	second.Expect(restore+drive, 0, "Restored bakery")
}
