// Package pgserver starts a private PostgreSQL server: a cluster of its own in a
// temporary folder, on a Unix socket and a random port of the loopback, fsync on, as a
// user that is not root. It is stopped by Remove, and by the kernel when this process
// dies. The tests stand on it (internal/pgtest), and so does the demo.
package pgserver

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Admin is the superuser of every cluster.
const Admin = "loopx_admin"

// startStopTimeout is how long a server may take to come up or to go down.
const startStopTimeout = 30 * time.Second

// Cluster is one server. Who lays out the folder of another one can Start that as well.
type Cluster struct {
	Bin      string          // the folder of the server's programs
	Dir      string          // holds data, log, and the Unix socket, which trusts everybody
	Port     int             // on 127.0.0.1; chosen by Start when it is 0
	Password string          // of the superuser
	Owner    *system.Account // who the server runs as, nil for this user

	process *os.Process
	exited  chan struct{}
}

// Programs finds the folder with initdb and postgres, empty when there is none.
func Programs() string {
	if named := os.Getenv("LOOPX_MIGRATE_PG_BIN"); named != "" {
		return named
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	slices.SortFunc(found, func(a, b string) int { return majorVersion(b) - majorVersion(a) })
	if len(found) > 0 {
		return filepath.Dir(found[0])
	}
	if path, err := exec.LookPath("postgres"); err == nil {
		return filepath.Dir(path)
	}
	return ""
}

// majorVersion reads 15 out of /usr/lib/postgresql/15/bin/postgres.
func majorVersion(path string) int {
	n, _ := strconv.Atoi(filepath.Base(filepath.Dir(filepath.Dir(path))))
	return n
}

// tempParentDir is the temporary directory, unless the server's user cannot enter it or it is too
// long for the path of a Unix socket.
func tempParentDir() string {
	dir := os.TempDir()
	if info, err := os.Stat(dir); err == nil && info.Mode().Perm() == 0o777 && len(dir) <= 60 {
		return dir
	}
	return "/tmp"
}

// New makes a cluster with the programs in a folder and starts it.
func New(bin string) (*Cluster, error) {
	dir, err := os.MkdirTemp(tempParentDir(), "lmpg")
	if err != nil {
		return nil, err
	}
	c := &Cluster{Bin: bin, Dir: dir, Password: rand.Text()}
	if err := c.initDataDir(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := c.Start(); err != nil {
		return nil, errors.Join(err, c.Remove())
	}
	return c, nil
}

func (c *Cluster) initDataDir() error {
	if os.Geteuid() == 0 {
		owner, err := unprivilegedAccount()
		if err != nil {
			return err
		}
		c.Owner = owner
		if err := os.Chown(c.Dir, owner.UID, owner.GID); err != nil {
			return err
		}
	}
	secret := filepath.Join(c.Dir, "password")
	if err := os.WriteFile(secret, []byte(c.Password+"\n"), 0o644); err != nil {
		return err
	}
	// Not syncing what initdb writes is safe: a machine that stops takes the test with it.
	initdb := exec.Command(filepath.Join(c.Bin, "initdb"), "--pgdata", c.dataDir(), "--username", Admin, "--pwfile", secret,
		"--auth-local=trust", "--auth-host=scram-sha-256", "--encoding=UTF8", "--locale=C", "--no-sync", "--no-instructions")
	c.runAsOwner(initdb)
	initdb.Dir = c.Dir
	if out, err := initdb.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, out)
	}
	return nil
}

// unprivilegedAccount is the user that the server runs as when the tests run as root.
func unprivilegedAccount() (*system.Account, error) {
	for _, name := range []string{"postgres", "nobody"} {
		found, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.Atoi(found.Uid)
		if err != nil {
			return nil, err
		}
		gid, err := strconv.Atoi(found.Gid)
		if err != nil {
			return nil, err
		}
		return &system.Account{UID: uid, GID: gid}, nil
	}
	return nil, errors.New("there is neither a user postgres nor a user nobody to run the server as")
}

