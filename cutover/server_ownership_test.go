package cutover_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

func (r *rig) clearOwnerInServer() {
	r.Helper()
	r.execSQL("SELECT set_config('loopx_migrate.turning', 'yes', FALSE)",
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = '', lead_name = '', epoch = 0, step = ''")
}

// requireCommitsAndRollbackWork fails unless the server takes commits, and a rollback then keeps LoopX's receipts.
func (r *rig) requireCommitsAndRollbackWork() {
	r.Helper()
	r.appendCommits(authority.KindPostgreSQL, "later", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
	r.requireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// A Goal that LoopX or an earlier release put into the server has no owner, and its rows have no seals.
func TestGoalWithoutAnOwnerMovesOnlyAfterAdoption_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	r.clearOwnerInServer()
	r.execSQL("SELECT set_config('loopx_migrate.turning', 'yes', FALSE)",
		"DELETE FROM loopx_control_plane.loopx_migrate_seals")
	r.requireEachRefused("not_led", rollbackRequest(), freezeToSQLite())
	adopt := cutover.Request{Command: cutover.CommandAdopt}

	r.runAfterRefusal(adopt)

	log := r.readServerLog()
	assert.Equal(t, "adopt done", log[len(log)-1], "the server did not log the adoption")
	r.requireCommitsAndRollbackWork()
	r.requireRefusal(adopt, hold.KindRefused, "nothing_to_adopt")
}

// A dump is restored into a second database, which then gets an identity of its own.
func TestDatabaseWithARotatedIdentityIsAdopted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRig(t, "goal-file-v1")
	r.addServer()
	r.migrateToServer()
	r.execSQL("UPDATE loopx_control_plane.loopx_migrate_home SET place = 'where it was dumped'")
	r.requireEachRefused("database_copy", rollbackRequest(), freezeToSQLite())
	server := pgstore.Server{DSN: r.flow.Server}
	identity, err := pgstore.InstalledIdentity(t.Context(), server)
	require.NoError(t, err)
	require.NoError(t, pgstore.RotateIdentity(t.Context(), server, identity, pgstore.NewIdentity()))

	status := r.peekAtStatus()
	require.True(t, status.Verdict.Blocked, "the rotation does not block writes")
	adopt := status.Next[0].Do
	require.Equal(t, cutover.CommandAdopt, adopt.Command, "status prints the wrong command")

	oldSelection := fence.ReadSelector(r.flow.Place).Selection
	r.runAfterRefusal(adopt)
	// A run that is killed before its last write leaves the old selector. The same command finishes it.
	require.NoError(t, fence.Select(r.flow.Place, *oldSelection))
	r.runAfterRefusal(adopt)

	r.requireAuthority(authority.KindPostgreSQL)
	r.requireCommitsAndRollbackWork()
}

// Earlier releases recorded no owner.
func TestRootThatFinishesAnOwnerlessMigrationOwnsTheGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()
	host, err := r.flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Place = nil
	require.NoError(t, r.flow.Folder.SaveHost(host))
	snapshot, err := r.flow.Folder.Load()
	require.NoError(t, err)
	snapshot.Manifest.Lead = nil
	_, err = r.flow.Folder.Save(snapshot, snapshot.Manifest)
	require.NoError(t, err)
	r.clearOwnerInServer()

	r.run(promoteWithoutRehearsal())

	r.appendCommits(authority.KindPostgreSQL, "live", 1)
	r.run(rollbackRequest()) // only the owner may
}

func TestCopyTakesOwnershipAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	former := newTinyRigOnServer(t)
	former.run(rollbackRequest())
	successor := former.copyRoot()
	otherCopy := former.copyRoot()
	host, err := successor.flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres = strings.Replace(host.Postgres, pgtest.Admin, "operator", 1)
	require.NoError(t, successor.flow.Folder.SaveHost(host))
	take := cutover.Request{
		Command:     cutover.CommandAdopt,
		OperationID: "op-take",
		TakeLead:    true,
		Accept:      former.acceptOtherOwner(),
	}

	t.Run("another copy cannot use the previewed command", func(t *testing.T) {
		preview, err := beside.Adopt(t.Context(), successor.flow, take)
		require.NoError(t, err)

		_, err = beside.Adopt(t.Context(), otherCopy.flow, preview.Next[0].Do)

		assert.Equal(t, "plan_changed", hold.AsRefusal(err).Reason, "wrong result: %v", err)
	})

	successor.run(take)

	t.Run("agents keep their role", func(t *testing.T) {
		host, err := successor.flow.Folder.LoadHost()

		require.NoError(t, err)
		assert.Contains(t, host.Postgres, "operator", "agents would connect as the owner of the tables")
	})

	t.Run("only the new owner can migrate again", func(t *testing.T) {
		successor := successor.in(t)
		former := former.in(t)

		successor.cutoverToServer()

		successor.requireAuthority(authority.KindPostgreSQL)
		successor.assertServerUnchangedBy(func() {
			former.requireEachRefused("target_in_the_way",
				requestToServer(former, cutover.CommandFreeze), requestToServer(former, cutover.CommandCutover))
		})
		successor.appendCommits(authority.KindPostgreSQL, "live", 1)
	})
}

