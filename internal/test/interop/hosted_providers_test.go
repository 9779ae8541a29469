//go:build interop && linux

package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// behaviour is something that providers document of their servers.
type behaviour struct {
	// set prepares the server and returns its URL. begin runs before each command, and end is the remedy.
	set func(c *customer) (url string, begin, end func())
	// cause is what a command that fails must say. works names the commands that must not fail; without a cause, all.
	cause, works string
}

func (c *customer) verified(port int) string {
	return c.url(port, "?sslmode=verify-full&sslrootcert="+c.ca)
}

func (c *customer) altering(begin, end string) (string, func(), func()) {
	alter := func(statement string) func() {
		return func() {
			c.db.Exec(c.T, "ALTER ROLE "+c.operatorRole+" "+statement, "ALTER ROLE "+c.agentsRole+" "+statement)
			c.cutConnections()
		}
	}
	return c.verified(c.db.Port()), alter(begin), alter(end)
}

// behindProxy has a proxy answer new connections while the behaviour lasts.
func (c *customer) behindProxy(answer func() *pgproto3.ErrorResponse) (url string, begin, end func()) {
	var active atomic.Bool
	proxy := &pgtest.Network{OnConnect: func() *pgproto3.ErrorResponse {
		if !active.Load() {
			return nil
		}
		return answer()
	}}
	return c.url(proxy.Start(c.T, c.db.Cluster), "?sslmode=prefer"), func() { active.Store(true); c.cutConnections() }, func() { active.Store(false) }
}

var behaviours = map[string]behaviour{
	"scales to zero": {set: func(c *customer) (string, func(), func()) {
		var awakeAt atomic.Int64
		url, begin, end := c.behindProxy(func() *pgproto3.ErrorResponse {
			awakeAt.CompareAndSwap(0, time.Now().Add(3*time.Second).UnixNano())
			time.Sleep(time.Until(time.Unix(0, awakeAt.Load())))
			return nil
		})
		return url, func() { awakeAt.Store(0); begin() }, end
	}},
	"pools by transaction": {set: func(c *customer) (string, func(), func()) {
		return c.verified(c.startPgBouncer()) + "&channel_binding=prefer&pgbouncer=true", func() {}, func() {}
	}},
	"gives a role that bypasses row-level security": {set: func(c *customer) (string, func(), func()) {
		url, begin, _ := c.altering("BYPASSRLS CREATEROLE CREATEDB REPLICATION", "")
		begin()
		// Another tenant's Goal of the same name is then visible to every query that forgets its tenant.
		c.installSchema(url)
		c.With("LOOPX_MIGRATE_POSTGRES=" + url).Sh("mkdir ../other && cd ../other && export HOME=$PWD && loopx bootstrap --goal-id shop --objective Other && " +
			strings.Replace(scriptedCutover, "--tenant shop", "--tenant other", 1))
		return url, begin, func() {}
	}},
	"replaces its certificate authority": {cause: "sslrootcert", set: func(c *customer) (string, func(), func()) {
		right, err := os.ReadFile(c.ca)
		clitest.Must(c.T, err)
		other, _ := pgtest.Certificate(c.T, "earlier")
		wrong, err := os.ReadFile(other)
		clitest.Must(c.T, err)
		return c.verified(c.db.Port()), func() { clitest.Must(c.T, os.WriteFile(c.ca, wrong, 0o600)); c.cutConnections() },
			func() { clitest.Must(c.T, os.WriteFile(c.ca, right, 0o600)) }
	}},
	"has no connection left": {cause: "too many connections", set: func(c *customer) (string, func(), func()) {
		return c.altering("CONNECTION LIMIT 0", "CONNECTION LIMIT 5")
	}},
	"makes a full database read-only": {cause: "default_transaction_read_only", works: "export", set: func(c *customer) (string, func(), func()) {
		return c.altering("SET default_transaction_read_only = on", "RESET ALL")
	}},
	"pauses the project": {cause: "paused", set: func(c *customer) (string, func(), func()) {
		return c.behindProxy(func() *pgproto3.ErrorResponse {
			return &pgproto3.ErrorResponse{Severity: "FATAL", Code: "XX000", Message: "Tenant or user not found"}
		})
	}},
}

