package transfer_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var (
	importToServer  = migrate.Request{Command: request.CommandImport, To: toServer.To}
	freezeForServer = migrate.Request{Command: request.CommandFreeze, To: toServer.To}
)

// leftServer is a machine whose Goal has left a database with the commits "first" and "second", at cursors 5 and 6.
type leftServer struct {
	*machine
	db     *pgtest.Database
	server driver.Ref
	backup string // from before "second"
}

func leaveServer(t *testing.T, leave ...migrate.Request) leftServer {
	t.Helper()
	m := leftServer{db: pgtest.New(t)}
	m.machine, m.server = changeServerStore(t, m.db)
	require.NoError(t, m.direct(m.server, "first"))
	m.backup = m.export(false)
	require.NoError(t, m.direct(m.server, "second"))
	m.runAll(leave...)
	return m
}

func (m *machine) runAll(requests ...migrate.Request) {
	m.t.Helper()
	for _, r := range requests {
		require.NoError(m.t, m.acceptingAll(r), r.Command)
	}
}

func (m *machine) loseStore() {
	m.t.Helper()
	m.status()
	require.NoError(m.t, os.Remove(m.place.Database()))
}

func (m *machine) offersAdopt() bool {
	return slices.ContainsFunc(m.status().Next,
		func(w states.NextStep) bool { return w.Do.Command == request.CommandAdopt })
}

func (m leftServer) expectServerContinuesWith(t *testing.T, operations string) {
	t.Helper()
	m.expectLiveInServer()
	const query = "SELECT string_agg(operation_id, ' ' ORDER BY cursor) FROM loopx_control_plane.authority_commits WHERE cursor > 4"
	assert.Equal(t, operations, m.db.Text(t, query))
}

func (m *machine) editRestoreRecords(edit func(*transferlog.Record)) {
	folder := manifest.Open(m.place)
	for _, r := range transferlog.History(folder) {
		edit(r)
		require.NoError(m.t, r.Keep(folder, r.State))
	}
}

func TestAnOlderBackupLeadsToTheFormerServer(t *testing.T) {
	for _, leave := range []migrate.Request{rollback, toSQLite} {
		t.Run(leave.Command, func(t *testing.T) {
			m := leaveServer(t, leave)
			m.loseStore()
			refused, err := m.restored(m.backup)
			expectRefusal(t, err, "backup_outdated")
			m.runAll(migrate.Request{Command: refused.Next[0].Do.Command})
			m.expectServerContinuesWith(t, "first second")
		})
	}
}

func TestAFormerServerReplacesALostStoreWithoutABackup_Slow(t *testing.T) {
	for name, leave := range map[string][]migrate.Request{
		"after a rollback":          {rollback},
		"after an aborted freeze":   {toSQLite, freezeForServer, abort},
		"after two aborted returns": {toSQLite, importToServer, abort, freezeForServer, abort},
	} {
		t.Run(name, func(t *testing.T) {
			m := leaveServer(t, leave...)
			m.loseStore()
			assert.True(t, m.offersAdopt(), "status does not print adopt")
			require.NoError(t, m.runRequest(adopt, "record_outdated:postgresql"))
			m.expectServerContinuesWith(t, "first second")
			m.runAll(toSQLite)
		})
	}
}

func TestAFormerServerRepairsAnUnreadableStore_Slow(t *testing.T) {
	m := leaveServer(t, rollback)
	write(t, m.place.Database(), strings.Repeat("garbage ", 1000))
	assert.True(t, m.offersAdopt(), "status does not print adopt")
	m.runAll(adopt)
	m.expectHealthyWith(t, "second")
}

func TestTheLastAbortedReturnKeepsLaterWork_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	require.NoError(t, m.commit("third"))
	m.runAll(importToServer, abort)
	m.loseStore()
	m.runAll(adopt)
	m.expectServerContinuesWith(t, "first second third")
}

func TestAnEarlierAbortedReturnDoesNotReviveWork_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	good := m.export(false)
	require.NoError(t, m.commit("wreck"))
	m.runAll(importToServer, abort)
	whileLost(t, m.db, func() { require.NoError(t, m.restoreWith(takingHistory(good, "commits_missing:6"))) })
	m.loseStore()
	m.runAll(adopt)
	m.expectServerContinuesWith(t, "first second")
}

