package transfer_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

var (
	toSQLite  = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}}
	toJournal = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.File}}
	takeLead  = migrate.Request{Command: request.CommandAdopt, TakeLead: true}
	project   = migrate.Request{Command: cutover.CommandProject}
)

// setFence begins a statement that changes the Goal's fence row, as a restore of the database would.
const setFence = "SET loopx_migrate.turning = yes; UPDATE loopx_control_plane.loopx_migrate_fences SET "

// expectHealthyWith fails unless status succeeds, and the Goal is in SQLite with these operations. It must lack those
// that begin with "!".
func (m *machine) expectHealthyWith(t *testing.T, operations ...string) {
	t.Helper()
	require.NoError(t, m.status().Health.Err())
	expectMentions(t, "the history", fmt.Sprint(m.operations()), operations...)
}

// holdsOf returns the codes and details of the holds that block a request.
func (m *machine) holdsOf(r migrate.Request) string {
	m.t.Helper()
	plan, _ := m.goal().Preview(m.t.Context(), r)
	return fmt.Sprint(plan.Holds)
}

// afterGivingUpAWreck returns a machine that has left its server by a request, and then returned to a backup from before
// the server's last two commits.
func afterGivingUpAWreck(t *testing.T, d *pgtest.Database, leave migrate.Request) (m *machine, server driver.Ref, backup string) {
	t.Helper()
	m, server = changeServerStore(t, d)
	backup = m.export(false)
	require.NoError(t, m.direct(server, "wreck-1"))
	require.NoError(t, m.direct(server, "wreck-2"))
	require.NoError(t, m.acceptingAll(leave))
	require.NoError(t, m.restoreWith(takingHistory(backup, "commits_missing:4")))
	return m, server, backup
}

func TestAServersGivenUpWorkIsNoConflictAndNoDefault_Slow(t *testing.T) {
	for _, leave := range []migrate.Request{rollback, toSQLite} {
		t.Run(leave.Command, func(t *testing.T) {
			m, _, backup := afterGivingUpAWreck(t, pgtest.New(t), leave)
			m.expectHealthyWith(t, "!wreck")
			require.NoError(t, m.commit("regretted"))
			require.NoError(t, m.restoreWith(takingHistory(backup, "commits_missing:4")))

			older := read(t, m.place.Database())
			require.NoError(t, m.commit("lost"))
			m.status()
			write(t, m.place.Database(), older)
			require.NoError(t, m.runRequest(adopt, "other_commits:4"))
			m.expectHealthyWith(t, "!wreck")

			expectMentions(t, "the holds", m.holdsOf(adoptTo), "was given up")
			require.NoError(t, m.runRequest(adoptTo, "other_commits:acme"))
			m.expectLiveInServer()
		})
	}
}

func TestAGivenUpCopyThatChangesIsComparedAgain_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, server, _ := afterGivingUpAWreck(t, d, toSQLite)
	fenceID := d.Text(t, "SELECT fence_id FROM loopx_control_plane.loopx_migrate_fences")
	d.Exec(t, setFence+"state = 'open', fence_id = ''")
	expectRefusal(t, m.status().Health.Err(), hold.Outdated)
	require.NoError(t, m.direct(server, "grown"))
	d.Exec(t, setFence+"state = 'fenced', fence_id = '"+fenceID+"'")
	expectRefusal(t, m.status().Health.Err(), hold.Outdated)
}

func TestARestoredServerIsNoticedAfterItsManifestWasClosed_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, _, _ := afterGivingUpAWreck(t, d, rollback)
	d.Exec(t, setFence+"epoch = 1, step = 'earlier'")
	expectRefusal(t, m.status().Health.Err(), hold.Outdated)
	require.NoError(t, m.runRequest(adopt, "record_outdated:acme"))
	m.expectHealthyWith(t, "!wreck")
	require.NoError(t, m.acceptingAll(toServer))
	require.NoError(t, m.runRequest(rollback))
	require.NoError(t, m.acceptingAll(toJournal))
	require.NoError(t, m.status().Health.Err())
}

