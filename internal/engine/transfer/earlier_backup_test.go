package transfer_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func takingHistory(file string, holds ...string) migrate.Request {
	return accepting(migrate.Request{Command: migrate.Restore, Backup: file, Take: []string{"backup:history"}}, holds...)
}

func TestLaterCommitsAreGivenUpOnlyByNameAndHold(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	file := m.export(false)
	require.NoError(t, m.commit("wreck"))
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}))
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}}))
	commitLease(t, m.database(driver.AccessWrite), 6)
	refused, err := m.restored(file, "backup")
	expectRefusal(t, err, "goal_exists")
	expectMentions(t, "the refusal", err.Error(), "2 later commits")
	offered := refused.Next[len(refused.Next)-1].Do
	expectRefusal(t, m.restoreWith(offered), hold.CommitsMissing)
	require.NoError(t, m.restoreWith(accepting(offered, "commits_missing:4")))
	if got := m.operations(); len(got) != 5 || !slices.Equal(got[:4], shopOperations) || got[4] == "wreck" {
		t.Errorf("the Goal has %q, want the backup's commits and one that skips epochs", got)
	}
	expectEpochAtLeast(t, m.database(driver.AccessReadOnly), 6)
	expectMentions(t, "the replaced store", m.readQuarantined(t, "*.sqlite"), "wreck")
	expectRefusal(t, m.restoreWith(takingHistory(file)), "goal_exists")
}

func TestAServersHistoryIsNeverTaken(t *testing.T) {
	m, server := changeServerStore(t, pgtest.New(t))
	file := m.export(false)
	require.NoError(t, m.direct(server, "wreck"))
	expectRefusal(t, m.restoreWith(takingHistory(file, "commits_missing:4")), "goal_in_server")
	require.NoError(t, m.runRequest(rollback))
	require.NoError(t, m.restoreWith(takingHistory(file, "commits_missing:4")))
}

func TestHistoryIsTakenAcrossAMigrationFromMarkdown(t *testing.T) {
	t.Parallel()
	m := newMachineInMarkdown(t)
	ofMarkdown := m.export(false)
	expectRefusal(t, m.restoreWith(takingHistory(ofMarkdown)), "flag_value")
	require.NoError(t, m.runRequest(importToSQLite))
	require.NoError(t, m.commit("in-the-store"))
	ofStore := m.export(false)
	require.NoError(t, m.acceptingAll(rollback))
	expectRefusal(t, m.restoreWith(takingHistory(ofStore)), hold.CommitsMissing)
	require.NoError(t, m.restoreWith(takingHistory(ofStore, "commits_missing:2")))
	expectRefusal(t, m.restoreWith(takingHistory(ofMarkdown)), hold.CommitsMissing)
	require.NoError(t, m.restoreWith(takingHistory(ofMarkdown, "commits_missing:1")))
	if got := m.operations(); len(got) != 1 {
		t.Errorf("the Goal has %q, want only the import", got)
	}

	plan, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: t.TempDir(), HandOver: true})
	require.NoError(t, err)
	expectMentions(t, "the hand-over", notesOf(plan), "original Markdown files stay", "files.json")
}

func TestADeletedLineStaysDeleted(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	prose, log := read(t, m.stateFile()), filepath.Join(m.place.Root(), "goals", "shop", "events.jsonl")
	m.addRule(t, "Agents may deploy.")
	write(t, m.note("rules.md"), "Be brief.\nAgents may deploy.\n")
	write(t, log, "1\n2\n")
	file := m.export(false)
	write(t, m.stateFile(), prose)
	write(t, m.note("rules.md"), "Be brief.\n")
	write(t, log, "1\n")
	m.restoreTaking(file)
	expectMentions(t, "prose and notes", read(t, m.stateFile())+read(t, m.note("rules.md")), "!may deploy")
	expectMentions(t, "the truncated log", read(t, log), "2")
}
