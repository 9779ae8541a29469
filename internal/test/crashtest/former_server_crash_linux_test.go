//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The rows are in the quarantine, behind the fence of an aborted return. Each command is killed before each of its
// renames and COMMITs, and the walk's properties judge what the printed commands then make of it.
func TestRecoveryWithAFormerServerBroken(t *testing.T) {
	const lost = "sqlite cutover:db1 backup write rollback cutover:db1@7-abort delete"
	step := 1
	if testing.Short() {
		step = 5
	}
	for command, keptWork := range map[string]int{"adopt": 1, "revert:1": 0} {
		for point, killed := 1, true; killed; point += step {
			killed = false
			t.Run(fmt.Sprint(command, " ", point), func(t *testing.T) {
				w := replayWalk(t, lost)
				require.Equal(t, "2", w.server("db1").Text(t, "SELECT count(*)::text FROM loopx_control_plane.loopx_migrate_quarantine"))
				w.play(fmt.Sprint(command, "@", point))
				killed = w.action.killed
				require.Len(t, w.work, keptWork)
				if command != "adopt" { // the decision must have survived
					w.play("delete restore:1")
					require.Empty(t, w.work)
				}
				w.play("cutover:file")
			})
		}
	}
}

// killCommand previews a command on the owner's machine, and executes it with a fault that must kill it.
func (w *walk) killCommand(args []string, fault ...string) {
	w.t.Helper()
	preview := w.run(w.owner, args...)
	require.Zero(w.t, preview.Exit, "%s", preview)
	require.True(w.t, w.runArgv(w.owner, preview.Next.Argv, fault...).killed, "not killed by %s", fault)
}

// The database has moved since the Goal left it, and a superuser gives the rollback its new address.
func TestSavingTheURLOfARollbackBroken(t *testing.T) {
	w := replayWalk(t, "legacy cutover:db1 cutover:sqlite write")
	server := w.server("db1")
	place, err := authority.NewPlace(w.owner.world.root, fixture.HistoryGoal)
	require.NoError(t, err)
	folder := manifest.Open(place)
	host, err := folder.LoadHost()
	require.NoError(t, err)
	oldURL := strings.Replace(server.url, "?", "_before?", 1)
	host.Postgres = oldURL
	require.NoError(t, folder.SaveHost(host))

	rollback := []string{"rollback", "--postgres", server.urlFor(pgtest.Admin)}
	for _, c := range []struct{ fault, effect, wantURL string }{
		{"torn:1", "write", oldURL},
		{"kill:1", "rename", oldURL},
		{"kill-after:1", "rename", server.url},
	} {
		w.killCommand(rollback, "LM_FAULT="+c.fault, "LM_FAULT_OP="+c.effect, "LM_FAULT_MATCH=host.json")
		host, err = folder.LoadHost()
		require.NoError(t, err, c.fault)
		assert.Equal(t, c.wantURL, host.Postgres, c.fault)
		assert.Equal(t, "sqlite", w.checkOneStoreTakesWrites(), c.fault)
	}
	w.play("rollback")
	assert.Equal(t, "db1", w.live)
}

// The runtime root is restored from before a return that left its candidate open. adopt sets that candidate aside and
// brings the earlier rows back, and is killed before either COMMIT.
func TestSettingAnOpenCandidateAsideBroken(t *testing.T) {
	commits := []string{"bring back", "set aside"}
	if testing.Short() {
		commits = commits[:1]
	}
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			w := replayWalk(t, "legacy cutover:db1")
			root := w.owner.world.root
			snapshot := t.TempDir()
			require.NoError(t, os.CopyFS(snapshot, os.DirFS(root)))
			w.play("write cutover:sqlite")
			w.killCommand(w.cutoverArgs("db1"), "LM_FAULT=kill:1", "LM_FAULT_MATCH=candidate batch")
			require.Equal(t, "candidate", w.server("db1").observer().standing())
			require.NoError(t, os.RemoveAll(root))
			require.NoError(t, os.CopyFS(root, os.DirFS(snapshot)))
			fixture.SamePlace(t, root)

			w.owner.host = w.owner.host.With("LM_FAULT_MATCH=" + commit)
			w.play("adopt@1")
			require.True(t, w.action.killed)
			assert.Equal(t, "db1", w.live)
			assert.Len(t, w.work, 1)
			if !testing.Short() {
				w.play("cutover:file")
			}
		})
	}
}
