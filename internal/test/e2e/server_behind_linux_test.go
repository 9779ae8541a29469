package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
)

// moveOutAndBack returns dumps from before and after the Goal's rollback. Both lack its second move to the server, and
// two commits, which this host has seen and copied.
func (g copiedGoal) moveOutAndBack() (open, closed *ServerCase) {
	open = g.agent.Dump(g.t)
	g.RunCLI("rollback --yes").OK(g.t)
	closed = g.agent.Dump(g.t)
	g.commitLocally("first lost")
	g.Sh("loopx-migrate cutover --to postgres --tenant t1" + waiveAndMove)
	g.agent.CommitTo(g.t, "second lost")
	g.Sh("loopx-migrate status && loopx-migrate " + copyOnce)
	return open, closed
}

func TestStandbyFromBeforeASecondMoveIsCaughtUp(t *testing.T) {
	g := newCopiedGoal(t)
	standby, _ := g.moveOutAndBack()
	g.loseServer()
	operator := g.ServerUser
	operator.Host = g.With("LOOPX_MIGRATE_POSTGRES=" + standby.URL(g.role, 0))
	assert.Equal(t, "restore", CommandIn(operator.Ask("status").Want(t, 6).Next(t)))

	operator.RunCLI(restoreCopy).Want(t, 0, "gets back 2 commits").WantAbsent(t, "damaged")

	operator.RunCLI("adopt").WantAbsent(t, "commits_missing")
	operator.acceptHolds("adopt")
	assert.Equal(t, rowsOfCopy, standby.Count(t))
	g.With("LOOPX_MIGRATE_POSTGRES=").RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
}

func TestClosedServerFromBeforeASecondMoveIsNotCalledDamaged(t *testing.T) {
	g := newCopiedGoal(t)
	_, closed := g.moveOutAndBack()
	g.failOverTo(closed)

	g.RunCLI(restoreCopy).Want(t, 3, "before its last migration", "server_lost:t1").WantAbsent(t, "damaged")

	g.RunCLI(restoreCopy+" --accept server_lost:t1 --reason failover").Want(t, 0, "to SQLite")
}

func (g copiedGoal) commitLocally(operation string) {
	place, err := authority.NewPlace(g.Root, g.agent.Goal)
	require.NoError(g.t, err)
	_, err = testwriter.Writer{Place: place, Stores: stores.Opener{}}.Write(g.t.Context(), operation)
	require.NoError(g.t, err)
}
