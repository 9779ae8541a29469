//go:build interop && linux

package interop

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// sharedServer is a server that takes TCP connections only with TLS and a password. It has the manual's three
// roles. Password is the operator's.
type sharedServer struct {
	*pgtest.Database
	owner, operator, agents string // URLs without the password
}

func newSharedServer(t testing.TB, format string) *sharedServer {
	t.Helper()
	cluster, err := pgserver.New(pgserver.Programs())
	clitest.Must(t, err)
	t.Cleanup(func() { clitest.Must(t, cluster.Remove()) })
	s := &sharedServer{Database: &pgtest.Database{Cluster: &pgtest.Cluster{Cluster: cluster}, Name: "postgres"}}
	certificate := s.requireTLS(t)
	owner, operator := addRole(t, s.Database, "owner", ownersPassword), s.Role(t, "operator")
	agents := addRole(t, s.Database, "agents", agentsPassword)
	s.Exec(t, "ALTER DATABASE "+s.Name+" OWNER TO "+owner)
	at := fmt.Sprintf("@127.0.0.1:%d/postgres?sslmode=verify-full&sslrootcert=%s", s.Port(), certificate)
	s.owner, s.operator, s.agents = "postgres://"+owner+at, "postgres://"+operator+at, "postgres://"+agents+at
	testHost(t).With("PGPASSWORD="+ownersPassword).Run(program(t, built), "--postgres", s.owner,
		"pg", "install", "--store-format", format, "--yes",
		"--operator-role", operator, "--runtime-role", agents, "--bind", agents+"=acme").OK(t)
	if got := s.Text(t, "SELECT schema_version FROM loopx_control_plane.authority_store_metadata"); !strings.HasSuffix(got, format) {
		t.Fatalf("the database has the format %s, want %s", got, format)
	}
	return s
}

// passwordFor returns the password of one of the server's URLs.
func (s *sharedServer) passwordFor(url string) string {
	switch url {
	case s.owner:
		return ownersPassword
	case s.agents:
		return agentsPassword
	}
	return s.Password()
}

// requireTLS returns the path of the server's certificate.
func (s *sharedServer) requireTLS(t testing.TB) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	clitest.Must(t, err)
	template := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	clitest.Must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	clitest.Must(t, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})
	for name, content := range map[string][]byte{
		"server.crt": certificate, "server.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		"pg_hba.conf": []byte("local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n"),
	} {
		path := filepath.Join(s.Dir, "data", name)
		clitest.Must(t, os.WriteFile(path, content, 0o600))
		if s.Owner != nil {
			clitest.Must(t, os.Chown(path, s.Owner.UID, s.Owner.GID))
		}
	}
	s.Exec(t, "ALTER SYSTEM SET ssl = on", "SELECT pg_reload_conf()")
	clitest.Await(t, "TLS is on", func() bool { return s.Text(t, "SHOW ssl") == "on" })
	path := filepath.Join(publicDir(t), "root.crt")
	clitest.Must(t, os.WriteFile(path, certificate, 0o644))
	return path
}

