package pgtest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

const pgBouncerSettings = `[databases]
* = host=127.0.0.1 port=%d
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users
pool_mode = %s
`

// StartPgBouncer starts a real PgBouncer for the given roles in front of the cluster, and returns its port.
func (c *Cluster) StartPgBouncer(t testing.TB, poolMode string, roles ...string) int {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		if program, err = exec.LookPath("/usr/sbin/pgbouncer"); err != nil {
			t.Skip("PgBouncer is not installed")
		}
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := free.Addr().(*net.TCPAddr).Port
	command := exec.CommandContext(t.Context(), program, "ini")
	command.Dir = t.TempDir()
	if err := errors.Join(free.Close(), c.writePgBouncerFiles(command.Dir, port, poolMode, roles)); err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // it is killed
	for range 600 {
		if conn, err := net.Dial("tcp", free.Addr().String()); err == nil && conn.Close() == nil {
			return port
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatal("PgBouncer did not start")
	return 0
}

func (c *Cluster) writePgBouncerFiles(dir string, port int, poolMode string, roles []string) error {
	var users []byte
	for _, role := range roles {
		users = fmt.Appendf(users, "%q %q\n", role, c.Password())
	}
	settings := fmt.Appendf(nil, pgBouncerSettings, c.Port(), port, poolMode)
	if os.Getuid() == 0 {
		settings = append(settings, "user = nobody\n"...)
	}
	return errors.Join(os.Chmod(dir, 0o755),
		os.WriteFile(filepath.Join(dir, "users"), users, 0o644),
		os.WriteFile(filepath.Join(dir, "ini"), settings, 0o644))
}
