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