// Neither a closed manifest nor a loss that was accepted before the migration gives the server's copy up.
func TestAServersCopyStillReplacesALostStore_Slow(t *testing.T) {
	d := pgtest.New(t)
	m, server, _ := afterGivingUpAWreck(t, d, rollback)
	require.NoError(t, m.acceptingAll(toServer))
	require.NoError(t, m.direct(server, "wanted"))
	require.NoError(t, m.runRequest(rollback))
	backup := m.export(false)
	require.NoError(t, os.Remove(m.place.Database()))
	require.NoError(t, m.restore(backup))
	m.expectHealthyWith(t, "wanted")
	require.NoError(t, os.Remove(m.place.Database()))
	d.Exec(t, setFence+"epoch = 1, step = 'earlier'")
	require.NoError(t, m.runRequest(adopt, "record_outdated:acme"))
	m.expectLiveInServer()
}

// Release 0.7.0 recorded no fence when it closed a server, and a command that is killed stores no outcome.
func TestAServerThatWasClosedWithoutARecordIsNoDefault_Slow(t *testing.T) {
	m, _, d := withReturnedServer(t)
	require.NoError(t, m.runRequest(adopt))
	require.NoError(t, os.RemoveAll(filepath.Join(m.place.Migration(), "outcomes")))
	d.Exec(t, setFence+"epoch = 1, step = 'earlier'")
	require.NoError(t, m.runRequest(adopt, "record_outdated:acme", "other_commits:6"))
	m.expectHealthyWith(t, "!in-the-server")
}

// A restore that gives up the hand-over's server, and is then undone, leaves that server on the list.
func TestAdoptLeavesTheRowsOfAnOpenHandOverInPlace(t *testing.T) {
	m, _, _ := withReturnedServer(t)
	list := filepath.Join(m.place.Migration(), "lost-servers.json")
	listed := read(t, list)
	require.NoError(t, m.runRequest(adoptTo))
	m.export(true)
	write(t, list, listed)
	expectRefusal(t, m.runRequest(adopt), "handed_over")
	require.NoError(t, m.acceptingAll(abort))
	m.expectLiveInServer()
}

func TestEachDatabaseKeepsItsOwnEpoch_Slow(t *testing.T) {
	m, first := changeServerStore(t, pgtest.New(t))
	require.NoError(t, m.runRequest(rollback))
	second := m.moveToNewServer(t)
	require.NoError(t, m.runRequest(rollback))
	m.options.Postgres = first.Server
	require.NoError(t, m.acceptingAll(toServer))
	require.NoError(t, m.acceptingAll(toSQLite))

	m.options.Postgres = second.Server
	require.NoError(t, m.acceptingAll(migrate.Request{Command: request.CommandImport, To: toServer.To}))
	require.NoError(t, m.runRequest(abort))
	m.options.Postgres = first.Server
	require.NoError(t, m.acceptingAll(rollback))
	m.expectLiveInServer()
}

func TestASecondLossSaysThatGivenUpWorkComesBack_Slow(t *testing.T) {
	m, _, d := withReturnedServer(t)
	for _, operation := range []string{"given-up-1", "given-up-2", "given-up-3"} {
		require.NoError(t, m.commit(operation))
	}
	backup := m.export(false)
	require.NoError(t, m.acceptingAll(adoptTo))
	whileLost(t, d, func() {
		expectMentions(t, "the restore's hold", m.expectHolds(backup, "server_lost:acme").Holds[0].Detail, "at least 2 commits lost")
		expectMentions(t, "the rollback's hold", m.holdsOf(rollback), "at least 2 commits lost", "given up by adopt")
		require.NoError(t, m.runRequest(rollback, "server_lost:acme"))
		m.expectHealthyWith(t, "given-up-3")
	})
	expectMentions(t, "the state file", read(t, m.stateFile()), "!provider_revision=postgresql:")
}

