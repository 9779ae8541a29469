package cutover_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// In these tests the new store is in PostgreSQL, and an undo or abort cannot set it aside.

var (
	errServerUnreachable = failure.Unreachable("server_unreachable", "the server does not answer", nil)
	errServerRefuses     = errors.New("the server refuses")
)

// failServerWritesFrom fails every open of the server for writing, from the first one at which ready is true.
func failServerWritesFrom(r *rig.Rig, ready func() bool, failure error) (stop func()) {
	var hasBegun atomic.Bool
	return r.BeforeEachOpen(func(ref driver.Ref) error {
		if ready() {
			hasBegun.Store(true)
		}
		if hasBegun.Load() && ref.Kind == authority.KindPostgreSQL && ref.Access == driver.AccessWrite {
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
			r := rig.NewTiny(t)
			r.AddServer()
			move := test.move.prepare(r)
			commits := r.ListCommits(test.oldStore)
			failVerificationOfPublishedServer(r, move)
			restoreServer := failServerWritesFrom(r, r.HasBegun(request.CommandAbort), errServerUnreachable)

			r.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindUnproved, "server_unreachable")
			r.RequireSelectorState(fence.SelectorFrozen)

			restoreServer()
			r.Run(request.Request{Command: request.CommandResume})
			r.RequireWritableWith(test.oldStore, commits)
			assert.Error(t, r.TryCommit(authority.KindPostgreSQL), "the server takes writes too")
		})
	}
}

// failVerificationOfPublishedServer runs a move that publishes the server and then freezes the Goal again.
func failVerificationOfPublishedServer(r *rig.Rig, move request.Request) {
	r.Helper()
	stop := r.BeforeEachOpen(func(ref driver.Ref) error {
		selected := fence.ReadSelector(r.Flow.Place).Selection
		isPublished := selected != nil && selected.Provider == authority.KindPostgreSQL
		isRead := ref.Kind == authority.KindPostgreSQL && ref.Access != driver.AccessWrite
		if isPublished && isRead {
			return errServerRefuses
		}
		return nil
	})
	r.RequireRefusal(move, failure.KindUnproved, "incident")
	stop()
}

func TestAbortUnfreezesTheGoalWhenAnUnpublishedServerCannotBeSetAside(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	r.AddServer()
	r.RunThroughCompareOnServer()
	restoreServer := failServerWritesFrom(r, r.HasBegun(request.CommandAbort), errServerRefuses)

	_, err := r.TryRun(request.Request{Command: request.CommandAbort})
	restoreServer()

	require.ErrorIs(t, err, errServerRefuses)
	r.RequireWritableWith(authority.KindFile, commits)
	assert.Error(t, r.TryCommit(authority.KindPostgreSQL), "the server takes writes too")
}

func TestAbortOfARollbackUnfreezesTheGoalWhenTheUnpublishedServerRefuses(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyThatLeftServer(t)
	commits := r.ListCommits(authority.KindSQLite)
	r.KillAsSoonAs(r.IsInPhase(manifest.PhaseTargetFenced), rig.RollbackRequest())
	restoreServer := failServerWritesFrom(r, r.HasBegun(request.CommandAbort), errServerRefuses)

	_, err := r.TryRun(request.Request{Command: request.CommandAbort})
	restoreServer()

	require.ErrorIs(t, err, errServerRefuses)
	r.RequireWritableWith(authority.KindSQLite, commits)
	assert.Error(t, r.TryCommit(authority.KindPostgreSQL), "the server takes writes too")
}

func TestUndoneRollbackSaysThatAgentsCanWriteWhenItsCleanUpTimesOut(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyThatLeftServer(t)
	commits := r.ListCommits(authority.KindSQLite)
	restoreServer := failServerWritesFrom(r, r.IsInPhase(manifest.PhaseTargetFenced), &deadline.Error{Silent: true})

	refusal := r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "step_unfinished")
	restoreServer()

	assert.Contains(t, refusal.Sentence, "agents can write again", "wrong state")
	r.RequireWritableWith(authority.KindSQLite, commits)
	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindRefused, "rollback_undone")
	r.Run(rig.RollbackRequest())
	r.RequireReceipt(authority.KindPostgreSQL, "try")
}

func TestUndoneRollbackLeavesAServerAloneThatAnotherMigrationHasFenced(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyThatLeftServer(t)
	commits := r.ListCommits(authority.KindSQLite)
	conflict := failure.Refuse(failure.KindConflict, "fence_held", "the Goal is fenced by another migration")
	restoreServer := failServerWritesFrom(r, r.IsInPhase(manifest.PhaseTargetFenced), conflict)

	r.RequireRefusal(rig.RollbackRequest(), failure.KindConflict, "fence_held")
	restoreServer()

	incident := r.RequireSoleIncident()
	assert.Equal(t, "source_left_behind", incident.Code, "wrong incident")
	assert.Equal(t, "postgresql: fence_held", incident.Detail, "the incident names the wrong store")
	r.RequireWritableWith(authority.KindSQLite, commits)
}

func TestCutoverDoesNotFreezeUntilAnAbandonedCopyIsSetAside(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.AddServer()
	r.RunThroughCompareOnServer()
	restoreServer := failServerWritesFrom(r, r.HasBegun(request.CommandAbort), errServerUnreachable)
	r.Run(request.Request{Command: request.CommandAbort})
	restoreServer()
	restoreServer = failServerWritesFrom(r, r.HasBegun(request.CommandCutover), errServerUnreachable)

	r.RequireRefusal(rig.RequestToServer(r, request.CommandCutover), failure.KindUnreachable, "server_unreachable")
	restoreServer()

	r.AssertUndoneCommands("cutover server_unreachable")
	r.AppendCommits(authority.KindFile, "later", 1)
	r.CutoverToServer()
	r.RequireReceipt(authority.KindPostgreSQL, "later-0")
}