// publicDir is a directory that other users can enter, with a name short enough for sockets.
func publicDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "lmgw")
	clitest.Must(t, err)
	clitest.Must(t, os.Chmod(dir, 0o755))
	t.Cleanup(func() {
		for _, process := range processes() { // LoopX's background process would create it again
			var pid int
			environ, _ := os.ReadFile(filepath.Join(process, "environ")) // it may have ended
			if _, err := fmt.Sscan(filepath.Base(process), &pid); err == nil && strings.Contains(string(environ), "HOME="+dir+"\x00") {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		clitest.Must(t, os.RemoveAll(dir))
	})
	return dir
}

// host is a Goal with a home, a temporary directory and possibly a network of its own.
type host struct {
	goal
	server  *sharedServer
	release string // the LoopX program
	home    string
	env     []string
	enter   []string // runs a command on this host
	agent   []string // runs a command with access to PostgreSQL
}

func newHost(g goal, s *sharedServer) *host {
	h := &host{goal: g, server: s, release: installed.loopx, home: publicDir(g.t)}
	h.env = []string{"HOME=" + h.home, "TMPDIR=" + h.home, "LOOPX_MIGRATE_HOST_ID=" + h.home, "LOOPX_EFFECT_RUNTIME_IDLE_MS=300000"}
	if h.agent = []string{program(g.t, built), "exec", "--"}; s != nil {
		h.agent = h.connected(s.agents, "exec", "--")
	}
	return h
}

// connected is a command of this program with a database credential.
func (h *host) connected(url string, words ...string) []string {
	password := "PGPASSWORD=" + h.server.passwordFor(url)
	return append([]string{"env", password, program(h.t, built), "--postgres", url}, words...)
}

// connectAgents saves the agents' password, which serves no other role, and gives the hook their URL. The host's LoopX
// must be a private one.
func (h *host) connectAgents() {
	h.t.Helper()
	line, _ := pgurl.PasswordLine(h.server.agents)
	clitest.Must(h.t, os.WriteFile(filepath.Join(h.home, ".pgpass"), []byte(line+agentsPassword+"\n"), 0o600))
	hook := []string{"--output=json", "--loopx", h.release, "hook", "--yes", "--postgres", h.server.agents}
	h.start([]string{program(h.t, built)}, hook).WaitJSON().OK(h.t)
}

func (h *host) start(parts ...[]string) *clitest.Process {
	h.t.Helper()
	return testHost(h.t).With(h.env...).Start(slices.Concat(h.enter, slices.Concat(parts...))...)
}

func (h *host) startAgent(words ...string) *clitest.Process {
	h.t.Helper()
	return h.start(h.agent, h.releaseArgv(h.release, words...))
}

func (h *host) asAgent(words ...string) clitest.Result {
	h.t.Helper()
	return h.startAgent(words...).WaitJSON()
}

func (h *host) plainLoopX(words ...string) clitest.Result {
	h.t.Helper()
	return h.start(h.releaseArgv(h.release, words...)).WaitJSON()
}

func (h *host) migrateAsOperator(words ...string) clitest.Result {
	h.t.Helper()
	return h.start(h.connected(h.server.operator, "--registry", h.registry(), "--goal-id", goalID, "--tenant=acme", "--loopx", h.release, "--output=json", lockWait), words).WaitJSON()
}

// execute previews a command, accepts its holds and runs it.
func (h *host) execute(words ...string) clitest.Result {
	h.t.Helper()
	password := []string{"env", "PGPASSWORD=" + h.server.Password()}
	a := h.migrateAsOperator(words...)
	if a.Exit == 3 {
		a = h.start(password, a.NextAccepted(h.t)).WaitJSON()
	}
	return h.start(password, a.OK(h.t).Next(h.t)).WaitJSON().OK(h.t)
}

func (h *host) moveToServer(flags ...string) clitest.Result {
	h.t.Helper()
	return h.execute(append([]string{"cutover", "--to", h.server.operator, "--max-stall=5m"}, flags...)...)
}

// startService starts a gateway, and gives agents the environment that it prints.
func (h *host) startService() *clitest.Process {
	h.t.Helper()
	service := h.start(h.connected(h.server.agents, "gateway", "--output=json", "--registry", h.registry()))
	service.AwaitText("listening")
	variables := h.start([]string{program(h.t, built), "gateway", "--print-env", "--output=json"}).WaitJSON().OK(h.t).Str("facts", "environment")
	h.agent = []string{"sh", "-ac", variables + `exec "$@"`, "agent"}
	return service
}

// isolate gives the host a network namespace from which only the server can be reached.
func (h *host) isolate() *host {
	h.t.Helper()
	address := fmt.Sprint("127.0.0.1:", h.server.Port())
	if listener := h.ownNetwork(address); listener != nil {
		go func() {
			for inside, err := listener.Accept(); err == nil; inside, err = listener.Accept() {
				go relayTo(address, inside)
			}
		}()
	}
	return h
}

// ownNetwork gives the host a network namespace and listens there. The short form also runs
// without the privilege for that, and then gets nil.
func (h *host) ownNetwork(address string) net.Listener {
	h.t.Helper()
	var listener net.Listener
	ready := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread and its namespace end with the test
		err := enterNewNetwork()
		if err == nil {
			h.enter = []string{"nsenter", fmt.Sprintf("--net=/proc/%d/task/%d/ns/net", os.Getpid(), unix.Gettid())}
			listener, err = net.Listen("tcp", address)
		}
		ready <- err
		<-h.t.Context().Done()
	}()
	err := <-ready
	if errors.Is(err, os.ErrPermission) && !fixture.Long() {
		h.t.Log("the hosts share a network namespace:", err)
		return nil
	}
	clitest.Must(h.t, err)
	h.t.Cleanup(func() { clitest.Must(h.t, listener.Close()) })
	return listener
}

func enterNewNetwork() error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	return errors.Join(unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback), unix.Close(fd))
}

// relayTo passes a failure of either end on as a closed connection.
func relayTo(address string, inside net.Conn) {
	defer func() { _ = inside.Close() }()
	outside, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(outside, inside)
		_ = outside.Close()
	}()
	_, _ = io.Copy(inside, outside)
}

func addTodo(operation string, flags ...string) []string {
	return append([]string{"todo", "add", "--role", "agent", "--text", "[P2] Work for " + operation, "--operation-id", operation}, flags...)
}