func TestABackupOfGivenUpWorkIsRestoredOnlyByNameAndHold(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	good := m.export(false)
	require.NoError(t, m.commit("wreck"))
	wrecked := m.export(false)
	require.NoError(t, m.restoreWith(takingHistory(good, "commits_missing:4")))
	require.NoError(t, os.Remove(m.stateFile()))
	require.NoError(t, m.restore(wrecked))
	m.expectHealthyWith(t, "!wreck")
	expectRefusal(t, m.restoreWith(takingHistory(wrecked)), hold.OtherCommits)
	require.NoError(t, os.Remove(m.place.Database()))
	expectMentions(t, "the hold", m.expectHolds(wrecked, "other_commits:5").Holds[0].Detail, "given up")
	require.NoError(t, m.restore(wrecked, "other_commits:5"))
	m.expectHealthyWith(t, "wreck")
}

func TestALongerBackupOfAnotherStoreReplacesALostOneOnlyUnderAHold(t *testing.T) {
	t.Parallel()
	m, fork := newMachineWithShop(t), newMachineWithShop(t)
	require.NoError(t, m.commit("here"))
	m.status()
	require.NoError(t, fork.commit("there-1"))
	require.NoError(t, fork.commit("there-2"))
	own := m.export(false)
	require.NoError(t, os.Remove(m.place.Database()))
	m.expectHolds(fork.export(false), "commits_missing:6")
	require.NoError(t, m.restore(own))
	require.NoError(t, os.Remove(m.place.Database()))
	m.expectHolds(fork.export(false), "commits_missing:6")
	m.expectHolds(own)
}

func TestAGoalIsHandedBackAfterItReturnedToAnEarlierBackup_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	good := desk.export(false)
	require.NoError(t, desk.commit("wreck"))
	laptop.restoreTaking(desk.export(true))
	require.NoError(t, laptop.restoreWith(takingHistory(good, "commits_missing:4")))
	back := laptop.export(true)
	desk.expectHolds(back, "commits_missing:4", "other_commits:5")
	require.NoError(t, desk.restore(back, "commits_missing:4", "other_commits:5"))
	desk.expectHealthyWith(t, "!wreck")
}

func TestTheNextOwnerDoesNotReviveGivenUpWork_Slow(t *testing.T) {
	d := pgtest.New(t)
	desk, _, _ := afterGivingUpAWreck(t, d, rollback)
	laptop := newMachine(t, "shop")
	laptop.restoreTaking(desk.export(true))
	laptop.options.Postgres, laptop.options.Tenant = urlOf(d, pgtest.Admin), "acme"
	expectMentions(t, "the holds", laptop.holdsOf(takeLead), "has 2 commit(s) after cursor 4")
	require.NoError(t, laptop.acceptingAll(takeLead))
	laptop.expectHealthyWith(t, "!wreck")
	require.NoError(t, laptop.runRequest(adoptTo, "other_commits:acme"))
	laptop.expectLiveInServer()
}

func TestOwnershipIsTakenInASecondDatabaseOnceTheGoalHasLeftTheFirst_Slow(t *testing.T) {
	d := pgtest.New(t)
	desk, _ := changeServerStore(t, d)
	laptop := newMachine(t, "shop")
	laptop.restoreTaking(desk.export(true))
	laptop.options.Tenant = "acme"
	first, second := laptop.moveToNewServer(t).Server, urlOf(d, pgtest.Admin)
	laptop.options.Postgres = second
	expectRefusal(t, laptop.acceptingAll(takeLead), "selected_store_mismatch")
	laptop.options.Postgres = first
	require.NoError(t, laptop.acceptingAll(toSQLite))
	laptop.options.Postgres = second
	require.NoError(t, laptop.acceptingAll(takeLead))
	require.NoError(t, laptop.acceptingAll(toServer))
	laptop.expectLiveInServer()
}

