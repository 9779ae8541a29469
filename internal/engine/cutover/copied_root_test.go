package cutover_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// cloneDisk returns a copy of the runtime root that cannot tell that it is a copy.
func cloneDisk(r *rig.Rig) *rig.Rig {
	r.Helper()
	clone := r.CopyRoot()
	fixture.SamePlace(r, clone.Flow.Place.Root())
	return clone
}

// requireEachRefused fails unless each request is refused for that reason, and the runtime root stays as it was.
func requireEachRefused(r *rig.Rig, reason string, requests ...request.Request) {
	r.Helper()
	before := r.HashRoot()
	for _, request := range requests {
		r.RequireRefusal(request, failure.KindRefused, reason)
	}
	require.Empty(r.T, before.Diff(r.HashRoot()), "a refused command changed the runtime root")
}

// requireOwnedElsewhere tries every command that could change the Goal in the server.
func requireOwnedElsewhere(r *rig.Rig) {
	r.Helper()
	requireEachRefused(r, "led_elsewhere",
		request.Request{Command: request.CommandAbort},
		rig.RollbackRequest(),
		rig.PromoteWithoutRehearsal(),
		request.Request{Command: request.CommandImport},
		request.Request{Command: request.CommandResume},
		rig.RequestToServer(r, request.CommandFreeze),
		rig.RequestToServer(r, request.CommandCutover),
	)
}

// acceptOtherOwner accepts that the runtime root named in this rig's migration folder owns the Goal.
func acceptOtherOwner(r *rig.Rig) []manifest.Accepted {
	r.Helper()
	root, _, err := r.Flow.Folder.Root()
	require.NoError(r.T, err)
	return []manifest.Accepted{{Hold: hold.LedElsewhere, Record: root.ID, Owner: "ops", Reason: "known"}}
}

// runAfterRefusal expects a hold to stop the request, and runs the command that the refusal prints.
func runAfterRefusal(r *rig.Rig, request request.Request) {
	r.Helper()
	preview, err := r.TryRun(request)
	require.Error(r.T, err, "%s ran although it accepted no hold", request.Command)
	require.NotEmpty(r.T, preview.Next, "the refusal prints no command: %v", err)
	r.Run(preview.Next[0].Do)
}

func TestCopiedRootCannotChangeTheServer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	compared := r.CopyRoot()

	requireOwnedElsewhere(compared) // the original has not continued yet

	r.Run(rig.PromoteWithoutRehearsal())
	promoted := r.CopyRoot()
	r.AppendCommits(authority.KindPostgreSQL, "live", 3)

	r.AssertServerUnchangedBy(func() {
		requireOwnedElsewhere(compared)
		requireOwnedElsewhere(promoted)
	})
	r.RequireAuthority(authority.KindPostgreSQL)
	r.AppendCommits(authority.KindPostgreSQL, "after-the-copies", 1)
}

func TestRootCopiedBeforeTheComparisonCannotChangeTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.Run(rig.RequestToServer(r, request.CommandFreeze))
	frozen := r.CopyRoot()
	r.Run(request.Request{Command: request.CommandImport})
	imported := r.CopyRoot()
	r.Run(request.Request{Command: request.CommandCompare})
	r.Run(rig.PromoteWithoutRehearsal())
	r.AppendCommits(authority.KindPostgreSQL, "live", 3)

	r.AssertServerUnchangedBy(func() {
		requireOwnedElsewhere(frozen)
		requireOwnedElsewhere(imported)
	})

	r.RequireAuthority(authority.KindPostgreSQL)
	r.AppendCommits(authority.KindPostgreSQL, "after-the-copies", 1)
}

func TestCopiedRootCannotChangeTheServerDuringOrAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyOnServer(t)
	promoted := r.CopyRoot()
	r.AppendCommits(authority.KindPostgreSQL, "live", 4)
	r.KillBehindFence(rig.RollbackRequest())
	fenced := r.CopyRoot()

	requireOwnedElsewhere(fenced)

	r.Run(request.Request{Command: request.CommandResume})
	r.RequireAuthority(authority.KindFile)
	rolledBack := r.CopyRoot()
	r.AppendCommits(authority.KindFile, "home", 1)
	before := r.DescribeServer()
	require.NotContains(t, before, "Open:true", "the rollback left the server open")

	requireOwnedElsewhere(promoted)
	requireOwnedElsewhere(fenced)
	requireEachRefused(rolledBack, "led_elsewhere",
		rig.RequestToServer(r, request.CommandFreeze), rig.RequestToServer(r, request.CommandCutover))

	assert.Equal(t, before, r.DescribeServer(), "a copy changed the server")
	r.AppendCommits(authority.KindFile, "home-again", 1)
}

