package transfer_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

var importToSQLite = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, WritersStopped: true}

// newMachineInMarkdown is a machine with the Goal "bakery" in Markdown files.
func newMachineInMarkdown(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t, "bakery")
	write(t, m.options.Registry, `{"goals": [{"id": "bakery", "repo": ".", "state_file": ".loopx/goals/bakery/ACTIVE_GOAL_STATE.md"}]}`)
	write(t, filepath.Join(m.place.Root(), "goals", "bakery", "rollout-event-log.jsonl"), "{}\n")
	write(t, m.stateFile(), "---\nstatus: active\nhandoff_mode: hard_lease\n---\n\n## Agent Todo\n\n- [ ] Bake\n  <!-- loopx:todo todo_id="+validated+" status=open -->\n")
	return m
}

func TestSavedOriginalsDoNotRefuseAnEarlierBackup(t *testing.T) {
	t.Parallel()
	m := newMachineInMarkdown(t)
	require.NoError(t, m.runRequest(importToSQLite))
	require.NoError(t, m.commit("backed-up"))
	backup := m.export(false)
	require.NoError(t, m.acceptingAll(rollback))
	require.NoError(t, m.runRequest(importToSQLite))
	require.NoError(t, os.Remove(m.place.Database()))
	expectMentions(t, "status", m.status().Next[0].Need, "restore FILE")
	m.expectHolds(backup, "commits_missing:2")
	require.NoError(t, m.restore(backup, "commits_missing:2"))
	m.expectHealthyWith(t, "backed-up")
}

func TestABackupOfTheImportedFilesLosesNothing(t *testing.T) {
	t.Parallel()
	m := newMachineInMarkdown(t)
	earlier := m.export(false)
	m.edit(t, m.stateFile(), "Bake", "Bake bread")
	backup := m.export(false)
	require.NoError(t, m.runRequest(importToSQLite))
	require.NoError(t, os.Remove(m.place.Database()))
	m.expectHolds(earlier, "other_commits:1")
	m.expectHolds(backup)
	require.NoError(t, m.restore(backup, "other_commits:1")) // as release 0.7.0 printed it
	m.expectHealthyWith(t)
	require.NoError(t, os.Remove(m.place.Database()))
	m.expectHolds(earlier, "commits_missing:1")
	m.expectHolds(backup)
}

func TestARestoreOverMarkdownFilesSkipsTheirLeaseEpochs(t *testing.T) {
	t.Parallel()
	m := newMachineInMarkdown(t)
	require.NoError(t, m.runRequest(importToSQLite))
	backup := m.export(false)
	require.NoError(t, m.acceptingAll(rollback))
	write(t, filepath.Join(m.place.LeaseDir(), validated+".json"), `{"schema_version": "task_lease_v0", "goal_id": "bakery", "todo_id": "`+validated+`",
		"owner": "ana", "idempotency_key": "k", "version": 2, "lease_epoch": 7, "status": "released", "expires_at": "2020-01-01T00:00:00Z", "write_scopes": []}`)
	require.NoError(t, m.restoreWith(takingHistory(backup, "commits_missing:1")))
	expectEpochAtLeast(t, m.database(driver.AccessReadOnly), 7)
}

func TestARefusedRestoreFindsMarkdownFilesHealthy(t *testing.T) {
	t.Parallel()
	m := newMachineInMarkdown(t)
	require.NoError(t, m.runRequest(importToSQLite))
	require.NoError(t, m.commit("in-the-store"))
	require.NoError(t, m.acceptingAll(rollback))
	refused, err := m.restored(m.export(false))
	expectRefusal(t, err, "goal_exists")
	require.NoError(t, refused.Health.Err())
}

func TestWorkGivenUpWithMarkdownFilesStaysGivenUp(t *testing.T) {
	t.Parallel()
	m := newMachineInMarkdown(t)
	require.NoError(t, m.runRequest(importToSQLite))
	good := m.export(false)
	require.NoError(t, m.commit("wreck"))
	wrecked := m.export(false)
	require.NoError(t, m.acceptingAll(rollback))
	require.NoError(t, m.restoreWith(takingHistory(good, "commits_missing:1")))
	expectRefusal(t, m.restore(wrecked), "goal_exists")
}
