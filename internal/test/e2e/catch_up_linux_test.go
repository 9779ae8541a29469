package e2e

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const (
	rowsOfDump = "28 rows, last 28"
	rowsOfCopy = "30 rows, last 30"
	acceptLoss = "adopt --accept commits_missing:28 --reason failover --yes"
)

// workAfterDump returns a dump that lacks two commits, which this host has seen and copied.
func (g copiedGoal) workAfterDump() *ServerCase {
	dump := g.agent.Dump(g.t)
	g.agent.CommitTo(g.t, "first lost")
	g.agent.CommitTo(g.t, "second lost")
	g.Sh("loopx-migrate status && loopx-migrate " + copyOnce)
	return dump
}

func TestRestoreCatchesUpAServerAndKeepsTheRollback(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.workAfterDump())

	g.RunCLI(restoreNightly).Want(t, 3, "no commit that the server lacks")
	g.RunCLI("restore copy.sqlite").Want(t, 0, "gets back 2 commits").WantAbsent(t, "rollback", "quarantine")
	assert.Equal(t, rowsOfDump, g.agent.Count(t))
	g.RunCLI(restoreCopy).Want(t, 0, "to PostgreSQL, and read them back", "start it again").WantAbsent(t, "Limits")

	g.RunCLI(restoreCopy).Want(t, 3, "lacks nothing")
	for _, command := range []string{"status", compareCopy, "manifest verify", copyOnce} {
		g.RunCLI(command).OK(t)
	}
	running := g.startCopy()
	g.RunCLI("rollback --yes").OK(t)
	running.Wait().Want(t, 3, "nothing to follow")
	g.RunCLI("compare --left file --right sqlite:copy.sqlite").OK(t)
}

func TestServerWithOtherCommitsIsNotCaughtUp(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.workAfterDump())
	g.agent.CommitTo(t, "from another host")

	refused := g.Ask(restoreCopy).Want(t, 3, "cannot be merged")

	assert.Equal(t, "adopt", CommandIn(refused.Next(t)))
	assert.Equal(t, "29 rows, last 29", g.agent.Count(t))
}

func TestKilledCatchUpContinues(t *testing.T) {
	g := newCopiedGoal(t)
	g.failOverTo(g.workAfterDump())
	g.DB.Exec(t, "CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END'",
		"CREATE TRIGGER pause BEFORE INSERT ON loopx_control_plane.authority_commits "+
			"FOR EACH ROW WHEN (NEW.cursor = 30) EXECUTE FUNCTION pause()")
	const paused = " FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
	execute := g.Ask("restore copy.sqlite").OK(t).Next(t)
	running := g.Start(execute...)
	clitest.Await(t, "the second commit", func() bool { return g.DB.Text(t, "SELECT count(*)::text"+paused) == "1" })
	running.Kill()
	running.Wait()
	g.DB.Exec(t, "SELECT pg_terminate_backend(pid, 5000)"+paused, "DROP FUNCTION pause CASCADE")
	require.Equal(t, "29 rows, last 29", g.agent.Count(t))
	g.RunCLI("status").Want(t, 6)

	g.Run(execute...).OK(t)

	g.Sh("loopx-migrate status && loopx-migrate " + compareCopy)
}

func TestCatchUpAtANewAddressNeedsTheOriginalGone(t *testing.T) {
	for name, isRotated := range map[string]bool{"same identity": false, "new identity": true} {
		t.Run(name, func(t *testing.T) {
			g := newCopiedGoal(t)
			dump := g.workAfterDump()
			operator := g.ServerUser
			operator.Host = g.With("LOOPX_MIGRATE_POSTGRES=" + dump.URL(g.role, 0))
			if isRotated {
				operator.RunCLI("pg rotate-identity --yes").OK(t)
			}
			operator.RunCLI(restoreCopy).Want(t, 7, "LOOPX_MIGRATE_POSTGRES")
			require.Equal(t, rowsOfDump, dump.Count(t))
			g.loseServer()

			operator.RunCLI(restoreCopy).Want(t, 0, "loopx-migrate adopt")

			assert.Equal(t, rowsOfCopy, dump.Count(t))
			adoption := operator.Ask("adopt").WantAbsent(t, "commits_missing")
			if isRotated {
				operator.Run(append(adoption.NextAccepted(t), "--yes")...).OK(t)
			} else {
				operator.RunCLI("adopt --all --yes").OK(t)
			}
			g.With("LOOPX_MIGRATE_POSTGRES=").Sh("loopx-migrate status && loopx-migrate " + copyOnce)
		})
	}
}

