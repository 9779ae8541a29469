package e2e

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const rotateIdentity = "pg rotate-identity --yes"

// acceptHolds runs a held command with each of its holds accepted.
func (m ServerUser) acceptHolds(command string) {
	m.T.Helper()
	m.Run(append(m.Ask(command).Want(m.T, 3).NextAccepted(m.T), "--yes")...).OK(m.T)
}

// adoptRotationAndWork returns a dump from before a rotation that this host has adopted. The dump lacks two commits,
// which this host has seen and copied.
func (g copiedGoal) adoptRotationAndWork() *ServerCase {
	dump := g.agent.Dump(g.t)
	g.RunCLI(rotateIdentity).OK(g.t)
	g.acceptHolds("adopt")
	g.agent.CommitTo(g.t, "first lost")
	g.agent.CommitTo(g.t, "second lost")
	g.Sh("loopx-migrate status && loopx-migrate " + copyOnce)
	return dump
}

func TestDumpFromBeforeARotationCanBeCaughtUpOrAdopted(t *testing.T) {
	for name, c := range map[string]struct{ isRotated, hasCopy bool }{
		"a second dump and a copy":   {isRotated: true, hasCopy: true},
		"a second dump":              {isRotated: true},
		"a lost rotation and a copy": {hasCopy: true},
		"a lost rotation":            {},
	} {
		if c.isRotated != c.hasCopy && !fixture.Long() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			g := newCopiedGoal(t)
			g.failOverTo(g.adoptRotationAndWork())
			if c.isRotated {
				g.RunCLI(rotateIdentity).OK(t)
			}
			g.RunCLI("status").Want(t, 6, "also lacks commits", "loopx-migrate restore")

			rows := rowsOfDump
			if c.hasCopy {
				g.RunCLI(restoreCopy).Want(t, 0, "loopx-migrate adopt")
				g.RunCLI("adopt").Want(t, 3, "identity_rotated").WantAbsent(t, "commits_missing")
				rows = rowsOfCopy
			} else {
				g.RunCLI("adopt").Want(t, 3, "from before the rotation", "commits_missing:28")
			}
			g.acceptHolds("adopt")

			assert.Equal(t, rows, g.agent.Count(t))
			g.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
			g.Sh("loopx-migrate manifest verify && loopx-migrate rollback --yes")
		})
	}
}

func TestRestoredRootTakesOwnershipOfADumpFromBeforeARotation(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.adoptRotationAndWork())
	g.RunCLI(rotateIdentity).OK(t)
	g.Sh("mv " + g.Root + " ~/original && cp -a ~/original " + g.Root)

	g.acceptHolds("adopt --take-the-lead")

	g.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
}

func TestHostWithoutAManifestAdoptsADumpFromBeforeARotation(t *testing.T) {
	g := newCopiedGoal(t)
	second := g.connectSecondHost()
	dump := g.agent.Dump(t)
	for range 2 {
		g.RunCLI(rotateIdentity).OK(t)
		second.acceptHolds("adopt")
		second.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
		g.failOverTo(dump)
	}
}

func TestUnrelatedDatabaseIsRefusedAfterARotation(t *testing.T) {
	g := newCopiedGoal(t)
	unrelated := g.adoptRotationAndWork()
	unrelated.Exec(t, "UPDATE loopx_control_plane.authority_store_metadata "+
		"SET store_identity = 'postgresql:' || repeat('a', 32)")
	g.failOverTo(unrelated)

	g.RunCLI("adopt").Want(t, 6, "which the database never had")
	require.NotZero(t, g.RunCLI(restoreCopy).Exit)
	assert.Equal(t, rowsOfDump, g.agent.Count(t))
}

func TestOriginalThatStillAnswersIsNotReplacedByAnEarlierDump(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.adoptRotationAndWork()
	inDump := g.With("LOOPX_MIGRATE_POSTGRES=" + dump.URL(g.role, 0))

	inDump.RunCLI("adopt").Want(t, 3, "the original database still answers")
	require.NotZero(t, inDump.RunCLI(restoreCopy).Exit)
	assert.Equal(t, rowsOfDump, dump.Count(t))
}

func TestTestCopyDoesNotAdoptProductionAsAnEarlierDump(t *testing.T) {
	g := newCopiedGoal(t)
	g.Sh("mv " + g.Root + " ~/original && cp -a ~/original " + g.Root)
	g.acceptHolds("adopt --detach")
	tester := g.ServerUser
	tester.Host = g.With("LOOPX_MIGRATE_POSTGRES=" + g.agent.Dump(t).URL(g.role, 0))
	tester.RunCLI(rotateIdentity).OK(t)
	tester.acceptHolds("adopt")

	g.RunCLI("adopt").Want(t, 6, "which the database never had")
}

// connectSecondHost returns a host that shares the Goal through the database.
func (g copiedGoal) connectSecondHost() ServerUser {
	second := g.ServerUser
	second.Host = NewEmptyHome(g.t).With("LOOPX_MIGRATE_POSTGRES=" + g.DB.URL(g.role, 0))
	second.Dir = filepath.Join(second.Home, "project")
	second.Root = filepath.Join(second.Home, "runtime")
	WriteFile(g.t, filepath.Join(second.Dir, "state.md"), []byte("# Goal\n"))
	WriteFile(g.t, filepath.Join(second.Root, ".keep"), nil)
	WriteFile(g.t, filepath.Join(second.Dir, ".loopx", "registry.json"), []byte(`{"common_runtime_root": "`+second.Root+
		`", "goals": [{"id": "`+g.agent.Goal+`", "repo": "`+second.Dir+`", "state_file": "state.md"}]}`))
	second.RunCLI("adopt --to postgres --tenant t1 --yes").OK(g.t)
	return second
}

func TestRotationNamesEachHostOnce(t *testing.T) {
	g := newCopiedGoal(t)
	g.DB.Exec(t, "INSERT INTO loopx_control_plane.loopx_migrate_hosts (tenant_id, goal_id, root, name) "+
		"SELECT 't1', 'goal' || n, md5(n::text), 'laptop:' || left(md5(n::text), 8) FROM generate_series(1, 10) AS n")

	g.RunCLI(rotateIdentity).Want(t, 0, "laptop (10 Goals)", "(1 Goal)").WantAbsent(t, "laptop:")
}

func TestSecondHostIsNotToldThatAcceptingALossRemovesItsSelector(t *testing.T) {
	g := newCopiedGoal(t)
	second := g.connectSecondHost()
	dump := g.workAfterDump()
	second.RunCLI("status").OK(t)
	g.failOverTo(dump)

	second.RunCLI("status").Want(t, 6, "loses the missing commits").WantAbsent(t, "selector")

	g.Sh("loopx-migrate " + restoreCopy + " && loopx-migrate rollback --yes")
	second.RunCLI("status").Want(t, 6, "remove this host's selector")
}
