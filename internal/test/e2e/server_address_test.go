package e2e

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const giveUpAcme = "loopx-migrate rollback --accept server_lost:acme --owner ana --reason gone --yes"

// withoutURL is the user in cron's environment: with a password, and without a URL.
func (m ServerUser) withoutURL() ServerUser {
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=", "PGPASSWORD="+m.DB.Password())
	return m
}

func (m ServerUser) recordedURL() string {
	return m.Sh("grep -ho 'postgres://[^\"?]*' " + filepath.Join(m.Root, "authority-transition/*/*/host.json"))
}

// renameDatabase returns the database under its new name.
func (m ServerUser) renameDatabase(t *testing.T) *pgtest.Database {
	renamed := &pgtest.Database{Cluster: m.DB.Cluster, Name: m.DB.Name + "_renamed"}
	other := pgtest.New(t)
	other.Exec(t, "ALTER DATABASE "+m.DB.Name+" RENAME TO "+renamed.Name)
	t.Cleanup(func() { other.Exec(t, "ALTER DATABASE "+renamed.Name+" RENAME TO "+m.DB.Name) })
	return renamed
}

func TestRenamedDatabaseIsRecordedWithTheSavedRole_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	renamed := m.renameDatabase(t)
	m.Expect("loopx-migrate status", 7, "adopt --all --postgres URL --confirm")
	m.Expect("loopx-migrate rollback", 7, "If the database has only moved")
	m.Expect("loopx-migrate status --postgres "+m.address(renamed), 0, "adopt --all --postgres "+m.address(renamed))

	asAdmin := strings.Replace(m.address(renamed), m.role, pgtest.Admin, 1)
	m.Expect("loopx-migrate adopt --all --postgres "+asAdmin, 0, "This was a preview")
	m.Expect("loopx-migrate status", 7)
	m.Expect("loopx-migrate adopt --all --yes --postgres "+asAdmin, 0, "The new address is recorded")

	assert.Equal(t, m.address(renamed), strings.TrimSpace(m.recordedURL()))
	m.Expect("loopx-migrate adopt --all --yes --postgres "+asAdmin, 3, "nothing_to_adopt")
	m.Expect("loopx-migrate status --postgres "+m.address(m.DB), 7, "the database answers at "+m.address(renamed))
	m.Sh("loopx-migrate export --to backup:../night.tar.gz --yes && loopx-migrate rollback --yes")
}

func TestCopyIsRecordedOnlyOnceItReplacesTheOriginal_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	copied := " --postgres " + m.address(m.copyDatabase(t))
	const record = "loopx-migrate adopt --all --yes"

	m.Expect(record+copied, 5, "database_copy", "pg install --same-database")
	m.Sh("loopx-migrate pg install --same-database --yes" + copied)
	m.Expect(record+copied, 3, "the original database still answers")
	m.renameDatabase(t)
	m.Sh(record + copied)

	m.Sh("loopx-migrate status && loopx-migrate rollback --yes")
}

func TestPromotedCopyIsNotRecordedWhileTheOriginalTakesWrites_Slow(t *testing.T) {
	t.Parallel()
	original := pgtest.Own(t)
	m := newServerUserOf(t, original.Database(t))
	m.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	m = m.withoutURL()
	clone := original.Standby(t)
	original.WaitForNobody(t)
	clone.Promote(t)
	const record = "loopx-migrate adopt --all --yes --postgres "

	m.Expect(record+m.address(m.DB.On(clone)), 3, "the original database still answers")

	t.Log("another name of the original is no copy")
	m.Expect(record+strings.Replace(m.address(m.DB), "127.0.0.1", "localhost", 1), 0, "The new address is recorded")
}

func TestAddressOfAnotherDatabaseIsNotRecorded_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	other := " --postgres " + m.address(m.own(t, pgtest.New(t)))
	m.Sh("loopx-migrate pg install --yes" + other)
	m.renameDatabase(t)

	m.Expect("loopx-migrate adopt --all --yes"+other, 3, "Make sure that the server is gone for good")

	assert.Equal(t, m.address(m.DB), strings.TrimSpace(m.recordedURL()))
}

