package cutover_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// In these tests the new store is in PostgreSQL, and an undo or abort cannot set it aside.

var (
	errServerUnreachable = hold.Unreachable("server_unreachable", "the server does not answer", nil)
	errServerRefuses     = errors.New("the server refuses")
)

// failServerWritesFrom fails every open of the server for writing, from the first one at which ready is true.
func (r *rig) failServerWritesFrom(ready func() bool, failure error) (stop func()) {
	var hasBegun atomic.Bool
	return r.beforeEachOpen(func(ref side.Ref) error {
		if ready() {
			hasBegun.Store(true)
		}
		if hasBegun.Load() && ref.Kind == authority.KindPostgreSQL && ref.Access == side.AccessWrite {
			return failure
		}
		return nil
	})
}

// Other hosts may be using a published server, so the old store must not take writes beside it.
func TestAbortKeepsTheGoalFrozenUntilAPublishedServerIsSetAside(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, test := range []struct {
		move     serverMove
		oldStore authority.Kind
	}{
		{cutoverIntoServer, authority.KindFile},
		{rollbackIntoServer, authority.KindSQLite},
	} {
		t.Run(test.move.name, func(t *testing.T) {
			r := newTinyRig(t)
			r.addServer()
			move := test.move.prepare(r)
			commits := r.listCommits(test.oldStore)
			r.failVerificationOfPublishedServer(move)
			restoreServer := r.failServerWritesFrom(r.hasBegun(cutover.CommandAbort), errServerUnreachable)

			r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "server_unreachable")
			r.requireSelectorState(fence.SelectorFrozen)

			restoreServer()
			r.run(cutover.Request{Command: cutover.CommandResume})
			r.requireWritableWith(test.oldStore, commits)
			assert.Error(t, r.tryCommit(authority.KindPostgreSQL), "the server takes writes too")
		})
	}
}

// failVerificationOfPublishedServer runs a move that publishes the server and then freezes the Goal again.
func (r *rig) failVerificationOfPublishedServer(move cutover.Request) {
	r.Helper()
	stop := r.beforeEachOpen(func(ref side.Ref) error {
		selected := fence.ReadSelector(r.flow.Place).Selection
		isPublished := selected != nil && selected.Provider == authority.KindPostgreSQL
		isRead := ref.Kind == authority.KindPostgreSQL && ref.Access != side.AccessWrite
		if isPublished && isRead {
			return errServerRefuses
		}
		return nil
	})
	r.requireRefusal(move, hold.KindUnproved, "incident")
	stop()
}

func TestAbortUnfreezesTheGoalWhenAnUnpublishedServerCannotBeSetAside(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.addServer()
	r.runThroughCompareOnServer()
	restoreServer := r.failServerWritesFrom(r.hasBegun(cutover.CommandAbort), errServerRefuses)

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandAbort})
	restoreServer()

	require.ErrorIs(t, err, errServerRefuses)
	r.requireWritableWith(authority.KindFile, commits)
	assert.Error(t, r.tryCommit(authority.KindPostgreSQL), "the server takes writes too")
}

func TestAbortOfARollbackUnfreezesTheGoalWhenTheUnpublishedServerRefuses(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigThatLeftServer(t)
	commits := r.listCommits(authority.KindSQLite)
	r.killAsSoonAs(r.isInPhase(manifest.PhaseTargetFenced), rollbackRequest())
	restoreServer := r.failServerWritesFrom(r.hasBegun(cutover.CommandAbort), errServerRefuses)

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandAbort})
	restoreServer()

	require.ErrorIs(t, err, errServerRefuses)
	r.requireWritableWith(authority.KindSQLite, commits)
	assert.Error(t, r.tryCommit(authority.KindPostgreSQL), "the server takes writes too")
}

func TestUndoneRollbackSaysThatAgentsCanWriteWhenItsCleanUpTimesOut(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigThatLeftServer(t)
	commits := r.listCommits(authority.KindSQLite)
	restoreServer := r.failServerWritesFrom(r.isInPhase(manifest.PhaseTargetFenced), &deadline.Error{Silent: true})

	refusal := r.requireRefusal(rollbackRequest(), hold.KindUnproved, "step_unfinished")
	restoreServer()

	assert.Contains(t, refusal.Sentence, "agents can write again", "wrong state")
	r.requireWritableWith(authority.KindSQLite, commits)
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "rollback_undone")
	r.run(rollbackRequest())
	r.requireReceipt(authority.KindPostgreSQL, "try")
}

func TestUndoneRollbackLeavesAServerAloneThatAnotherMigrationHasFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigThatLeftServer(t)
	commits := r.listCommits(authority.KindSQLite)
	conflict := hold.Refuse(hold.KindConflict, "fence_held", "the Goal is fenced by another migration")
	restoreServer := r.failServerWritesFrom(r.isInPhase(manifest.PhaseTargetFenced), conflict)

	r.requireRefusal(rollbackRequest(), hold.KindConflict, "fence_held")
	restoreServer()

	incident := r.requireSoleIncident()
	assert.Equal(t, "source_left_behind", incident.Code, "wrong incident")
	assert.Equal(t, "postgresql: fence_held", incident.Detail, "the incident names the wrong store")
	r.requireWritableWith(authority.KindSQLite, commits)
}

func TestCutoverDoesNotFreezeUntilAnAbandonedCopyIsSetAside(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.addServer()
	r.runThroughCompareOnServer()
	restoreServer := r.failServerWritesFrom(r.hasBegun(cutover.CommandAbort), errServerUnreachable)
	r.run(cutover.Request{Command: cutover.CommandAbort})
	restoreServer()
	restoreServer = r.failServerWritesFrom(r.hasBegun(cutover.CommandCutover), errServerUnreachable)

	r.requireRefusal(requestToServer(r, cutover.CommandCutover), hold.KindUnreachable, "server_unreachable")
	restoreServer()

	r.assertUndoneCommands("cutover server_unreachable")
	r.appendCommits(authority.KindFile, "later", 1)
	r.cutoverToServer()
	r.requireReceipt(authority.KindPostgreSQL, "later-0")
}
