package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const (
	restoreNightly    = "restore nightly.tar.gz"
	giveUpForNightly  = restoreNightly + " --accept server_lost:t1 --reason damaged --yes"
	withoutTriggers   = "SET session_replication_role = replica; SET search_path = loopx_control_plane; "
	editLastCommit    = withoutTriggers + "UPDATE authority_commits SET operation_id = 'x' WHERE operation_id = 'last'"
	editMigratedEvent = withoutTriggers + "UPDATE authority_events SET event = '{}' WHERE cursor = 2"
)

// newBackedUpServerGoal returns a Goal that has taken one commit in its server before nightly.tar.gz, and two after.
func newBackedUpServerGoal(t *testing.T, db *pgtest.Database) (ServerUser, *ServerCase) {
	t.Helper()
	user := newServerUserWithCommits(t, db, 25) // also in a long run, since tests name the later commits by number
	user.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant t1" + waiveAndMove)
	SavePassword(t, db, user.role)
	agent := &ServerCase{Database: db, Goal: fixture.HistoryGoal, Operator: user.role}
	agent.CommitTo(t, "saved")
	user.RunCLI("export --to backup:nightly.tar.gz --yes").OK(t)
	agent.CommitTo(t, "unsaved")
	agent.CommitTo(t, "last")
	return user, agent
}

func TestRestoreLeavesADamagedServer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user, agent := newBackedUpServerGoal(t, pgtest.New(t))
	neighbour := &ServerCase{Database: user.DB, Goal: "neighbour", Operator: user.role}
	neighbour.CommitTo(t, "first")
	user.DB.Exec(t, editLastCommit)

	user.RunCLI("rollback").WantMatch(t, `\n  loopx-migrate restore BACKUP --confirm\n`)
	user.RunCLI("rollback --accept server_lost:t1 --reason damaged --yes").WantAbsent(t, "Gave up")
	user.RunCLI(restoreNightly+" --yes").
		Want(t, 3, "at least 2 commits lost", "--accept server_lost:t1", "its store is damaged").
		WantAbsent(t, "loopx-migrate adopt")
	user.RunCLI(giveUpForNightly).Want(t, 0, "Restored harbour-crane to SQLite", "loopx-migrate adopt")
	user.RunCLI("status").Want(t, 6, "damaged rows are still open").WantAbsent(t, "adopt --to")
	user.RunCLI("adopt --yes").Want(t, 0, "in that database's quarantine")

	user.RunCLI("status").Want(t, 0, "LIVE on SQLite")
	assert.Error(t, agent.Offer(t, "too-late"), "the Goal is still open in the server")
	neighbour.CommitTo(t, "second")
}

func TestRestoreNamesAdoptFirstIfThatLosesNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user, _ := newBackedUpServerGoal(t, pgtest.New(t))
	user.DB.Exec(t, editMigratedEvent)

	held := user.Ask(restoreNightly)
	held.WantRefusal(t, 3, "server_lost")
	assert.Equal(t, "adopt", CommandIn(held.Next(t)))
	assert.Equal(t, "nothing", held.Str("next", "loses"))

	user.RunCLI("adopt --accept store_damaged:postgresql --reason damaged --yes").OK(t)
	user.RunCLI(restoreNightly).Want(t, 3, "it has 2 later commits")
}

