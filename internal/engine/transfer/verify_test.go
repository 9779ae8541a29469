package transfer_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

// emptyDatabase is a SQLite store of the Goal "shop" before its first commit.
func emptyDatabase(t *testing.T) string {
	t.Helper()
	m := newMachine(t, "shop")
	require.NoError(t, os.MkdirAll(filepath.Dir(m.place.Database()), 0o700))
	ref := m.database(driver.AccessWrite)
	ref.Identity = "sqlite:0123456789abcdef0123456789abcdef"
	db, err := stores.Opener{}.Begin(t.Context(), ref)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	return read(t, m.place.Database())
}

func TestBackupWithoutTheGoalsHistoryIsNeitherVerifiedNorRestored(t *testing.T) {
	t.Parallel()
	all := backuptest.Unchecked(t, backuptest.State)
	capture := func(id string) string { return "authority-captures/" + authority.GoalHash(id) + "/authority.jsonl" }
	database := "runtime-root/authority/sqlite-v0/authority-" + authority.GoalHash("shop") + ".sqlite"
	for name, c := range map[string]struct {
		members          backuptest.Members
		id, reason, says string
	}{
		"no commit": {all.Without("authority-captures").Without(".sqlite").With(backuptest.File(database, emptyDatabase(t))),
			"shop", "backup_lacks_history", "no commit"},
		"another Goal": {all.Without(capture("shop")).With(backuptest.File(capture("shop"), string(all.Content(t, capture("imp"))))),
			"shop", "backup_invalid", "another Goal"},
		"unreadable Markdown": {all.Replace("ACTIVE_GOAL_STATE.md", "Old todo", "Old \xff"), "notes", "backup_invalid", "state file"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path, m := saveBackup(t, c.members.Pack(t)), newMachine(t, c.id)
			file, err := backup.Open(t.Context(), path)
			require.NoError(t, err)
			if _, err := transfer.Verify(t.Context(), stores.Opener{}, file, c.id); err == nil || failure.AsRefusal(err).Reason != c.reason || !strings.Contains(err.Error(), c.says) {
				t.Errorf("verify: got %v, want %s with %q", err, c.reason, c.says)
			}
			if c.id == "notes" { // a restore has holds for Markdown files
				return
			}
			expectRefusal(t, m.restore(path, "commands_in_backup"), c.reason)
			if pathname.Exists(m.place.Database()) || pathname.Exists(m.options.Registry) {
				t.Error("the Goal was restored")
			}
		})
	}
}

func TestInstructionsOfAnUnknownFormatAreNotOverwritten(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	m.instruct(t, "hours 02 Open at six")
	file := m.export(false)
	_, dir := m.preferences()
	path := filepath.Join(dir, "authority-store-"+authority.GoalHash16("preferences")+".json")
	journal, err := stores.Opener{}.Open(t.Context(), driver.Ref{Kind: authority.KindFile, Goal: "preferences", Access: driver.AccessWrite,
		Path: path, IdentityFile: filepath.Join(dir, "store-identity")})
	require.NoError(t, err)
	defer journal.Close()
	now, err := journal.Load(t.Context())
	require.NoError(t, err)
	_, err = journal.Commit(t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: "upgrade", Events: []byte("[]"), Receipts: []byte("[]"),
		Projection: []byte(`{"records":[],"schema_version":"agent_preferences_v9"}`)})
	require.NoError(t, err)
	before := read(t, path)
	require.NoError(t, os.Remove(m.place.Database()))
	expectMentions(t, "the preview", notesOf(m.expectHolds(file)), "their format is unknown")
	if require.NoError(t, m.restore(file)); read(t, path) != before {
		t.Error("the journal was changed")
	}
}