func TestAGoalIsHandedBackFromTheServersNextOwner_Slow(t *testing.T) {
	d := pgtest.New(t)
	desk, server := changeServerStore(t, d)
	laptop, sent := newMachine(t, "shop"), desk.export(true)
	laptop.restoreTaking(sent)
	laptop.options.Postgres, laptop.options.Tenant = urlOf(d, pgtest.Admin), "acme"
	require.NoError(t, laptop.acceptingAll(takeLead))
	require.NoError(t, laptop.acceptingAll(toServer))
	require.NoError(t, laptop.direct(server, "on-the-laptop"))
	takenBack := saveBackup(t, []byte(read(t, laptop.export(true))))
	require.NoError(t, laptop.acceptingAll(abort))
	expectRefusal(t, desk.restore(takenBack), hold.LedElsewhere)
	back := laptop.export(true)
	expectRefusal(t, desk.restore(sent, "handed_over:4"), hold.LedElsewhere)
	require.NoError(t, desk.restore(back))
	desk.expectHealthyWith(t, "on-the-laptop")

	desk.options.Postgres = laptop.options.Postgres
	previousOwner := d.Text(t, "SELECT lead FROM loopx_control_plane.loopx_migrate_fences")
	require.NoError(t, desk.acceptingAll(takeLead))
	d.Exec(t, setFence+"lead = '"+previousOwner+"'")
	expectRefusal(t, desk.status().Health.Err(), hold.Outdated)
	require.NoError(t, desk.acceptingAll(takeLead))
	require.NoError(t, laptop.restore(desk.export(true)))
	laptop.expectHealthyWith(t, "on-the-laptop")
}

func TestAGoalIsHandedBackWhileItsOldServerRefusesTheLogin_Slow(t *testing.T) {
	d := pgtest.New(t)
	desk, _ := changeServerStore(t, d)
	laptop := newMachine(t, "shop")
	laptop.restoreTaking(desk.export(true))
	require.NoError(t, laptop.commit("on-the-laptop"))
	d.Exec(t, "ALTER ROLE "+d.Name+"_operator NOLOGIN")
	refused, err := desk.restored(laptop.export(true))
	expectRefusal(t, err, "provider_read_unavailable")
	giveUp := refused.Next[len(refused.Next)-1].Do
	for i := range giveUp.Accept {
		giveUp.Accept[i].Reason = "it is a test"
	}
	require.NoError(t, desk.restoreWith(giveUp))
	desk.expectHealthyWith(t, "on-the-laptop")
}

func TestALostJournalsLeaseEpochsAreSkipped(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.runRequest(toJournal))
	commitLease(t, (&storeops.Goal{Place: m.place}).Ref(migrate.File, driver.AccessWrite), 5)
	m.status()
	require.NoError(t, os.Remove(m.place.Journal()))
	require.NoError(t, m.acceptingAll(rollback))
	expectEpochAtLeast(t, m.database(driver.AccessReadOnly), 5)
}

func TestARollbackWithALossUpdatesTheStateFile(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.runRequest(toJournal))
	require.NoError(t, m.commit("lost"))
	require.NoError(t, m.runRequest(project))
	m.edit(t, m.stateFile(), "todo_8a1c", "todo_0000")
	require.NoError(t, os.Remove(m.place.Journal()))
	require.NoError(t, m.acceptingAll(rollback))
	m.expectHealthyWith(t, "!lost")
	saved, _ := filepath.Glob(filepath.Join(m.place.Migration(), "quarantine", "mig-*", "*.md"))
	expectMentions(t, "the saved state file", read(t, saved...), "todo_0000")
}

func TestAnAdoptionWithALossPrintsTheCommandThatUpdatesTheStateFile(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	require.NoError(t, m.runRequest(toJournal))
	require.NoError(t, m.runRequest(rollback))
	require.NoError(t, m.commit("lost"))
	require.NoError(t, m.runRequest(project))
	m.status()
	m.edit(t, m.stateFile(), "todo_8a1c", "todo_0000")
	require.NoError(t, os.Remove(m.place.Database()))
	next := m.status().Next
	plan, err := m.goal().Preview(t.Context(), accepting(next[len(next)-1].Do, "commits_missing:4"))
	require.NoError(t, err)
	adopted, err := m.goal().Execute(t.Context(), plan)
	require.NoError(t, err)
	if slices.ContainsFunc(m.status().Next, func(w states.NextStep) bool { return w.Do.Command == "join" }) {
		t.Error("status blames another machine for this host's own lost store")
	}
	require.NoError(t, m.runRequest(adopted.Next[0].Do))
	require.NoError(t, m.status().Health.Err())
}
