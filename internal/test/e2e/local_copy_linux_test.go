package e2e

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	followServer = "import --from postgres --to sqlite:copy.sqlite --follow --yes"
	copyOnce     = followServer + " --for 1ms"
	restoreCopy  = "restore copy.sqlite --yes"
	compareCopy  = "--tenant t1 compare --left postgres --right sqlite:copy.sqlite"
)

// copiedGoal is a Goal in PostgreSQL whose local copy is copy.sqlite in its project.
type copiedGoal struct {
	ServerUser
	t     *testing.T
	agent *ServerCase
}

func newCopiedGoal(t *testing.T) copiedGoal {
	t.Helper()
	fixture.SkipIfShort(t)
	t.Parallel()
	user, agent := newBackedUpServerGoal(t, pgtest.New(t))
	return copiedGoal{user, t, agent}
}

func (g copiedGoal) startCopy() *clitest.Process {
	process := g.Start("sh", "-c", "exec loopx-migrate "+followServer)
	process.AwaitText("0 behind")
	return process
}

func (g copiedGoal) readFileTime() time.Time {
	info, err := os.Stat(filepath.Join(g.Dir, "copy.sqlite"))
	require.NoError(g.t, err)
	return info.ModTime()
}

// commitAndAwaitCopy reads the file beside the running copy.
func (g copiedGoal) commitAndAwaitCopy(operation string) {
	g.agent.CommitTo(g.t, operation)
	clitest.Await(g.t, "the copy of "+operation, func() bool { return g.hasCopied(operation) })
}

func (g copiedGoal) hasCopied(operation string) bool {
	file := driver.Ref{Kind: authority.KindSQLite, Goal: g.agent.Goal, Path: filepath.Join(g.Dir, "copy.sqlite")}
	opened, err := stores.Opener{}.Open(g.t.Context(), file)
	require.NoError(g.t, err)
	defer opened.Close()
	_, err = opened.Receipt(g.t.Context(), operation)
	return err == nil
}

func (g copiedGoal) renameDatabase(from, to string) {
	cluster := &pgtest.Database{Cluster: g.DB.Cluster, Name: "postgres"}
	cluster.Exec(g.t, "ALTER DATABASE "+from+" ALLOW_CONNECTIONS false",
		"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = '"+from+"'",
		"ALTER DATABASE "+from+" RENAME TO "+to,
		"ALTER DATABASE "+to+" ALLOW_CONNECTIONS true")
}

// loseServer removes the database from its address until bringBack is called, or the test ends.
func (g copiedGoal) loseServer() (bringBack func()) {
	g.renameDatabase(g.DB.Name, g.DB.Name+"_lost")
	bringBack = sync.OnceFunc(func() { g.renameDatabase(g.DB.Name+"_lost", g.DB.Name) })
	g.t.Cleanup(bringBack)
	return bringBack
}

// failOverTo puts a dump at the Goal's address.
func (g copiedGoal) failOverTo(dump *ServerCase) {
	g.renameDatabase(g.DB.Name, g.DB.Name+"_old")
	g.renameDatabase(dump.Name, g.DB.Name)
	g.renameDatabase(g.DB.Name+"_old", dump.Name)
}

func TestLocalCopySurvivesAKillAndAnOutage_Slow(t *testing.T) {
	g := newCopiedGoal(t)
	running := g.startCopy()
	g.RunCLI(copyOnce).Want(t, 7, "already keeps this file current")
	g.Sh("ln -s copy.sqlite link.sqlite")
	g.RunCLI(strings.Replace(copyOnce, "copy.", "link.", 1)).Want(t, 7, "already keeps this file current")
	g.RunCLI("status").Want(t, 0, "The migration is complete")
	g.Sh("loopx-migrate verify sqlite:copy.sqlite && loopx-migrate " + compareCopy)
	running.Kill()
	running.Wait()
	g.agent.CommitTo(t, "while stopped")

	running = g.startCopy()
	began := g.readFileTime()
	clitest.Await(t, "an idle poll", func() bool { return g.readFileTime().After(began) })
	bringBack := g.loseServer()
	running.AwaitText("waiting")
	lastPoll := g.readFileTime()
	g.RunCLI("restore copy.sqlite").Want(t, 3, "server_lost")
	assert.Equal(t, lastPoll, g.readFileTime())
	bringBack()
	g.commitAndAwaitCopy("after the outage")
	running.AwaitText("commit 30, 0 behind")
	running.Signal(syscall.SIGTERM)

	running.Wait().Want(t, 0, "verified through commit 30")
	g.RunCLI(compareCopy).OK(t)
}