func TestRestoreLeavesAServerThatCannotBeRead_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	t.Run("a corrupt page of the heads", func(t *testing.T) {
		t.Parallel()
		user, _ := newBackedUpServerGoal(t, pgtest.Own(t).Database(t))
		user.DB.CorruptFirstPage(t, "loopx_control_plane.authority_heads")

		user.RunCLI("status").Want(t, 7, "invalid page in block 0", "restore BACKUP")
		user.RunCLI("rollback").Want(t, 7, "restore BACKUP")
		user.RunCLI(giveUpForNightly).Want(t, 0, "their number is unknown").WantAbsent(t, "loopx-migrate adopt")
		user.RunCLI("status").Want(t, 0, "LIVE on SQLite", "too damaged to be closed")
		user.RunCLI("cutover --to file --yes").OK(t)
	})
	t.Run("a corrupt page whose commits the retired store has", func(t *testing.T) {
		t.Parallel()
		user, _ := newBackedUpServerGoal(t, pgtest.Own(t).Database(t))
		user.Sh("loopx-migrate rollback --yes && loopx-migrate cutover --to postgres --tenant t1" + waiveAndMove)
		user.DB.Exec(t, "VACUUM FULL loopx_control_plane.authority_commits") // the live rows move to the first page
		user.DB.CorruptFirstPage(t, "loopx_control_plane.authority_commits")

		user.RunCLI(restoreNightly).Want(t, 3, "backup_outdated", "loses nothing: loopx-migrate adopt")
		user.RunCLI("adopt --accept store_damaged:postgresql --reason damaged --yes").Want(t, 0, "fenced where they are")
		user.RunCLI("status").Want(t, 0, "LIVE on the journal")
	})
	t.Run("a dropped table", func(t *testing.T) {
		t.Parallel()
		user, _ := newBackedUpServerGoal(t, pgtest.New(t))
		user.DB.Exec(t, "DROP TABLE loopx_control_plane.authority_receipts")

		user.RunCLI("status").Want(t, 7, "BLOCKED", "authority_receipts is missing", "restore BACKUP").
			WantAbsent(t, "accepts writes", "rollback")
		user.RunCLI(giveUpForNightly).Want(t, 0, "at least 2 commits lost")
		user.RunCLI("adopt --yes").Want(t, 3, "pg install")
		user.Sh("loopx-migrate pg install --yes && loopx-migrate adopt --yes && loopx-migrate status")
	})
	t.Run("deleted rows", func(t *testing.T) {
		t.Parallel()
		user, _ := newBackedUpServerGoal(t, pgtest.New(t))
		user.DB.Exec(t, withoutTriggers+"DELETE FROM authority_receipts; DELETE FROM authority_events; "+
			"DELETE FROM authority_commits; DELETE FROM authority_heads")

		user.RunCLI("status").Want(t, 6).WantMatch(t, `(?s)restore BACKUP.*target_rewound`)
		user.RunCLI(giveUpForNightly).Want(t, 0, "rows were deleted")
		user.Sh("loopx-migrate adopt --yes && loopx-migrate status")
	})
}

func TestRestoreComesBeforePuttingTheWholeServerBack(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user, _ := newBackedUpServerGoal(t, pgtest.New(t))
	user.RunCLI("prune --accept rollback_given_up --reason test --yes").OK(t)
	user.DB.Exec(t, editMigratedEvent)
	assert.NotZero(t, user.RunCLI("export --to backup:. --yes").Exit)

	status := user.RunCLI("status").WantAbsent(t, "REINDEX")

	assert.Regexp(t, "restore BACKUP.*put PostgreSQL back", status.Unwrapped())
	assert.Contains(t, status.Unwrapped(), "the later commits of every Goal")
}

func TestDamagedIndexLeadsToReindexFirst_Slow(t *testing.T) {
	t.Parallel()
	user, agent := newBackedUpServerGoal(t, pgtest.Own(t).Database(t))
	for _, index := range []string{"authority_commits_pkey", "authority_heads_pkey"} {
		for _, damage := range []func(testing.TB, string){user.DB.CorruptFirstPage, user.DB.RemoveFile} {
			damage(t, "loopx_control_plane."+index)
			assert.Contains(t, user.Ask("status").Str("next", "need"), "REINDEX SCHEMA", index)
			assert.NotZero(t, user.RunCLI("export --to backup:. --yes").Exit)
			assert.Contains(t, user.Ask("status").Str("next", "need"), "REINDEX SCHEMA", "after a backup")
			user.RunCLI(restoreNightly).Want(t, 3).WantMatch(t, `(?s)REINDEX.*--accept server_lost`)

			user.DB.Exec(t, "SET ROLE "+user.role, "REINDEX SCHEMA loopx_control_plane")
			user.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
		}
	}
	agent.CommitTo(t, "after the repair")
}

func TestRestoreLeavesAServerThatLostATablesFile_Slow(t *testing.T) {
	t.Parallel()
	user, _ := newBackedUpServerGoal(t, pgtest.Own(t).Database(t))
	user.DB.RemoveFile(t, "loopx_control_plane.authority_commits")

	user.RunCLI("status").Want(t, 7, "has lost its file", "restore BACKUP").WantAbsent(t, "rollback")
	user.RunCLI(giveUpForNightly).Want(t, 0, "at least 2 commits lost")
}

