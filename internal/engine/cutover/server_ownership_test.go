package cutover_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func clearOwnerInServer(r *rig.Rig) {
	r.Helper()
	r.ExecSQL("SELECT set_config('loopx_migrate.turning', 'yes', FALSE)",
		"UPDATE loopx_control_plane.loopx_migrate_fences SET lead = '', lead_name = '', epoch = 0, step = ''")
}

// requireCommitsAndRollbackWork fails unless the server takes commits, and a rollback then keeps LoopX's receipts.
func requireCommitsAndRollbackWork(r *rig.Rig) {
	r.Helper()
	r.AppendCommits(authority.KindPostgreSQL, "later", 2)
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindFile)
	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// A Goal that LoopX or an earlier release put into the server has no owner, and its rows have no seals.
func TestGoalWithoutAnOwnerMovesOnlyAfterAdoption_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	r.MigrateToServer()
	clearOwnerInServer(r)
	r.ExecSQL("SELECT set_config('loopx_migrate.turning', 'yes', FALSE)",
		"DELETE FROM loopx_control_plane.loopx_migrate_seals")
	requireEachRefused(r, "not_led", rig.RollbackRequest(), rig.FreezeToSQLite())
	adopt := request.Request{Command: request.CommandAdopt}

	runAfterRefusal(r, adopt)

	log := r.ReadServerLog()
	assert.Equal(t, "adopt done", log[len(log)-1], "the server did not log the adoption")
	requireCommitsAndRollbackWork(r)
	r.RequireRefusal(adopt, failure.KindRefused, "nothing_to_adopt")
}

// A dump is restored into a second database, which then gets an identity of its own.
func TestDatabaseWithARotatedIdentityIsAdopted_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	r.MigrateToServer()
	r.ExecSQL("UPDATE loopx_control_plane.loopx_migrate_home SET place = 'where it was dumped'")
	requireEachRefused(r, "database_copy", rig.RollbackRequest(), rig.FreezeToSQLite())
	server := pgstore.Server{DSN: r.Flow.Server}
	identity, err := pgstore.InstalledIdentity(t.Context(), server)
	require.NoError(t, err)
	require.NoError(t, pgstore.RotateIdentity(t.Context(), server, identity, pgstore.NewIdentity()))

	status := r.PeekAtStatus()
	require.True(t, status.Verdict.Blocked, "the rotation does not block writes")
	adopt := status.Next[0].Do
	require.Equal(t, request.CommandAdopt, adopt.Command, "status prints the wrong command")

	oldSelection := fence.ReadSelector(r.Flow.Place).Selection
	runAfterRefusal(r, adopt)
	// A run that is killed before its last write leaves the old selector. The same command finishes it.
	require.NoError(t, fence.Select(r.Flow.Place, *oldSelection))
	runAfterRefusal(r, adopt)

	r.RequireAuthority(authority.KindPostgreSQL)
	requireCommitsAndRollbackWork(r)
}

// Earlier releases recorded no owner.
func TestRootThatFinishesAnOwnerlessMigrationOwnsTheGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	host, err := r.Flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Place = nil
	require.NoError(t, r.Flow.Folder.SaveHost(host))
	snapshot, err := r.Flow.Folder.Load()
	require.NoError(t, err)
	snapshot.Manifest.Lead = nil
	_, err = r.Flow.Folder.Save(snapshot, snapshot.Manifest)
	require.NoError(t, err)
	clearOwnerInServer(r)

	r.Run(rig.PromoteWithoutRehearsal())

	r.AppendCommits(authority.KindPostgreSQL, "live", 1)
	r.Run(rig.RollbackRequest()) // only the owner may
}

func TestCopyTakesOwnershipAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	former := rig.NewTinyOnServer(t)
	former.Run(rig.RollbackRequest())
	successor := former.CopyRoot()
	otherCopy := former.CopyRoot()
	host, err := successor.Flow.Folder.LoadHost()
	require.NoError(t, err)
	host.Postgres = strings.Replace(host.Postgres, pgtest.Admin, "operator", 1)
	require.NoError(t, successor.Flow.Folder.SaveHost(host))
	take := request.Request{
		Command:     request.CommandAdopt,
		OperationID: "op-take",
		TakeLead:    true,
		Accept:      acceptOtherOwner(former),
	}

	t.Run("another copy cannot use the previewed command", func(t *testing.T) {
		preview, err := adopt.Run(t.Context(), successor.Flow, take)
		require.NoError(t, err)

		_, err = adopt.Run(t.Context(), otherCopy.Flow, preview.Next[0].Do)

		assert.Equal(t, "plan_changed", failure.AsRefusal(err).Reason, "wrong result: %v", err)
	})

	successor.Run(take)

	t.Run("agents keep their role", func(t *testing.T) {
		host, err := successor.Flow.Folder.LoadHost()

		require.NoError(t, err)
		assert.Contains(t, host.Postgres, "operator", "agents would connect as the owner of the tables")
	})

	t.Run("only the new owner can migrate again", func(t *testing.T) {
		successor := successor.In(t)
		former := former.In(t)

		successor.CutoverToServer()

		successor.RequireAuthority(authority.KindPostgreSQL)
		successor.AssertServerUnchangedBy(func() {
			requireEachRefused(former, "target_in_the_way",
				rig.RequestToServer(former, request.CommandFreeze), rig.RequestToServer(former, request.CommandCutover))
		})
		successor.AppendCommits(authority.KindPostgreSQL, "live", 1)
	})
}