func TestStandbyIsNeitherFollowedNorCaughtUp_Slow(t *testing.T) {
	t.Parallel()
	user, agent := newBackedUpServerGoal(t, pgtest.Own(t).Database(t))
	standby := user.DB.On(user.DB.Standby(t))
	user.DB.WaitForNobody(t)
	standby.Exec(t, "SELECT pg_wal_replay_pause()")
	clitest.Await(t, "the pause", func() bool {
		return standby.Text(t, "SELECT pg_get_wal_replay_pause_state()") == "paused"
	})
	agent.CommitTo(t, "not replayed")
	user.RunCLI(copyOnce).OK(t)

	for _, command := range []string{"restore copy.sqlite", copyOnce} {
		user.With("LOOPX_MIGRATE_POSTGRES="+standby.URL(user.role, 0)).RunCLI(command).Want(t, 7, "standby")
	}
}

func TestCatchUpRevivesNoAcceptedLoss(t *testing.T) {
	g := newCopiedGoal(t)
	unreserved := g.agent.Dump(t)
	g.failOverTo(g.workAfterDump())
	g.Sh("cp -a " + g.Root + "/authority-transition before")
	g.RunCLI(acceptLoss).OK(t)
	g.RunCLI(restoreCopy).Want(t, 3, "were given up", "--take backup:history").WantAbsent(t, "may include")

	g.failOverTo(unreserved)
	g.RunCLI(restoreCopy).Want(t, 3, "were given up") // only this host knows

	g.agent.CommitTo(t, "new work")
	g.Sh("mv copy.sqlite given-up.sqlite && loopx-migrate status && loopx-migrate " + copyOnce)
	g.failOverTo(unreserved)
	g.RunCLI("restore copy.sqlite").Want(t, 0, "gets back 1 commit") // a second loss at the same cursor

	g.Sh("cd before && for f in */*/seen.json */*/manifest.json; do cp $f " + g.Root + "/authority-transition/$f; done")
	g.RunCLI("restore given-up.sqlite").Want(t, 3, "were given up") // only the server knows
	assert.Equal(t, rowsOfDump, g.agent.Count(t))
}

func TestCommitsThatTheCopyLacksTooAreStillReported(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.workAfterDump()
	g.agent.CommitTo(t, "not copied")
	g.RunCLI("status").OK(t)
	g.failOverTo(dump)

	g.RunCLI(restoreCopy).Want(t, 0, "still missing", "loopx-migrate adopt")

	g.RunCLI("status").Want(t, 6)
	g.RunCLI("adopt").Want(t, 3, "at least 1 commit", "commits_missing:30")
}

func TestRestoreOfAFolderLeadsToTheBackupWithTheLostCommits(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.workAfterDump()
	g.Sh("mkdir backups && loopx-migrate export --to backup:backups/complete.tar.gz --yes")
	g.failOverTo(dump)
	for range 2 {
		g.RunCLI("export --to backup:backups --yes").Want(t, 6, "incomplete")
	}
	bringBack := g.loseServer()
	g.RunCLI("restore backups").Want(t, 3).WantMatch(t, `(?s)restore \S*complete.tar.gz.*--accept server_lost`)
	bringBack()

	refused := g.Ask("restore backups").Want(t, 3)
	g.Run(append(refused.Next(t), "--yes")...).OK(t)

	g.Sh("loopx-migrate status && loopx-migrate " + compareCopy)
}

func TestOnlyTheOwnerCatchesUpAServer(t *testing.T) {
	for flag, want := range map[string]string{"--detach": rowsOfDump, "--take-the-lead": rowsOfCopy} {
		t.Run(flag, func(t *testing.T) {
			g := newCopiedGoal(t)
			dump := g.workAfterDump()
			g.Sh("mv " + g.Root + " ~/original && cp -a ~/original " + g.Root)
			g.Run(append(g.Ask("adopt "+flag).NextAccepted(t), "--yes")...).OK(t)
			g.failOverTo(dump) // it names the original as the owner

			restored := g.Ask(restoreCopy)

			assert.Equal(t, want, g.agent.Count(t), restored.Text)
			assert.Equal(t, want == rowsOfDump, restored.Reason() == "led_elsewhere", restored.Text)
		})
	}
}

func TestCatchUpOfAnOlderDumpRevivesNoAcceptedLoss(t *testing.T) {
	g := newCopiedGoal(t)
	older := g.agent.Dump(t)
	g.agent.CommitTo(t, "kept")
	g.RunCLI("export --to sqlite:kept.sqlite --yes").OK(t)
	g.failOverTo(g.workAfterDump())
	g.Sh("loopx-migrate adopt --accept commits_missing:29 --reason failover --yes && loopx-migrate status")
	g.failOverTo(older)

	g.RunCLI(restoreCopy).Want(t, 3, "were given up")

	g.RunCLI("restore kept.sqlite").Want(t, 0, "gets back 1 commit")
}