// runAsOwner has a command run as the cluster's owner.
func (c *Cluster) runAsOwner(command *exec.Cmd) {
	if c.Owner != nil {
		system.As(command, *c.Owner)
	}
}

func (c *Cluster) dataDir() string { return filepath.Join(c.Dir, "data") }

// Start starts the server, on the port it had before if it had one, and waits until it
// answers.
func (c *Cluster) Start() error {
	deadline := time.Now().Add(startStopTimeout)
	for {
		if c.Port == 0 {
			port, err := freePort()
			if err != nil {
				return err
			}
			c.Port = port
		}
		err := c.launch(deadline)
		if err == nil {
			return nil
		}
		// Killed servers leave shared memory behind until their last backend is gone,
		// and somebody else may have taken the port meanwhile.
		if time.Now().After(deadline) {
			return errors.Join(err, errors.New(c.Log()))
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func freePort() (int, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	port := listener.Addr().(*net.TCPAddr).Port
	return port, listener.Close()
}

func (c *Cluster) launch(deadline time.Time) error {
	log, err := os.OpenFile(filepath.Join(c.Dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	server := exec.Command(filepath.Join(c.Bin, "postgres"), "-D", c.dataDir(), "-k", c.Dir, "-p", strconv.Itoa(c.Port),
		"-c", "listen_addresses=127.0.0.1", "-c", "fsync=on", "-c", "max_connections=200", "-c", "log_statement=none",
		"-c", "unix_socket_permissions=0777")
	server.Stdout, server.Stderr, server.Dir = log, log, c.Dir
	c.runAsOwner(server)
	system.EndWithParent(server)
	started, exited := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread()
		err := server.Start()
		started <- err
		if err == nil {
			_ = server.Wait() // how it ended is in its log
		}
		close(exited)
	}()
	if err := <-started; err != nil {
		return err
	}
	c.process, c.exited = server.Process, exited
	return c.awaitReady(deadline)
}

func (c *Cluster) awaitReady(deadline time.Time) error {
	for {
		ctx, cancel := context.WithDeadline(context.Background(), deadline)
		conn, err := pgx.Connect(ctx, c.DSN("postgres", Admin))
		cancel()
		if err == nil {
			return conn.Close(context.Background())
		}
		select {
		case <-c.exited:
			return fmt.Errorf("the server ended: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			return err
		}
	}
}

// Kill ends the server as a crash would: no process of it has a moment to tidy up.
func (c *Cluster) Kill() { c.signal(syscall.SIGKILL) }

// Stop ends the server at once, without a checkpoint.
func (c *Cluster) Stop() { c.signal(syscall.SIGQUIT) }

func (c *Cluster) signal(signal os.Signal) {
	if c.process == nil {
		return
	}
	_ = c.process.Signal(signal) // it may be gone already
	select {
	case <-c.exited:
	case <-time.After(startStopTimeout):
		_ = c.process.Kill()
		<-c.exited
	}
	c.process = nil
}

// Remove stops the server and removes its folder.
func (c *Cluster) Remove() error {
	c.Stop()
	return os.RemoveAll(c.Dir)
}

// Log is the end of what the server wrote.
func (c *Cluster) Log() string {
	text, err := os.ReadFile(filepath.Join(c.Dir, "log"))
	if err != nil {
		return err.Error()
	}
	lines := bytes.Split(text, []byte{'\n'})
	return string(bytes.Join(lines[max(0, len(lines)-30):], []byte{'\n'}))
}

// DSN addresses a database over the Unix socket, as libpq spells it.
func (c *Cluster) DSN(database, role string) string {
	return strings.Join([]string{"host=" + c.Dir, "port=" + strconv.Itoa(c.Port), "dbname=" + database, "user=" + role}, " ")
}

// URL addresses a database over the Unix socket, as an operator names it.
func (c *Cluster) URL(database, role string) string {
	return fmt.Sprintf("postgres://%s@/%s?host=%s&port=%d", role, database, c.Dir, c.Port)
}