func TestARestoredRootFindsTheRowsBehindAFailedReturn_Slow(t *testing.T) {
	for name, afterwards := range map[string][]migrate.Request{"aborted": {abort}, "left open": nil} {
		t.Run(name, func(t *testing.T) {
			m := leftServer{db: pgtest.New(t)}
			m.machine, m.server = changeServerStore(t, m.db)
			saved := t.TempDir()
			require.NoError(t, os.CopyFS(saved, os.DirFS(m.dir)))
			require.NoError(t, m.direct(m.server, "first"))
			m.runAll(toSQLite)
			m.db.Exec(t, "ALTER TABLE loopx_control_plane.authority_commits ADD CONSTRAINT full_disk CHECK (operation_id <> 'first') NOT VALID")
			require.Error(t, m.acceptingAll(importToServer))
			m.db.Exec(t, "ALTER TABLE loopx_control_plane.authority_commits DROP CONSTRAINT full_disk")
			require.Equal(t, "candidate", m.db.Text(t, "SELECT state FROM loopx_control_plane.loopx_migrate_fences"))
			m.runAll(afterwards...)

			require.NoError(t, os.RemoveAll(m.dir))
			require.NoError(t, os.CopyFS(m.dir, os.DirFS(saved)))
			m.options.Postgres = urlOf(m.db, pgtest.Admin)
			m.runAll(takeLead)
			m.expectServerContinuesWith(t, "first")
		})
	}
}

func TestALossThatDoesNotNameTheServerLeavesItsCopyInUse_Slow(t *testing.T) {
	m := leaveServer(t, rollback)
	complete := m.export(false)
	require.NoError(t, m.commit("wreck"))
	require.NoError(t, m.restoreWith(takingHistory(complete, "commits_missing:6")))
	m.loseStore()
	expectRefusal(t, m.restore(m.backup), "backup_outdated")
	m.runAll(adopt)
	m.expectServerContinuesWith(t, "first second")
}

func TestTakingTheBackupsHistoryNamesTheServersCopyAndGivesItUp_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	m.loseStore()
	held, err := m.restored(m.backup, "backup:history")
	expectRefusal(t, err, hold.CommitsMissing)
	assert.Contains(t, fmt.Sprint(held.Plan.Holds), "has left has 1 commit after cursor 5")
	require.NoError(t, m.restoreWith(takingHistory(m.backup, "commits_missing:5")))
	m.loseStore()
	assert.False(t, m.offersAdopt(), "status offers a copy that was given up")
	require.NoError(t, m.restore(m.backup))
	m.expectHealthyWith(t, "!second")
}

func TestACopyThatAnotherRootOwnsIsNamedAndBlocksNoRestore_Slow(t *testing.T) {
	m := leaveServer(t, rollback)
	m.db.Exec(t, setFence+"lead = 'another root'")
	m.loseStore()
	assert.Contains(t, m.expectHolds(m.backup, "commits_missing:5").Holds[0].Detail, "PostgreSQL")
}

func TestADamagedServerCopyCanBeGivenUp_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	m.db.Exec(t, "UPDATE loopx_control_plane.loopx_migrate_seals SET seal = sha256('other') WHERE cursor = 6")
	m.loseStore()
	require.NoError(t, m.restore(m.backup, "commits_missing:5"))
	m.expectHealthyWith(t, "!second")
}

func TestAServerThatOnlySkippedLeaseEpochsRaisesNoAlarm_Slow(t *testing.T) {
	m := leaveServer(t)
	complete := m.export(false)
	require.NoError(t, m.direct(m.server, "loopx-migrate:lease-epochs:1"))
	m.runAll(toSQLite)
	m.loseStore()
	require.NoError(t, m.restore(complete, "commits_missing:6"))
	m.expectHealthyWith(t, "second")
}

func TestRowsFromBeforeAFinishedReturnAreNotCompared_Slow(t *testing.T) {
	m := leaveServer(t, rollback)
	require.NoError(t, m.restoreWith(takingHistory(m.backup, "commits_missing:5")))
	m.runAll(toServer, rollback)
	require.NoError(t, os.RemoveAll(filepath.Join(m.place.Migration(), "transfers"))) // as if a previous owner had decided
	m.loseStore()
	m.runAll(adopt)
	m.expectServerContinuesWith(t, "first")
}

