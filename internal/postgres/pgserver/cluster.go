// Package pgserver starts a private PostgreSQL server for the tests (package pgtest) and the demo. The server has its
// own cluster in a temporary folder, listens on a Unix socket and a random loopback port, has fsync on, and does not
// run as root. Remove stops it, and so does the kernel when this process dies.
package pgserver

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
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
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Admin is the superuser of every cluster.
const Admin = "loopx_admin"

// startStopTimeout is how long a server may take to start or to stop.
const startStopTimeout = 30 * time.Second

// Cluster is one server. A caller that prepares a data folder itself can fill in the fields and call Start.
type Cluster struct {
	Bin      string          // the folder of the server's programs
	Dir      string          // holds the data, the log and the Unix socket, which needs no password
	Port     int             // on 127.0.0.1; chosen by Start when it is 0
	Password string          // of the superuser
	Owner    *system.Account // the user that the server runs as; nil for the current user

	dataHome string // holds the data in place of Dir, unless it is empty
	process  *os.Process
	exited   chan struct{}
}

// Programs returns the folder that has initdb and postgres, or "" if there is none.
func Programs() string {
	if named := os.Getenv("LOOPX_MIGRATE_PG_BIN"); named != "" {
		named, _ = pathname.ExpandTyped(named)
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

// majorVersion extracts 15 from /usr/lib/postgresql/15/bin/postgres.
func majorVersion(path string) int {
	n, _ := strconv.Atoi(filepath.Base(filepath.Dir(filepath.Dir(path))))
	return n
}

// tempParentDir returns the temporary directory, or /tmp if the server's user cannot enter it or its path
// is too long for a Unix socket.
func tempParentDir() string {
	dir := os.TempDir()
	if info, err := os.Stat(dir); err == nil && info.Mode().Perm() == 0o777 && len(dir) <= 60 {
		return dir
	}
	return "/tmp"
}

// New creates a cluster with the programs in the folder bin, and starts it.
func New(bin string) (*Cluster, error) { return NewIn(bin, "") }

// NewIn is New with the data in a new folder below the absolute path parent, unless that is empty. The socket stays in
// the temporary folder, because its path must be short.
func NewIn(bin, parent string) (*Cluster, error) {
	dir, err := os.MkdirTemp(tempParentDir(), "lmpg")
	if err != nil {
		return nil, err
	}
	c := &Cluster{Bin: bin, Dir: dir, Password: rand.Text()}
	if err := c.initDataDir(parent); err != nil {
		return nil, errors.Join(err, c.Remove())
	}
	if err := c.Start(); err != nil {
		return nil, errors.Join(err, c.Remove())
	}
	return c, nil
}

func (c *Cluster) initDataDir(parent string) error {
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
	if err := c.makeDataHome(parent); err != nil {
		return err
	}
	secret := filepath.Join(c.Dir, "password")
	if err := os.WriteFile(secret, []byte(c.Password+"\n"), 0o644); err != nil {
		return err
	}
	// initdb need not sync: a crash of the machine ends the test anyway.
	initdb := exec.Command(filepath.Join(c.Bin, "initdb"), "--pgdata", c.dataDir(), "--username", Admin, "--pwfile", secret,
		"--auth-local=trust", "--auth-host=scram-sha-256", "--encoding=UTF8", "--locale=C", "--no-sync", "--no-instructions")
	c.prepareCommand(initdb)
	initdb.Dir = c.Dir
	if out, err := initdb.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, out)
	}
	return nil
}

// ErrFolderClosed says that the server's user has no access to the folder that was chosen for its data.
var ErrFolderClosed = errors.New("PostgreSQL does not run as root, and its own user may not enter that folder")

func (c *Cluster) makeDataHome(parent string) (err error) {
	if parent == "" {
		return nil
	}
	if c.dataHome, err = os.MkdirTemp(parent, "lmpg-data"); err != nil || c.Owner == nil {
		return err
	}
	if err := os.Lchown(c.dataHome, c.Owner.UID, c.Owner.GID); err != nil {
		return err
	}
	enter := exec.Command(filepath.Join(c.Bin, "initdb"), "--version")
	c.prepareCommand(enter)
	enter.Dir = c.dataHome
	if errors.Is(enter.Run(), fs.ErrPermission) { // initdb itself reports any other failure
		return ErrFolderClosed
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

// prepareCommand sets a command to run as the cluster's owner, and in the C locale: on macOS the server does not start
// without a valid one.
func (c *Cluster) prepareCommand(command *exec.Cmd) {
	command.Env = append(Environ(), "LC_ALL=C")
	if c.Owner != nil {
		system.As(command, *c.Owner)
	}
}

func (c *Cluster) dataDir() string { return filepath.Join(cmp.Or(c.dataHome, c.Dir), "data") }

// Start starts the server, on the port it had before if it had one, and waits until it
// answers.
func (c *Cluster) Start() error {
	if err := os.WriteFile(c.serviceFile(), []byte(privateService), 0o644); err != nil {
		return err
	}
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
		// Retry: a killed server's shared memory remains until its last backend exits, and another
		// process may have taken the port meanwhile.
		if isPermanent(err) || time.Now().After(deadline) {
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
	c.prepareCommand(server)
	system.EndWithParent(server)
	started, exited := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread()
		err := server.Start()
		started <- err
		if err == nil {
			_ = server.Wait() // the log says how it ended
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
		conn, err := pgx.Connect(ctx, c.IsolatedURL("postgres", Admin))
		cancel()
		if err == nil {
			return conn.Close(context.Background())
		}
		select {
		case <-c.exited:
			return fmt.Errorf("the server ended: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
		if isPermanent(err) || time.Now().After(deadline) {
			return err
		}
	}
}

// isPermanent reports whether a connection failed for a reason that waiting does not change.
func isPermanent(err error) bool {
	const insufficientResources, operatorIntervention = "53", "57" // the second includes "starting up"
	if refusal, is := errors.AsType[*pgconn.PgError](err); is {
		return !strings.HasPrefix(refusal.Code, insufficientResources) && !strings.HasPrefix(refusal.Code, operatorIntervention)
	}
	_, isMalformed := errors.AsType[*pgconn.ParseConfigError](err)
	return isMalformed
}

// Kill ends the server with SIGKILL, as a crash would, so that it cannot clean up.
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
	return errors.Join(os.RemoveAll(c.dataHome), os.RemoveAll(c.Dir))
}

// Log returns the last lines of the server's log.
func (c *Cluster) Log() string {
	text, err := os.ReadFile(filepath.Join(c.Dir, "log"))
	if err != nil {
		return err.Error()
	}
	lines := bytes.Split(text, []byte{'\n'})
	return string(bytes.Join(lines[max(0, len(lines)-30):], []byte{'\n'}))
}

// DSN returns a keyword/value connection string for a database, over the Unix socket.
func (c *Cluster) DSN(database, role string) string {
	return strings.Join([]string{"host=" + c.Dir, "port=" + strconv.Itoa(c.Port), "dbname=" + database, "user=" + role}, " ")
}

// URL returns a postgres:// URL for a database, over the Unix socket.
func (c *Cluster) URL(database, role string) string {
	return fmt.Sprintf("postgres://%s@/%s?host=%s&port=%d", role, database, c.Dir, c.Port)
}