func TestMissingTargetDatabaseIsReportedAsMissing_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	refused := m.withoutURL().Ask("cutover --yes --to " + m.address(m.DB) + "_typo")
	refused.Want(t, 7, "PostgreSQL has no such database")
	assert.NotContains(t, refused.Next(t), "sqlite:")
}

// projectPooler imitates a provider's pooler: all projects have one address, and the role selects the database.
type projectPooler struct {
	port      int
	databases sync.Map // by role; a paused project has none
	logins    atomic.Int64
}

func startProjectPooler(t *testing.T, server *pgtest.Cluster) *projectPooler {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	p := &projectPooler{port: listener.Addr().(*net.TCPAddr).Port}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go p.forward(client, server.Port())
		}
	}()
	return p
}

func (p *projectPooler) forward(client net.Conn, port int) {
	defer client.Close()
	backend := pgproto3.NewBackend(client, client)
	first, _ := backend.ReceiveStartupMessage() // a client that has left gets no answer
	login, is := first.(*pgproto3.StartupMessage)
	if !is {
		return
	}
	p.logins.Add(1)
	database, running := p.databases.Load(login.Parameters["user"])
	role, _, hasProject := strings.Cut(login.Parameters["user"], ".")
	if !running {
		message := "Tenant or user not found"
		if !hasProject {
			message = "(ENOIDENTIFIER) no tenant identifier provided (external_id or sni_hostname required)"
		}
		backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "XX000", Message: message})
		_ = backend.Flush()
		return
	}
	server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return
	}
	defer server.Close()
	login.Parameters["user"] = role
	login.Parameters["database"] = database.(string)
	message, _ := login.Encode(nil) // it was decoded from as many bytes
	_, _ = server.Write(message)
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}

// addProject returns the flag that names the database for a role.
func (p *projectPooler) addProject(db *pgtest.Database, role string) string {
	p.databases.Store(role, db.Name)
	return fmt.Sprintf(" --postgres 'postgres://%s@127.0.0.1:%d/postgres?sslmode=disable'", role, p.port)
}

func TestProjectsBehindOnePoolerAreTwoDatabases_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t).withoutURL()
	second := pgtest.New(t)
	secondRole := second.Role(t, "team")
	second.Exec(t, "ALTER DATABASE "+second.Name+" OWNER TO "+secondRole)
	pooler := startProjectPooler(t, m.DB.Cluster)
	a := pooler.addProject(m.DB, m.role)
	b := pooler.addProject(second, secondRole)
	const move = "loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove
	m.Sh("loopx-migrate pg install --yes" + a + " && loopx-migrate pg install --yes" + b + " && " + move + a)

	t.Log("another role of the same project is neither another database nor a reason to connect again")
	countLogins := func(flag string) int64 {
		pooler.logins.Store(0)
		assert.NotContains(t, m.Sh("loopx-migrate status"+flag), "address")
		return pooler.logins.Load()
	}
	asAdmin := pooler.addProject(m.DB, pgtest.Admin)
	assert.Equal(t, countLogins(a), countLogins(asAdmin))
	m.Expect(move+asAdmin, 3, "already_authority")
	m.Expect(move+b, 3, "pair_not_supported")

	pooler.databases.Delete(m.role)
	m.Sh(giveUpAcme + " && " + move + b)
	pooler.addProject(m.DB, m.role)

	m.Expect("loopx-migrate status", 6, "A second copy of the Goal is open")
	m.Sh("loopx-migrate adopt --yes && loopx-migrate status")
	assert.Contains(t, m.recordedURL(), secondRole)
}