// The server recognises a clone once the original has taken a step there that the clone's manifest lacks.
func TestServerRefusesAnOutdatedClone_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	compared := cloneDisk(r)
	r.Run(rig.PromoteWithoutRehearsal())
	promoted := cloneDisk(r)
	r.AppendCommits(authority.KindPostgreSQL, "live", 3)

	r.AssertServerUnchangedBy(func() {
		compared.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindRefused, "record_outdated")
	})

	r.Run(rig.RollbackRequest())
	r.CutoverToServer()
	r.AppendCommits(authority.KindPostgreSQL, "live-again", 3)

	r.AssertServerUnchangedBy(func() {
		promoted.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, "record_outdated")
	})
	r.RequireAuthority(authority.KindPostgreSQL)
	r.AppendCommits(authority.KindPostgreSQL, "after-the-clones", 1)
}

func TestServerRefusesAnOutdatedCloneOfAnIdleGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	clone := cloneDisk(r)
	r.Run(rig.PromoteWithoutRehearsal())

	r.AssertServerUnchangedBy(func() {
		clone.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindRefused, "record_outdated")
	})

	r.RequireAuthority(authority.KindPostgreSQL)
	r.AppendCommits(authority.KindPostgreSQL, "live", 1)
}

func TestDetachedCopyAndItsOriginalContinueIndependently_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	staging := r.CopyRoot()

	staging.Run(request.Request{Command: request.CommandAdopt, Detach: true, Accept: acceptOtherOwner(r)})

	r.AssertServerUnchangedBy(func() { staging.Run(request.Request{Command: request.CommandAbort}) })
	staging.RequireAuthority(authority.KindFile)
	staging.AppendCommits(authority.KindFile, "staging", 2)

	r.Run(rig.PromoteWithoutRehearsal())
	r.RequireAuthority(authority.KindPostgreSQL)
	r.AppendCommits(authority.KindPostgreSQL, "live", 2)
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindFile)
}

// The wrong backup is restored. It has the same identity and as many commits, but different ones.
func TestDatabaseFromACopiedRootMustBeAdopted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())
	r.Run(request.Request{Command: request.CommandImport})
	staging := r.CopyRoot()
	for _, root := range []*rig.Rig{r, staging} {
		root.Run(request.Request{Command: request.CommandCompare})
		root.Run(request.Request{Command: request.CommandPromote})
	}
	r.AppendCommits(authority.KindSQLite, "production", 2)
	staging.AppendCommits(authority.KindSQLite, "staging", 2)
	require.NoError(t, r.Flow.Folder.AdvanceSeen(r.PeekAtStatus().Position.Newest()))

	require.NoError(t, os.Rename(staging.Flow.Place.Database(), r.Flow.Place.Database()))

	status := r.PeekAtStatus()
	assert.False(t, status.Position.Live(), "status calls the Goal live")
	assert.Equal(t, "the selected store's identity changed", status.Position.Row().Name, "wrong diagnosis")
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "selected_store_mismatch")

	runAfterRefusal(r, status.Next[0].Do)
	r.Run(rig.RollbackRequest())
	r.RequireAuthority(authority.KindFile)
}

func TestCommandPreviewedInACopyIsRefusedInTheOriginal(t *testing.T) {
	fixture.SkipIfShort(t)
	r := rig.NewTiny(t)
	r.MigrateToSQLite()
	plan := r.CopyRoot().PreviewDigest(rig.RollbackRequest(), "op-back")

	_, err := r.TryExecute(rig.RollbackRequest(), "op-back", plan)

	assert.Equal(t, "plan_changed", failure.AsRefusal(err).Reason, "wrong result: %v", err)
	r.RequireAuthority(authority.KindSQLite)
}