func TestLocalCopyReplacesALostServerWhileItRuns_Slow(t *testing.T) {
	g := newCopiedGoal(t)
	running := g.startCopy()
	reader, err := sql.Open("sqlite", filepath.Join(g.Dir, "copy.sqlite"))
	require.NoError(t, err)
	defer reader.Close()
	_, err = reader.Exec("SELECT count(*) FROM commits") // an open connection keeps later commits in the log
	require.NoError(t, err)
	g.commitAndAwaitCopy("only in the log")
	g.Sh("test -s copy.sqlite-wal")
	g.loseServer()

	g.RunCLI(restoreCopy+" --accept server_lost:t1 --reason gone").Want(t, 0, "Restored harbour-crane to SQLite")

	running.Wait().Want(t, 3, "is not in PostgreSQL")
	g.RunCLI("compare --left sqlite --right sqlite:copy.sqlite").OK(t)
}

func TestLocalCopyWaitsThroughAFreezeAndEndsWhenTheGoalLeaves_Slow(t *testing.T) {
	for _, leave := range []string{"cutover --to file --yes", "export --hand-over --to backup:away.tar.gz --yes"} {
		t.Run(strings.Fields(leave)[0], func(t *testing.T) {
			g := newCopiedGoal(t)
			running := g.startCopy()
			g.RunCLI("freeze --to file --yes").OK(t)
			running.AwaitText("the Goal is frozen")
			g.RunCLI("abort --yes").OK(t)
			g.commitAndAwaitCopy("after the freeze")

			g.RunCLI(leave).OK(t)

			running.Wait().Want(t, 3, "nothing to follow", "through cursor 29").WantAbsent(t, "Nothing was changed")
			g.RunCLI(copyOnce).Want(t, 3, "nothing to follow")
		})
	}
}

func TestLocalCopyStopsIfItsFileIsReplaced_Slow(t *testing.T) {
	g := newCopiedGoal(t)
	g.Sh("loopx-migrate " + copyOnce + " && cp copy.sqlite older")
	g.agent.CommitTo(t, "later")
	for _, replace := range []string{"cp older copy.sqlite", "mv older copy.sqlite", "rm copy.sqlite"} {
		running := g.startCopy()
		g.Sh(replace)
		running.Wait().Want(t, 5, "removed or replaced").WantAbsent(t, "abort")
	}
}

// These commits all leave the same state, so only their operation ids tell the two histories apart.
func TestLocalCopyTakesNoCommitOfAnotherHistory(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "lost")
	g.agent.CommitTo(t, "also lost")
	g.RunCLI(copyOnce).OK(t)
	lastPoll := g.readFileTime()
	g.failOverTo(dump)
	g.RunCLI(copyOnce).Want(t, 5, "lacks at least 2 commits", "loopx-migrate restore")

	for _, operation := range []string{"fewer", "as many", "another"} {
		g.agent.CommitTo(t, operation)
		g.RunCLI(copyOnce).Want(t, 5, "other commits").WantAbsent(t, "abort", "loopx-migrate restore")
	}

	assert.True(t, g.hasCopied("lost"))
	assert.False(t, g.hasCopied("another"))
	assert.Equal(t, lastPoll, g.readFileTime())
	g.RunCLI(restoreCopy).Want(t, 3, "cannot be merged")
}