// startPgBouncer puts PgBouncer in transaction mode before the server, with the server's certificate, and returns its port.
func (c *customer) startPgBouncer() int {
	t := c.T
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		if program, err = exec.LookPath("/usr/sbin/pgbouncer"); err != nil {
			t.Skip("PgBouncer is not installed")
		}
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(t, err)
	port, dir := free.Addr().(*net.TCPAddr).Port, publicDir(t)
	clitest.Must(t, free.Close())
	for _, name := range []string{"server.crt", "server.key"} {
		text, err := os.ReadFile(filepath.Join(c.db.Dir, "data", name))
		clitest.Must(t, err)
		clitest.Must(t, os.WriteFile(filepath.Join(dir, name), text, 0o644))
	}
	var users []byte
	for _, role := range []string{c.ownerRole, c.operatorRole, c.agentsRole} {
		users = fmt.Appendf(users, `"%s" "%s"`+"\n", role, c.passwordOf(role))
	}
	clitest.Must(t, os.WriteFile(filepath.Join(dir, "users"), users, 0o644))
	clitest.Must(t, os.WriteFile(filepath.Join(dir, "ini"), fmt.Appendf(nil, "[databases]\n* = host=127.0.0.1 port=%d\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"+
		"listen_port = %d\nunix_socket_dir =\npool_mode = transaction\ndefault_pool_size = 3\nauth_type = scram-sha-256\nauth_file = %[3]s/users\n"+
		"client_tls_sslmode = require\nclient_tls_cert_file = %[3]s/server.crt\nclient_tls_key_file = %[3]s/server.key\n", c.db.Port(), port, dir), 0o644))
	argv := []string{program, filepath.Join(dir, "ini")}
	if os.Geteuid() == 0 {
		argv = append(argv, "-u", "nobody")
	}
	testHost(t).Start(argv...)
	clitest.Await(t, "PgBouncer listens", func() bool {
		conn, err := net.Dial("tcp", free.Addr().String())
		return err == nil && conn.Close() == nil
	})
	return port
}

// Each command works, or names the cause and works after the remedy.
func TestHostedDatabases_Slow(t *testing.T) {
	for name, b := range behaviours {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCustomer(t)
			url, begin, end := b.set(c)
			env := []string{"LOOPX_MIGRATE_POSTGRES=" + url}
			c.db.Exec(t, "CREATE DATABASE spare OWNER "+c.ownerRole)
			spare := urlAs(c.operatorRole, strings.Replace(url, "/"+c.db.Name+"?", "/spare?", 1))
			c.setUpServer(url)
			c.installSchema(spare)
			for _, command := range [][2]string{
				{"rehearse", "loopx-migrate rehearse --loopx none --operations 10 --arms postgresql --server '" + spare + "'"},
				{"cutover", scriptedCutover},
				{"write", agentWrite()},
				{"status", "loopx-migrate status"},
				{"export", "loopx-migrate export --to backup:../shop.tar.gz --yes"},
				{"rollback", "loopx-migrate rollback --max-stall 5m --yes"},
			} {
				begin()
				r := c.With(env...).Shell(command[1])
				end()
				if r.Exit == 0 {
					continue
				}
				t.Log(r)
				if b.cause == "" || strings.Contains(b.works, command[0]) || !strings.Contains(r.Unwrapped(), b.cause) {
					t.Errorf("%s should work, or name %q", command[0], b.cause)
				}
				c.With(env...).Sh(command[1])
			}
			c.Sh(agentWrite())
		})
	}
}

func TestAReplicaIsNotALoss_Slow(t *testing.T) {
	t.Parallel()
	c := newCustomer(t)
	replica := c.db.On(c.db.Standby(t))
	c.db.Exec(t, "ALTER SYSTEM SET synchronous_commit = remote_apply", "SELECT pg_reload_conf()")
	primary := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(c.db.Port(), "")}
	c.installSchema(c.url(c.db.Port(), ""))
	c.With(primary...).Sh(scriptedCutover)
	c.db.WaitForNobody(t)
	replica.Exec(t, "SELECT pg_wal_replay_pause()")
	c.With(primary...).Sh("loopx-migrate exec -- " + agentWrite() + " && loopx-migrate status")
	env := []string{"LOOPX_MIGRATE_POSTGRES=" + c.url(replica.Port(), "")}
	for _, command := range []string{"status", "adopt", "rollback --yes", "export --to backup:../shop.tar.gz --yes", "exec -- " + agentWrite()} {
		r := c.With(env...).Shell("loopx-migrate " + command)
		if r.Exit == 0 || !strings.Contains(r.Unwrapped(), "standby") || !strings.Contains(r.Unwrapped(), "primary") || strings.Contains(r.Unwrapped(), "--accept") {
			t.Errorf("want a failure that names the standby and the primary, and offers no hold\n%s", r)
		}
	}
	if _, err := os.Stat(filepath.Join(c.Home, "shop.tar.gz")); err != nil {
		t.Error(err)
	}
}