func TestRestoreGivesUpNoHealthyServer(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user, agent := newBackedUpServerGoal(t, pgtest.New(t))
	url := user.DB.URL(user.role, 0)
	through := func(url string) ServerUser {
		other := user
		other.Host = user.With("LOOPX_MIGRATE_POSTGRES=" + url)
		return other
	}

	user.Sh("cd " + user.Root + "/authority-transition/loopx-migrate/* && touch damaged")
	user.RunCLI(giveUpForNightly).Want(t, 3, "is here and healthy")
	user.RunCLI(giveUpForNightly+" --take backup:history").Want(t, 3, "goal_in_server")

	dump := agent.Dump(t)
	dump.Exec(t, editLastCommit)
	through(dump.URL(user.role, 0)).RunCLI(giveUpForNightly).Want(t, 3, "recorded")

	stranger := user.DB.Role(t, "stranger")
	user.RunCLI("pg install --yes --runtime-role " + stranger + " --bind " + stranger + "=other").OK(t)
	assert.NotZero(t, through(user.DB.URL(stranger, 0)).RunCLI(giveUpForNightly).Exit, "hidden rows count as deleted")

	user.DB.Exec(t, "REVOKE SELECT ON loopx_control_plane.authority_events FROM "+user.role)
	user.RunCLI(giveUpForNightly).Want(t, 7, "42501")
	user.DB.Exec(t, "GRANT SELECT ON loopx_control_plane.authority_events TO "+user.role)

	locker := user.DB.Connect(t, pgtest.Admin)
	_, err := locker.Exec(t.Context(), "BEGIN; LOCK loopx_control_plane.authority_events")
	assert.NoError(t, err)
	assert.NotZero(t, through(url).RunCLI("--timeout 2s "+giveUpForNightly).Exit, "a timeout counts as damage")
	assert.NoError(t, locker.Close(t.Context()))

	user.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
}

func TestRestoreGivesUpOnlyTheAgentsPrimary_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user, agent := newBackedUpServerGoal(t, pgtest.Own(t).Database(t))
	healthy := agent.Dump(t)
	user.DB.Exec(t, editLastCommit)

	standby := user.DB.On(user.DB.Standby(t))
	// The clean-up would otherwise wait for the standby, which is removed first.
	user.DB.Exec(t, "ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
	user.With("LOOPX_MIGRATE_POSTGRES="+standby.URL(user.role, 0)).RunCLI(giveUpForNightly).Want(t, 7, "standby")

	PointHookAt(t, user.Host, ServerURL(healthy.Database))
	user.RunCLI(giveUpForNightly).Want(t, 3, "two copies")
}

func TestRestoreOfTheMarkdownFilesNamesRollback(t *testing.T) {
	t.Parallel()
	user := NewManyGoals(t, 1)
	user.RunCLI("export --to backup:nightly.tar.gz --yes").OK(t)
	user.RunCLI("cutover --to sqlite --writers-stopped --handoff-mode soft_claim --yes").OK(t)

	user.In(user.Home+"/project0").RunCLI("restore ../nightly.tar.gz").
		Want(t, 0, "rollback takes the Goal back to the Markdown files, and loses what Markdown cannot hold")
}

func TestCase193MigrationLoginDropped(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	db := pgtest.New(t)
	bakers, mover, app := db.Role(t, "bakers"), db.Role(t, "mover"), db.Role(t, "app")
	db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+bakers, "GRANT "+bakers+" TO "+mover+", "+app,
		"ALTER ROLE "+mover+" SET role "+bakers)
	urlOf := func(role string) string { return strings.Replace(ServerURL(db), pgtest.Admin+"@", role+"@", 1) }
	user := NewEmptyHome(t).In(fixture.Case(t, "193-migration-login-dropped") + "/project")
	user.Sh("mkdir ../runtime")
	user.With("LOOPX_MIGRATE_POSTGRES=" + urlOf(mover)).Sh("loopx-migrate pg install --yes && " +
		"loopx-migrate cutover --to postgres --tenant acme --writers-stopped --handoff-mode soft_claim" + waiveAndMove)
	db.Exec(t, "DROP ROLE "+mover)

	for _, command := range []string{"status", "rollback"} {
		beforeAnyLoss, _, _ := strings.Cut(user.RunCLI(command).Want(t, 7).Unwrapped(), "server_lost")
		assert.Contains(t, beforeAnyLoss, "adopt --all --postgres URL", command)
	}
	user.RunCLI("adopt --all --yes --postgres", urlOf(app)).OK(t)
	user.RunCLI("status").Want(t, 0, "LIVE on PostgreSQL")
}