func TestADecisionNeedsNeitherTheClockNorTheDatabasesIdentity_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, _, _ := afterGivingUpAWreck(t, d, rollback)
	m.editRestoreRecords(func(r *transferlog.Record) { r.At = r.At.Add(-time.Hour) })
	d.Exec(t, "UPDATE loopx_control_plane.authority_store_metadata SET store_identity = '"+string(pgstore.NewIdentity())+"'")
	d.Exec(t, setFence+"epoch = 1, step = 'earlier'")
	m.runAll(adopt)
	m.expectHealthyWith(t, "!wreck")
}

func TestAnEarlierReleasesRestoreStillGivesTheServersCopyUp_Slow(t *testing.T) {
	m, _, _ := afterGivingUpAWreck(t, pgtest.New(t), toSQLite)
	m.editRestoreRecords(func(r *transferlog.Record) {
		assert.Equal(t, "loopx_migrate_transfer_v4", r.SchemaVersion)
		r.GivenUp = nil
	})
	m.expectHealthyWith(t, "!wreck")
}

func TestAnUnreachableFormerServerIsNamedAndBlocksNoRestore_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	m.loseStore()
	whileLost(t, m.db, func() {
		assert.Contains(t, m.expectHolds(m.backup, "commits_missing:5").Holds[0].Detail, "through cursor 6")
		require.NoError(t, m.restore(m.backup, "commits_missing:5"))
	})
	m.expectHealthyWith(t, "!second")
	m.runAll(adoptTo)
	m.expectServerContinuesWith(t, "first second")
}

func TestAdoptNamesAnUnreachableServerThatHasTheLastCopy_Slow(t *testing.T) {
	m := leaveServer(t, rollback)
	m.loseStore()
	whileLost(t, m.db, func() { assert.ErrorContains(t, m.runRequest(adopt), "through cursor 6") })
}

func TestAdoptGivesUpAnUnreachableFormerServerByName_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, server := changeServerStore(t, d)
	m.runAll(rollback)
	older := read(t, m.place.Database())
	m.runAll(toServer)
	require.NoError(t, m.direct(server, "wreck"))
	m.runAll(rollback)
	write(t, m.place.Database(), older)
	whileLost(t, d, func() {
		assert.Contains(t, m.holdsOf(adopt), "through cursor 5")
		m.runAll(adopt)
	})
	d.Exec(t, setFence+"epoch = 1, step = 'earlier'")
	m.runAll(adopt)
	m.expectHealthyWith(t, "!wreck")
}

func TestARestoredServerDoesNotReviveGivenUpRowsAfterAReturn_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, _, _ := afterGivingUpAWreck(t, d, toSQLite)
	disconnect := "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = '" + d.Name + "'"
	administer(t, d, disconnect, "CREATE DATABASE "+d.Name+"_saved TEMPLATE "+d.Name)
	require.NoError(t, m.commit("wanted"))
	m.runAll(toServer)
	administer(t, d, "DROP DATABASE "+d.Name+" WITH (FORCE)", "ALTER DATABASE "+d.Name+"_saved RENAME TO "+d.Name)
	d.Exec(t, "UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()")
	m.runAll(adopt)
	m.expectHealthyWith(t, "wanted", "!wreck")
}

// A killed adopt stores no outcome.
func TestACopyWhoseDecisionWasLostComesBackOnlyUnderAHold_Slow(t *testing.T) {
	m := leaveServer(t, rollback)
	m.loseStore()
	m.runAll(adopt)
	whileLost(t, m.db, func() { require.NoError(t, m.restore(m.backup, "server_lost:acme")) })
	m.runAll(adopt)
	require.NoError(t, os.RemoveAll(filepath.Join(m.place.Migration(), "outcomes")))
	m.loseStore()
	m.expectHolds(m.backup)
	assert.Contains(t, m.holdsOf(adopt), "given up")
}

