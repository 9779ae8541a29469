package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEmptiedDatabaseGivesNoBackupOfTheOldMarkdown(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	user.RunCLI("cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes").OK(t)
	user.Sh("mkdir ~/backups && find ~ -name '*.sqlite*' -exec truncate -s 0 {} +")

	user.Expect("loopx-migrate export --to backup:$HOME/backups --yes", 3, "no_store_is_authority")
	assert.Empty(t, user.Sh("ls ~/backups"))
}

func TestFailureToFindTheGoalNamesTheRegistry(t *testing.T) {
	t.Parallel()
	bakery, _ := openHomeWithUnlistedFiles(t)
	bakery.Expect("loopx-migrate status --goal-id windmill", 3, "~/bakery/.loopx/registry.json", "that project's folder")
	bakery.Expect("LOOPX_REGISTRY=/nonexistent loopx-migrate status", 3, "unset LOOPX_REGISTRY")
	bakery.Expect("LOOPX_MIGRATE_RUNTIME_ROOT=~/.loopx loopx-migrate export --goal-id bakery --to backup:$HOME", 2,
		"without --runtime-root and LOOPX_MIGRATE_RUNTIME_ROOT")
}