func TestCatchUpNeedsAnAnsweringAddressCompared(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.workAfterDump()
	dump.ProxyPort = new(pgtest.Network).Start(t, g.DB.Cluster)
	operator := g.With("LOOPX_MIGRATE_POSTGRES=", "PGPASSFILE=", "PGPASSWORD="+g.DB.Password())
	restore := restoreCopy + " --postgres"

	operator.RunCLI(restore, dump.URLForRole(g.role)).Want(t, 7, "refuses the login", "~/.pgpass")

	require.Equal(t, rowsOfDump, dump.Count(t))
	operator.With("LOOPX_MIGRATE_POSTGRES=" + g.DB.URL(g.role, dump.ProxyPort)).RunCLI(copyOnce).OK(t) // as by a pooler
	g.Sh("umask 077 && echo '*:*:*:*:" + g.DB.Password() + "' >~/.pgpass")
	g.loseServer()
	operator.RunCLI(restore, dump.URLForRole(g.role)).OK(t)
	assert.Equal(t, rowsOfCopy, dump.Count(t))
}

// copyWithoutSeeing copies the Goal as release 0.15.0 does, which leaves seen.json as it is.
func (g copiedGoal) copyWithoutSeeing() {
	g.Sh("seen=$(find " + g.Root + " -name seen.json) && cp $seen ~/seen.json && loopx-migrate " + copyOnce +
		" && cp ~/seen.json $seen")
}

func TestCatchUpWarnsOfCommitsThatThisHostNeverSaw(t *testing.T) {
	const warning = "not from a test copy"
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "of another host")
	g.copyWithoutSeeing()
	g.RunCLI("export --to archive:later.jsonl --yes").OK(t)
	g.failOverTo(dump)

	g.RunCLI("restore later.jsonl").Want(t, 0, "gets back 1 commit", warning)
	g.RunCLI("restore copy.sqlite").Want(t, 0, "gets back 1 commit").WantAbsent(t, warning)
}

const renderAndMoveToServer = "loopx-migrate project --yes && loopx-migrate cutover --to postgres --tenant t1" +
	waiveAndMove

// newRenderedGoal returns a Goal in SQLite beside a server. Unlike the usual Goal's, its state file can be rendered.
func newRenderedGoal(t *testing.T) copiedGoal {
	t.Parallel()
	user := NewServerUser(t)
	user.Host = NewManyGoals(t, 1).With("LOOPX_MIGRATE_POSTGRES=" + user.DB.URL(user.role, 0))
	user.Dir = filepath.Join(user.Home, "project0")
	user.Root = filepath.Join(user.Home, ".loopx")
	user.Sh("loopx-migrate pg install --yes && loopx-migrate " + MoveToSQLite)
	SavePassword(t, user.DB, user.role)
	return copiedGoal{user, t, &ServerCase{Database: user.DB, Goal: "g00", Operator: user.role}}
}

func TestCatchUpRevivesNoLossThatARollbackAccepted(t *testing.T) {
	g := newRenderedGoal(t)
	g.Sh(renderAndMoveToServer)
	dump := g.workAfterDump()
	g.RunCLI("project --yes").OK(t)
	g.failOverTo(dump)
	g.Sh("loopx-migrate rollback --accept work_outside_authority:state_file --reason failover --yes && " +
		renderAndMoveToServer)

	g.RunCLI(restoreCopy).WantMatch(t, "may include some that were given up").WantAbsent(t, "gets back")

	assert.Equal(t, "1 rows, last 1", g.agent.Count(t))
}

// The hold for a discarded edit has the code of an accepted loss, so restore cannot tell the two apart.
func TestCatchUpAfterADiscardedEditClaimsNoLoss(t *testing.T) {
	g := newRenderedGoal(t)
	g.Sh(`loopx-migrate project --yes && sed -i 's/status=open/status=done/' g00.md &&
		loopx-migrate cutover --to postgres --tenant t1 --accept work_outside_authority:state_file` + waiveAndMove)
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "of another host")
	g.copyWithoutSeeing()
	g.failOverTo(dump)

	g.RunCLI("restore copy.sqlite").WantMatch(t, "may include .* when work_outside_authority was accepted")

	g.Sh("loopx-migrate rollback --yes && loopx-migrate " + restoreCopy)
	g.RunCLI("compare --left sqlite --right sqlite:copy.sqlite").OK(t)
}

func TestNoCommandRecordsACommitOfAnUncomparedCopy(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	dump.CommitTo(t, "in the test copy")
	inDump := g.With("LOOPX_MIGRATE_POSTGRES=" + dump.URL(g.role, 0))
	for _, command := range []string{"status", "grant os:nobody --yes"} {
		bringBack := g.loseServer()
		inDump.RunCLI(command).OK(t)
		bringBack()

		g.RunCLI("status").OK(t)
	}
}
