package cutover_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// cloneDisk returns a copy of the runtime root that cannot tell that it is a copy.
func (r *rig) cloneDisk() *rig {
	r.Helper()
	clone := r.copyRoot()
	fixture.SamePlace(r, clone.flow.Place.Root())
	return clone
}

// requireEachRefused fails unless each request is refused for that reason, and the runtime root stays as it was.
func (r *rig) requireEachRefused(reason string, requests ...cutover.Request) {
	r.Helper()
	before := r.hashRoot()
	for _, request := range requests {
		r.requireRefusal(request, hold.KindRefused, reason)
	}
	require.Empty(r.T, before.Diff(r.hashRoot()), "a refused command changed the runtime root")
}

// requireOwnedElsewhere tries every command that could change the Goal in the server.
func (r *rig) requireOwnedElsewhere() {
	r.Helper()
	r.requireEachRefused("led_elsewhere",
		cutover.Request{Command: cutover.CommandAbort},
		rollbackRequest(),
		promoteWithoutRehearsal(),
		cutover.Request{Command: cutover.CommandImport},
		cutover.Request{Command: cutover.CommandResume},
		requestToServer(r, cutover.CommandFreeze),
		requestToServer(r, cutover.CommandCutover),
	)
}

// acceptOtherOwner accepts that the runtime root named in this rig's migration folder owns the Goal.
func (r *rig) acceptOtherOwner() []manifest.Accepted {
	r.Helper()
	root, _, err := r.flow.Folder.Root()
	require.NoError(r.T, err)
	return []manifest.Accepted{{Hold: hold.LedElsewhere, Record: root.ID, Owner: "ops", Reason: "known"}}
}

// runAfterRefusal expects a hold to stop the request, and runs the command that the refusal prints.
func (r *rig) runAfterRefusal(request cutover.Request) {
	r.Helper()
	preview, err := r.tryRun(request)
	require.Error(r.T, err, "%s ran although it accepted no hold", request.Command)
	require.NotEmpty(r.T, preview.Next, "the refusal prints no command: %v", err)
	r.run(preview.Next[0].Do)
}

func TestCopiedRootCannotChangeTheServer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()
	compared := r.copyRoot()

	compared.requireOwnedElsewhere() // the original has not continued yet

	r.run(promoteWithoutRehearsal())
	promoted := r.copyRoot()
	r.appendCommits(authority.KindPostgreSQL, "live", 3)

	r.assertServerUnchangedBy(func() {
		compared.requireOwnedElsewhere()
		promoted.requireOwnedElsewhere()
	})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "after-the-copies", 1)
}

func TestRootCopiedBeforeTheComparisonCannotChangeTheServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.run(requestToServer(r, cutover.CommandFreeze))
	frozen := r.copyRoot()
	r.run(cutover.Request{Command: cutover.CommandImport})
	imported := r.copyRoot()
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(promoteWithoutRehearsal())
	r.appendCommits(authority.KindPostgreSQL, "live", 3)

	r.assertServerUnchangedBy(func() {
		frozen.requireOwnedElsewhere()
		imported.requireOwnedElsewhere()
	})

	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "after-the-copies", 1)
}

func TestCopiedRootCannotChangeTheServerDuringOrAfterARollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigOnServer(t)
	promoted := r.copyRoot()
	r.appendCommits(authority.KindPostgreSQL, "live", 4)
	r.killBehindFence(rollbackRequest())
	fenced := r.copyRoot()

	fenced.requireOwnedElsewhere()

	r.run(cutover.Request{Command: cutover.CommandResume})
	r.requireAuthority(authority.KindFile)
	rolledBack := r.copyRoot()
	r.appendCommits(authority.KindFile, "home", 1)
	before := r.describeServer()
	require.NotContains(t, before, "Open:true", "the rollback left the server open")

	promoted.requireOwnedElsewhere()
	fenced.requireOwnedElsewhere()
	rolledBack.requireEachRefused("led_elsewhere",
		requestToServer(r, cutover.CommandFreeze), requestToServer(r, cutover.CommandCutover))

	assert.Equal(t, before, r.describeServer(), "a copy changed the server")
	r.appendCommits(authority.KindFile, "home-again", 1)
}

// The server recognises a clone once the original has taken a step there that the clone's manifest lacks.
func TestServerRefusesAnOutdatedClone_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()
	compared := r.cloneDisk()
	r.run(promoteWithoutRehearsal())
	promoted := r.cloneDisk()
	r.appendCommits(authority.KindPostgreSQL, "live", 3)

	r.assertServerUnchangedBy(func() {
		compared.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "record_outdated")
	})

	r.run(rollbackRequest())
	r.cutoverToServer()
	r.appendCommits(authority.KindPostgreSQL, "live-again", 3)

	r.assertServerUnchangedBy(func() {
		promoted.requireRefusal(rollbackRequest(), hold.KindRefused, "record_outdated")
	})
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "after-the-clones", 1)
}

func TestServerRefusesAnOutdatedCloneOfAnIdleGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()
	clone := r.cloneDisk()
	r.run(promoteWithoutRehearsal())

	r.assertServerUnchangedBy(func() {
		clone.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindRefused, "record_outdated")
	})

	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "live", 1)
}

func TestDetachedCopyAndItsOriginalContinueIndependently_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()
	staging := r.copyRoot()

	staging.run(cutover.Request{Command: cutover.CommandAdopt, Detach: true, Accept: r.acceptOtherOwner()})

	r.assertServerUnchangedBy(func() { staging.run(cutover.Request{Command: cutover.CommandAbort}) })
	staging.requireAuthority(authority.KindFile)
	staging.appendCommits(authority.KindFile, "staging", 2)

	r.run(promoteWithoutRehearsal())
	r.requireAuthority(authority.KindPostgreSQL)
	r.appendCommits(authority.KindPostgreSQL, "live", 2)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

// The wrong backup is restored. It has the same identity and as many commits, but different ones.
func TestDatabaseFromACopiedRootMustBeAdopted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	r.run(cutover.Request{Command: cutover.CommandImport})
	staging := r.copyRoot()
	for _, root := range []*rig{r, staging} {
		root.run(cutover.Request{Command: cutover.CommandCompare})
		root.run(cutover.Request{Command: cutover.CommandPromote})
	}
	r.appendCommits(authority.KindSQLite, "production", 2)
	staging.appendCommits(authority.KindSQLite, "staging", 2)
	require.NoError(t, r.flow.Folder.Remember(r.peekAtStatus().Position.Newest()))

	require.NoError(t, os.Rename(staging.flow.Place.Database(), r.flow.Place.Database()))

	status := r.peekAtStatus()
	assert.False(t, status.Position.Live(), "status calls the Goal live")
	assert.Equal(t, "the selected store's identity changed", status.Position.Row().Name, "wrong diagnosis")
	r.requireRefusal(rollbackRequest(), hold.KindUnproved, "selected_store_mismatch")

	r.runAfterRefusal(status.Next[0].Do)
	r.run(rollbackRequest())
	r.requireAuthority(authority.KindFile)
}

func TestCommandPreviewedInACopyIsRefusedInTheOriginal(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newTinyRig(t)
	r.migrateToSQLite()
	plan := r.copyRoot().previewDigest(rollbackRequest(), "op-back")

	_, err := r.tryExecute(rollbackRequest(), "op-back", plan)

	assert.Equal(t, "plan_changed", hold.AsRefusal(err).Reason, "wrong result: %v", err)
	r.requireAuthority(authority.KindSQLite)
}