// newOwnerAndBackup returns the owner of a Goal in a server, and a copy of its root from three commits ago.
func newOwnerAndBackup(t *testing.T) (owner, backup *rig) {
	t.Helper()
	owner = newRig(t, "goal-file-v1")
	owner.addServer()
	owner.migrateToServer()
	backup = owner.copyRoot()
	owner.appendCommits(authority.KindPostgreSQL, "live", 3)
	return owner, backup
}

// takeOwnershipAndRecover adopts the Goal, and runs up to three commands that status prints until it is live.
func (r *rig) takeOwnershipAndRecover() {
	r.Helper()
	r.run(cutover.Request{Command: cutover.CommandAdopt, TakeLead: true, Accept: r.acceptOtherOwner()})
	for range 3 {
		status := r.peekAtStatus()
		if status.Position.Live() {
			return
		}
		r.run(status.Next[0].Do)
	}
}

func TestBackupTakesOwnershipFromARootLostDuringARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	former, backup := newOwnerAndBackup(t)
	former.killBehindFence(rollbackRequest())

	backup.takeOwnershipAndRecover()

	backup.requireAuthority(authority.KindPostgreSQL)
	backup.assertOnlyWritableStoreHas([]string{"live-0", "live-1", "live-2"})

	// The former owner turns up again.
	owner, _, err := backup.flow.Folder.Root()
	require.NoError(t, err)
	backup.assertServerUnchangedBy(func() {
		for _, command := range []string{cutover.CommandResume, cutover.CommandAbort, cutover.CommandRollback} {
			refusal := former.requireRefusal(cutover.Request{Command: command}, hold.KindRefused, "led_elsewhere")
			assert.Contains(t, refusal.Sentence, owner.Name+", whose last step there was on 2",
				"%s does not name the new owner", command)
		}
	})
	backup.requireCommitsAndRollbackWork()
}

func TestBackupTakesOwnershipFromARootLostAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	former, backup := newOwnerAndBackup(t)
	former.run(rollbackRequest())

	backup.takeOwnershipAndRecover()

	backup.requireAuthority(authority.KindPostgreSQL)
	backup.assertOnlyWritableStoreHas([]string{"live-0", "live-1", "live-2"})
	backup.requireCommitsAndRollbackWork()
}

// Each host has its own Goal of the same name, and both use the same operation id.
func TestOnlyOneOfTwoRacingHostsGetsTheTenant(t *testing.T) {
	t.Parallel()
	hosts := []*rig{newRig(t, "goal-file-v1"), newRig(t, "goal-file-v1")}
	hosts[0].addServer()
	hosts[1].flow.Server = hosts[0].flow.Server
	hosts[1].appendCommits(authority.KindFile, "of-the-other", 1)
	requests := make([]cutover.Request, len(hosts))
	for i, host := range hosts {
		before := host.hashRoot()
		requests[i] = host.previewRequest(requestToServer(host, cutover.CommandCutover), "race")
		require.Empty(t, before.Diff(host.hashRoot()), "the preview changed the runtime root")
	}

	errs := make([]error, len(hosts))
	var racing sync.WaitGroup
	for i, host := range hosts {
		racing.Go(func() { _, errs[i] = host.flow.Run(t.Context(), requests[i]) })
	}
	racing.Wait()

	won := slices.Index(errs, nil)
	require.NotEqual(t, -1, won, "neither host won: %v", errs)
	require.Error(t, errs[1-won], "both hosts won")
	winner := hosts[won]
	loser := hosts[1-won]
	winner.assertServerUnchangedBy(func() {
		_, err := loser.tryRun(cutover.Request{Command: cutover.CommandAbort}) // it may have nothing to abort
		t.Logf("cutovers: %v; abort: %v", errs, err)
		loser.requireAuthority(authority.KindFile)
		loser.appendCommits(authority.KindFile, "goes-on", 1)
	})
	winner.appendCommits(authority.KindPostgreSQL, "live", 1)
	winner.run(rollbackRequest())
	winner.requireAuthority(authority.KindFile)
}