func TestLocalCopyRefusesOtherFilesAndDatabases(t *testing.T) {
	g := newCopiedGoal(t)
	g.Sh("seq 1000 >notes && loopx-migrate export --to sqlite:other.sqlite --yes && cksum notes other.sqlite >sums")
	const follow = "import --follow --for 1ms --yes --from postgres --to "

	g.RunCLI(follow+"sqlite:other.sqlite").Want(t, 3, "foreign_store")
	assert.Equal(t, "foreign_store", g.Ask(follow+"sqlite:notes").Reason())
	g.RunCLI(follow+"sqlite:unmounted/copy.sqlite").Want(t, 3, "folder_missing")
	g.RunCLI(follow+"sqlite:unmounted").Want(t, 3, "folder_missing")
	assert.NoFileExists(t, filepath.Join(g.Dir, "unmounted"))
	g.RunCLI(follow+"sqlite").Want(t, 2, "sqlite:FILE")
	g.RunCLI(follow+"file:copy.json").Want(t, 2, "sqlite:FILE")
	g.With("LOOPX_MIGRATE_POSTGRES="+g.agent.Dump(t).URL(g.role, 0)).RunCLI(copyOnce).Want(t, 7, "a copy")
	g.RunCLI("import --follow --to sqlite:copy.sqlite --from", g.DB.URL(g.role, 0)).Want(t, 2).
		WantAbsent(t, g.DB.Password())

	g.Sh("cksum notes other.sqlite | cmp - sums && test ! -e copy.sqlite")
	g.Sh("head -c 20000 other.sqlite >cut.sqlite")
	g.RunCLI("restore cut.sqlite").Want(t, 3, "backup_invalid")
	g.RunCLI("restore sqlite:other.sqlite").Want(t, 3, "lacks nothing")
}

func (g copiedGoal) openFolder() *manifest.Folder {
	place, err := authority.NewPlace(g.Root, g.agent.Goal)
	require.NoError(g.t, err)
	return manifest.Open(place)
}

func TestLocalCopyIsRecordedOnceItMatchesTheServer(t *testing.T) {
	g := newCopiedGoal(t)
	folder := g.openFolder().Dir()
	record := filepath.Join(folder, "copy.json")
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "lost")
	g.RunCLI("import --from postgres --to sqlite:copy.sqlite --follow").OK(t)
	assert.NoFileExists(t, record, "after a preview")

	g.RunCLI(copyOnce).OK(t)

	text, err := os.ReadFile(record)
	require.NoError(t, err)
	identity := g.DB.Text(t, "SELECT store_identity FROM loopx_control_plane.authority_store_metadata")
	assert.JSONEq(t, fmt.Sprintf(`{"schema_version": "loopx_migrate_copy_v1", "migration_folder": %q,
		"copies": [{"path": %q, "store_identity": %q, "tenant_id": "t1"}]}`,
		folder, filepath.Join(g.Dir, "copy.sqlite"), identity), string(text))
	g.RunCLI("manifest verify").OK(t)

	WriteFile(t, record, []byte(`{"schema_version": "loopx_migrate_copy_v2"}`))
	g.RunCLI(copyOnce).Want(t, 0, "copy.json was not written")

	require.NoError(t, os.Remove(record))
	g.failOverTo(dump)
	g.agent.CommitTo(t, "another")
	g.RunCLI(copyOnce).Want(t, 5, "other commits")
	assert.NoFileExists(t, record, "after the file was found to have another history")
}

func (g copiedGoal) readSeen() manifest.Seen {
	seen, err := g.openFolder().Seen()
	require.NoError(g.t, err)
	return seen
}

// admitAgent returns what the guard says to a commit of this host.
func (g copiedGoal) admitAgent() error {
	place, err := authority.NewPlace(g.Root, g.agent.Goal)
	require.NoError(g.t, err)
	goal := &storeops.Goal{Place: place, Folder: g.openFolder(), Stores: stores.Opener{}, Server: g.agent.URLForRole(g.role)}
	server := goal.Live(storeops.LocateInServer(goal, nil), driver.AccessReadOnly)
	_, err = storeops.AdmitCommit(g.t.Context(), goal, server, storeops.OwnDatabase)
	return err
}

func TestCopiedCommitOfAnotherHostCountsAsSeen(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	running := g.startCopy()
	todo := g.agent.Lease(t, "of another host", 7)
	clitest.Await(t, "the record of the commit", func() bool { return g.readSeen().Cursor == 29 })
	assert.Equal(t, "of another host", g.readSeen().Operations[0])
	assert.EqualValues(t, 7, g.readSeen().Epochs[todo])
	require.NoError(t, g.admitAgent())

	g.failOverTo(dump)

	running.Wait().Want(t, 5, "lacks at least 1 commit")
	assert.ErrorIs(t, g.admitAgent(), storeops.ErrCommitsMissing)
	g.RunCLI(restoreCopy).OK(t)
	assert.NoError(t, g.admitAgent())
}