func TestServerThatTheGoalHasLeftIsAskedBrieflyAndCanBeGivenUp_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t).withoutURL()
	var isSlow atomic.Bool
	var calls atomic.Int64
	network := pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
		if isSlow.Load() {
			calls.Add(1)
			time.Sleep(1500 * time.Millisecond)
		}
		return nil
	}}
	m.With("LOOPX_MIGRATE_POSTGRES=" + m.DB.URL(m.role, network.Start(t, m.DB.Cluster))).Sh("loopx-migrate pg install --yes && " +
		"loopx-migrate cutover --to postgres --tenant t1" + waiveAndMove + " && loopx-migrate cutover --to sqlite --max-stall 5m --yes")
	isSlow.Store(true)

	late := m.Expect("loopx-migrate status", 0, "It is unknown whether a rollback is possible", "prune --accept rollback_given_up")
	assert.NotContains(t, late, "cannot be read")
	m.Expect("loopx-migrate rollback", 0, "This was a preview") // it waits
	assert.NotContains(t, m.Shell("loopx-migrate status --strict").Text, "whether a rollback is possible")
	for _, command := range []string{"status --all", "export --to backup:../night.tar.gz --yes", "prune --all --yes",
		"prune --accept rollback_given_up --reason deleted --yes"} {
		calls.Store(0)
		m.Sh("loopx-migrate " + command)
		assert.LessOrEqual(t, calls.Load(), int64(1), "connections of %s", command)
	}
	assert.NotContains(t, m.Sh("loopx-migrate status"), "migrated from")
	isSlow.Store(false)
	m.Sh("! loopx-migrate rollback --yes && loopx-migrate manifest verify")

	t.Log("writes are still reported")
	m.DB.Exec(t, `SET loopx_migrate.turning = yes; UPDATE loopx_control_plane.loopx_migrate_fences SET state = 'open', fence_id = ''`)
	SavePassword(t, m.DB, m.role)
	(&ServerCase{Database: m.DB, Goal: "harbour-crane", Operator: m.role}).CommitTo(t, "after-the-move")
	clitest.Await(t, "status reports the write", func() bool { return m.Shell("loopx-migrate status").Exit != 0 })
}

func TestRowsThatAGoalHasLeftAreFollowedUntilItsRollbackIsGivenUp_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	m.Sh("loopx-migrate cutover --to sqlite --max-stall 5m --yes")
	renamed := m.renameDatabase(t)
	m.Expect("loopx-migrate status", 0, "adopt --all --postgres URL")
	m.Sh("loopx-migrate adopt --all --yes --postgres " + m.address(renamed) + " && loopx-migrate rollback")

	renamed.Exec(t, `SELECT set_config('loopx_migrate.pass', fence_id, FALSE) FROM loopx_control_plane.loopx_migrate_fences;
		DELETE FROM loopx_control_plane.authority_heads; DELETE FROM loopx_control_plane.loopx_migrate_seals`)
	clitest.Await(t, "status reports the deleted rows", func() bool { return m.Shell("loopx-migrate status").Exit != 0 })
	m.Sh("loopx-migrate prune --accept rollback_given_up --reason deleted --yes")

	m.Sh("loopx-migrate status")
}

func TestCopiedDatabaseWithAGoalThatHasLeft_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t)
	m.Sh("loopx-migrate cutover --to sqlite --max-stall 5m --yes && loopx-migrate pg doctor")
	m.Expect("loopx-migrate pg rotate-identity", 3, "Goals that have left it (1)", "Keep the identity")
	copied := m.copyDatabase(t)
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES=" + copied.URL(m.role, 0))

	m.Expect("loopx-migrate pg doctor", 3, "the database is a copy", "pg install --same-database")
	refusal := m.Expect("loopx-migrate pg rotate-identity --yes", 3, "Goals that have left it (1)", "pg install --same-database")
	assert.NotContains(t, strings.ToLower(refusal), "finish")

	m.Run(append(m.Ask("pg rotate-identity").Next(t), "--yes")...).OK(t)
	t.Log("agents would still connect to the original")
	m.Expect("loopx-migrate rollback --yes", 6, "a copy", "record a new address")
	m.Sh("loopx-migrate adopt --all --yes --postgres " + m.address(copied))
	m.Sh("loopx-migrate pg doctor && loopx-migrate rollback --max-stall 5m --yes")
}