func TestTheHoldForAPreviousOwnersCopyNamesTheCommandThatTakesIt_Slow(t *testing.T) {
	d := pgtest.New(t)
	desk, _, _ := afterGivingUpAWreck(t, d, rollback)
	laptop := newMachine(t, "shop")
	laptop.restoreTaking(desk.export(true))
	laptop.options.Postgres = urlOf(d, pgtest.Admin)
	laptop.options.Tenant = "acme"
	assert.Contains(t, laptop.holdsOf(takeLead), "adopt --to")
}

func TestAHigherCursorOfTheSameStoreDoesNotProveThatNothingIsLost(t *testing.T) {
	t.Parallel()
	for name, moves := range map[string][]migrate.Request{"SQLite": {toJournal, toSQLite}, "journal": {toJournal}} {
		t.Run(name, func(t *testing.T) {
			m := newMachineWithShop(t)
			m.runAll(moves...)
			path := map[string]string{"SQLite": m.place.Database(), "journal": m.place.Journal()}[name]
			older := read(t, path)
			require.NoError(t, m.commit("first"))
			require.NoError(t, m.commit("second"))
			m.status()
			otherHistory := m.export(false)
			write(t, path, older)
			m.runAll(adopt)
			require.NoError(t, m.commit("lease"))
			m.status()
			sameHistory := m.export(false)
			require.NoError(t, os.Remove(path))
			m.expectHolds(otherHistory, "commits_missing:6")
			m.expectHolds(sameHistory)
		})
	}
}

func TestAReturnsPreviewRefusesARestoredDump_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	m.db.Exec(t, "UPDATE loopx_control_plane.loopx_migrate_home SET place = 'where it was dumped'")
	_, err := m.goal().Preview(t.Context(), toServer)
	expectRefusal(t, err, "database_copy")
}

func TestAReturnsPreviewWarnsOfACascadingDelete_Slow(t *testing.T) {
	m := leaveServer(t, toSQLite)
	m.db.Exec(t, `CREATE TABLE notes (tenant_id text, goal_id text,
		FOREIGN KEY (tenant_id, goal_id) REFERENCES loopx_control_plane.authority_heads ON DELETE CASCADE)`)
	assert.Contains(t, m.holdsOf(toServer), "deletes your own rows")
}

func TestARollbackKeepsTheAgentsRole_Slow(t *testing.T) {
	for name, change := range map[string][2]string{
		"at another spelling of the address": {"", ""},
		"without the agents' password":       {"_operator@", "_agents@"},
		"after the database has moved":       {"?", "_before?"},
	} {
		t.Run(name, func(t *testing.T) {
			m := leaveServer(t, toSQLite)
			folder := manifest.Open(m.place)
			host, err := folder.LoadHost()
			require.NoError(t, err)
			host.Postgres = strings.Replace(host.Postgres, change[0], change[1], 1)
			require.NoError(t, folder.SaveHost(host))
			want := host.Postgres
			if strings.Contains(want, "_before") {
				want = strings.NewReplacer("_before", "", "127.0.0.1", "localhost").Replace(want)
			}
			m.options.Postgres = strings.Replace(urlOf(m.db, pgtest.Admin), "127.0.0.1", "localhost", 1)
			m.runAll(rollback)
			host, err = folder.LoadHost()
			require.NoError(t, err)
			assert.Equal(t, want, host.Postgres)
		})
	}
}

func TestTheManualsSQLLeavesAFormerServerFenced_Slow(t *testing.T) {
	recipe := regexp.MustCompile("(?s)### Remove an abandoned copy.*?```sql(.*?)```").FindStringSubmatch(read(t, "../../../docs/postgresql.md"))
	require.NotNil(t, recipe)
	m := leaveServer(t, toSQLite, importToServer)
	whileLost(t, m.db, func() { m.runAll(abort) })
	m.db.Exec(t, "SET ROLE "+m.db.Name+"_operator;"+strings.NewReplacer("harbour-crane", "shop", "harbour", "acme").Replace(recipe[1]))
	assert.Equal(t, "0", m.db.Text(t, "SELECT count(*)::text FROM loopx_control_plane.authority_heads"))
	assert.Equal(t, "fenced", m.db.Text(t, "SELECT state FROM loopx_control_plane.loopx_migrate_fences"))
	m.runAll(toServer)
}