func TestLocalCopyKeepsTheRecordOfALoss(t *testing.T) {
	g := newCopiedGoal(t)
	dump := g.agent.Dump(t)
	g.agent.CommitTo(t, "lost")
	g.RunCLI("status").OK(t)
	evidence := g.readSeen()
	g.failOverTo(dump)
	g.agent.CommitTo(t, "of another host")
	g.agent.CommitTo(t, "beyond the seen cursor")

	g.RunCLI(copyOnce).Want(t, 0, "through commit 30")

	assert.Equal(t, evidence, g.readSeen())
}

func TestCommitsOfAPossibleCloneAreNotRecordedAsSeen(t *testing.T) {
	g := newCopiedGoal(t)
	clone := g.agent.Dump(t)
	clone.CommitTo(t, "of a test")
	before := g.readSeen()
	bringBack := g.loseServer()

	g.With("LOOPX_MIGRATE_POSTGRES="+clone.URL(g.role, 0)).RunCLI(copyOnce).Want(t, 0, "through commit 29")

	assert.Equal(t, before, g.readSeen())
	bringBack()
	assert.NoError(t, g.admitAgent())
}

func TestMigrationThatLooksLikeALocalCopySaysSo(t *testing.T) {
	g := newCopiedGoal(t)
	const advice = "to keep a local copy instead, add"

	g.RunCLI("import --follow --to sqlite").OK(t).WantAbsent(t, advice)
	g.RunCLI("import --follow --to sqlite:copy.sqlite --from postgres").OK(t).WantAbsent(t, advice)
	g.RunCLI("import --follow --to sqlite:copy.sqlite").Want(t, 0, advice)
	g.RunCLI("import --follow --to sqlite:copy.sqlite --for 1ms --yes").Want(t, 0, advice)
}

func TestLocalCopyNeedsOnlyTheAgentsPassword(t *testing.T) {
	g := newCopiedGoal(t)
	runtime := g.DB.Role(t, "runtime")
	g.RunCLI("pg install --yes --runtime-role " + runtime).OK(t)
	service := g.With("LOOPX_MIGRATE_POSTGRES=", "PGPASSFILE=")
	service.RunCLI(copyOnce).Want(t, 7, "password")

	PointHookAt(t, g.Host, g.agent.URLForRole(runtime))
	g.Sh("umask 077 && echo '*:*:*:" + runtime + ":" + g.DB.Password() + "' >~/.pgpass")

	service.RunCLI(copyOnce).Want(t, 0, "through commit 28")
}

func TestLocalCopyWithTheHooksLoginWaitsThroughAnOutage_Slow(t *testing.T) {
	g := newCopiedGoal(t)
	agents := g.connectAgents(t, g.DB.Port())
	service := copiedGoal{g.underCron(), t, g.agent}
	running := service.startCopy()

	bringBack := g.loseServer()
	running.AwaitText("waiting")
	bringBack()
	g.commitAndAwaitCopy("after the outage")
	g.RunCLI("pg rotate-identity --yes").OK(t)
	running.AwaitText("another identity")

	g.DB.Exec(t, "ALTER ROLE "+agents+" NOLOGIN")
	g.loseServer()() // it ends the copy's connections
	running.Wait().Want(t, 7, "the role "+agents)
}

func TestLocalCopyStopsAtAFormerPrimary_Slow(t *testing.T) {
	for name, moveAgents := range map[string]func(copiedGoal, *ServerCase, *clitest.Process){
		"the hook moves during an outage": func(g copiedGoal, next *ServerCase, running *clitest.Process) {
			bringBack := g.loseServer()
			running.AwaitText("waiting")
			g.Sh("umask 077 && echo '*:*:*:*:" + g.DB.Password() + "' >~/.pgpass")
			PointHookAt(g.t, g.Host, next.URLForRole(g.role))
			bringBack()
		},
		"the record moves without one": func(g copiedGoal, next *ServerCase, _ *clitest.Process) {
			place, err := authority.NewPlace(g.Root, g.agent.Goal)
			require.NoError(g.t, err)
			host, err := manifest.Open(place).LoadHost()
			require.NoError(g.t, err)
			host.Postgres = next.URLForRole(g.role)
			require.NoError(g.t, manifest.Open(place).SaveHost(host))
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newCopiedGoal(t)
			next := g.agent.Dump(t)
			running := g.startCopy()

			moveAgents(g, next, running)

			clitest.Await(t, "the end of the copy", running.HasEnded)
			running.Wait().Want(t, 7, "through cursor 28").WantMatch(t, `a\s+copy|two\s+copies`)
		})
	}
}
