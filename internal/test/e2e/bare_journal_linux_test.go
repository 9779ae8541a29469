package e2e

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestBareJournalReachesPostgreSQLByThePrintedCommands(t *testing.T) {
	t.Parallel()
	user := NewServerUser(t)
	journal := "file:" + filepath.Join(user.Root, "authority", "file-v0")
	user.Host = user.In(clitest.TempDir(t)).With("LOOPX_MIGRATE_TENANT=t1")
	user.RunCLI("pg install --yes").OK(t)

	refused := user.RunCLI("import --to postgres --from", journal).Want(t, 3, "pair_not_supported")

	printed := regexp.MustCompile(`(?m)^  (loopx-migrate .*?) --confirm$`).FindAllStringSubmatch(refused.Text, -1)
	require.Len(t, printed, 3, refused.Text)
	user.Sh(printed[0][1] + " --yes && " + printed[1][1] + " --yes && " + printed[2][1] + waiveAndMove)
	user.RunCLI("--goal-id "+fixture.HistoryGoal+" compare --right postgres --left", journal).OK(t)
}