// newOwnerAndBackup returns the owner of a Goal in a server, and a copy of its root from three commits ago.
func newOwnerAndBackup(t *testing.T) (owner, backup *rig.Rig) {
	t.Helper()
	owner = rig.New(t, "goal-file-v1")
	owner.AddServer()
	owner.MigrateToServer()
	backup = owner.CopyRoot()
	owner.AppendCommits(authority.KindPostgreSQL, "live", 3)
	return owner, backup
}

// takeOwnershipAndRecover adopts the Goal, and runs up to three commands that status prints until it is live.
func takeOwnershipAndRecover(r *rig.Rig) {
	r.Helper()
	r.Run(request.Request{Command: request.CommandAdopt, TakeLead: true, Accept: acceptOtherOwner(r)})
	for range 3 {
		status := r.PeekAtStatus()
		if status.Position.Live() {
			return
		}
		r.Run(status.Next[0].Do)
	}
}

func TestBackupTakesOwnershipFromARootLostDuringARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	former, backup := newOwnerAndBackup(t)
	former.KillBehindFence(rig.RollbackRequest())

	takeOwnershipAndRecover(backup)

	backup.RequireAuthority(authority.KindPostgreSQL)
	backup.AssertOnlyWritableStoreHas([]string{"live-0", "live-1", "live-2"})

	// The former owner turns up again.
	owner, _, err := backup.Flow.Folder.Root()
	require.NoError(t, err)
	backup.AssertServerUnchangedBy(func() {
		for _, command := range []string{request.CommandResume, request.CommandAbort, request.CommandRollback} {
			refusal := former.RequireRefusal(request.Request{Command: command}, failure.KindRefused, "led_elsewhere")
			assert.Contains(t, refusal.Sentence, owner.Name+", whose last step there was on 2",
				"%s does not name the new owner", command)
		}
	})
	requireCommitsAndRollbackWork(backup)
}

func TestBackupTakesOwnershipFromARootLostAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	former, backup := newOwnerAndBackup(t)
	former.Run(rig.RollbackRequest())

	takeOwnershipAndRecover(backup)

	backup.RequireAuthority(authority.KindPostgreSQL)
	backup.AssertOnlyWritableStoreHas([]string{"live-0", "live-1", "live-2"})
	requireCommitsAndRollbackWork(backup)
}

// Each host has its own Goal of the same name, and both use the same operation id.
func TestOnlyOneOfTwoRacingHostsGetsTheTenant(t *testing.T) {
	t.Parallel()
	hosts := []*rig.Rig{rig.New(t, "goal-file-v1"), rig.New(t, "goal-file-v1")}
	hosts[0].AddServer()
	hosts[1].Flow.Server = hosts[0].Flow.Server
	hosts[1].AppendCommits(authority.KindFile, "of-the-other", 1)
	requests := make([]request.Request, len(hosts))
	for i, host := range hosts {
		before := host.HashRoot()
		requests[i] = host.PreviewRequest(rig.RequestToServer(host, request.CommandCutover), "race")
		require.Empty(t, before.Diff(host.HashRoot()), "the preview changed the runtime root")
	}

	errs := make([]error, len(hosts))
	var racing sync.WaitGroup
	for i, host := range hosts {
		racing.Go(func() { _, errs[i] = host.Flow.Run(t.Context(), requests[i]) })
	}
	racing.Wait()

	won := slices.Index(errs, nil)
	require.NotEqual(t, -1, won, "neither host won: %v", errs)
	require.Error(t, errs[1-won], "both hosts won")
	winner := hosts[won]
	loser := hosts[1-won]
	winner.AssertServerUnchangedBy(func() {
		_, err := loser.TryRun(request.Request{Command: request.CommandAbort}) // it may have nothing to abort
		t.Logf("cutovers: %v; abort: %v", errs, err)
		loser.RequireAuthority(authority.KindFile)
		loser.AppendCommits(authority.KindFile, "goes-on", 1)
	})
	winner.AppendCommits(authority.KindPostgreSQL, "live", 1)
	winner.Run(rig.RollbackRequest())
	winner.RequireAuthority(authority.KindFile)
}
