//go:build interop && cluster && linux

package interop

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// patroni is a cluster of two nodes with etcd and HAProxy, all on the loopback. Its standby is synchronous, and its
// clients need TLS.
type patroni struct {
	t       *testing.T
	servers clitest.Host // the account that runs them
	nodes   [2]*patroniNode
	haproxy int    // the port that leads to the primary
	ca      string // the file of the nodes' certificate
}

type patroniNode struct {
	*pgtest.Cluster
	name    string
	api     int
	manager *clitest.Process
}

// leaderLease is Patroni's ttl in seconds, the lowest that its later releases allow.
const leaderLease = 20

func startPatroni(t *testing.T) *patroni {
	t.Helper()
	for _, program := range []string{"patroni", "etcd", "haproxy"} {
		_, err := exec.LookPath(program)
		require.NoError(t, err, "the cluster needs Debian's packages patroni, python3-etcd, etcd-server and haproxy")
	}
	bin, password := pgserver.Programs(), rand.Text()
	require.NotEmpty(t, bin, "the cluster needs Debian's package postgresql")
	p := &patroni{t: t, haproxy: findFreePort(t)}
	p.servers = clitest.Host{T: t, Home: publicDir(t), Bare: true, CombineOutput: true, Timeout: patience}
	p.servers.Env = []string{"PATH=" + os.Getenv("PATH"), runMark + "=" + os.Getenv(runMark)}
	if os.Geteuid() == 0 { // PostgreSQL does not run as root
		const nobody = 65534
		require.NoError(t, os.Chown(p.servers.Home, nobody, nobody))
		p.servers.Attr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	p.installCertificate()
	etcd := p.startEtcd()
	for i := range p.nodes {
		server := &pgserver.Cluster{Bin: bin, Dir: p.servers.Home, Port: findFreePort(t), Password: password}
		node := &patroniNode{Cluster: &pgtest.Cluster{Cluster: server}, name: fmt.Sprint("node", i), api: findFreePort(t)}
		p.nodes[i] = node
		p.writeFile(node.name+".yml", node.configure(etcd))
		p.start(node)
		t.Cleanup(func() {
			p.signal(node, syscall.SIGKILL)
			if t.Failed() {
				log := node.manager.Stdout()
				t.Logf("the end of the log of %s:\n%s", node.name, log[max(0, len(log)-2000):])
			}
		})
		p.await("the first node leads", func() bool { return p.nodes[0].has("primary") })
	}
	p.startHAProxy()
	p.awaitStandby()
	return p
}

func findFreePort(t *testing.T) int {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port
}

func (p *patroni) writeFile(name, text string) {
	require.NoError(p.t, os.WriteFile(filepath.Join(p.servers.Home, name), []byte(text), 0o644))
}

// installCertificate has the servers' account write the key, since PostgreSQL reads no other's.
func (p *patroni) installCertificate() {
	var key string
	p.ca, key = pgtest.Certificate(p.t, "cluster")
	for name, path := range map[string]string{"server.crt": p.ca, "server.key": key} {
		text, err := os.ReadFile(path)
		require.NoError(p.t, err)
		p.servers.With("TEXT=" + string(text)).Sh(`umask 077 && printf %s "$TEXT" > ` + name)
	}
}

// await asks less often than clitest.Await, since each question costs the servers a connection.
func (p *patroni) await(what string, holds func() bool) {
	p.t.Helper()
	clitest.Await(p.t, what, func() bool {
		isDone := holds()
		if !isDone {
			time.Sleep(200 * time.Millisecond)
		}
		return isDone
	})
}

func (p *patroni) startEtcd() (address string) {
	address = fmt.Sprint("127.0.0.1:", findFreePort(p.t))
	peers := fmt.Sprint("http://127.0.0.1:", findFreePort(p.t))
	p.servers.Start("etcd", "--data-dir", "etcd", "--initial-cluster", "default="+peers,
		"--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers).AwaitText("ready to serve")
	return address
}

func (n *patroniNode) configure(etcd string) string {
	return fmt.Sprintf(`
scope: shop
name: %[1]s
log: {level: ERROR}
restapi: {listen: "127.0.0.1:%[2]d", connect_address: "127.0.0.1:%[2]d"}
etcd3: {host: "%[3]s"}
watchdog: {mode: "off"}
bootstrap:
  dcs:
    ttl: %[4]d
    loop_wait: 2
    retry_timeout: 8
    synchronous_mode: true
    maximum_lag_on_failover: 1073741824
    postgresql: {use_pg_rewind: true, parameters: {wal_receiver_timeout: 0, shared_buffers: 16MB}}
  initdb: [data-checksums, no-sync, {encoding: UTF8}, {locale: C}]
postgresql:
  listen: "127.0.0.1:%[5]d"
  connect_address: "127.0.0.1:%[5]d"
  bin_dir: %[6]s
  data_dir: %[7]s/%[1]s
  pgpass: %[7]s/%[1]s.pgpass
  basebackup: {checkpoint: fast}
  remove_data_directory_on_rewind_failure: true
  parameters:
    unix_socket_directories: %[7]s
    ssl: "on"
    ssl_cert_file: %[7]s/server.crt
    ssl_key_file: %[7]s/server.key
  pg_hba:
    - local all all trust
    - hostssl all all 127.0.0.1/32 scram-sha-256
    - host replication all 127.0.0.1/32 scram-sha-256
  authentication:
    superuser: {username: %[8]s, password: "%[9]s"}
    replication: {username: replicator, password: "%[9]s"}
`, n.name, n.api, etcd, leaderLease, n.Port(), n.Bin, n.Dir, pgtest.Admin, n.Password())
}

// startHAProxy follows the example that comes with Patroni, with quicker checks.
func (p *patroni) startHAProxy() {
	text := fmt.Sprintf(`
defaults
  mode tcp
  timeout connect 4s
  timeout client 30m
  timeout server 30m
  timeout check 5s
listen primary
  bind 127.0.0.1:%d
  option httpchk GET /primary
  default-server inter 1s fall 3 rise 1 on-marked-down shutdown-sessions
`, p.haproxy)
	for _, node := range p.nodes {
		text += fmt.Sprintf("  server %s 127.0.0.1:%d check port %d\n", node.name, node.Port(), node.api)
	}
	p.writeFile("haproxy.cfg", text)
	p.servers.Start("haproxy", "-db", "-n", "200", "-f", "haproxy.cfg").AwaitText("node1 is DOWN")
}

func (p *patroni) start(node *patroniNode) {
	node.manager = p.servers.Start("patroni", node.name+".yml")
}

// signal reaches all of a node's processes, as a power cut or a frozen machine does.
func (p *patroni) signal(node *patroniNode, signal syscall.Signal) {
	if !node.manager.HasEnded() {
		node.manager.Signal(signal)
	}
	data := filepath.Join(node.Dir, node.name)
	text, _ := os.ReadFile(filepath.Join(data, "postmaster.pid")) // a server that is down has none
	postmaster, _, _ := strings.Cut(string(text), "\n")
	if folder, _ := os.Readlink("/proc/" + postmaster + "/cwd"); folder != data {
		return
	}
	send := func(id string, signal syscall.Signal) {
		pid, err := strconv.Atoi(id)
		require.NoError(p.t, err)
		_ = syscall.Kill(pid, signal) // a backend may have ended
	}
	send(postmaster, syscall.SIGSTOP) // so that it starts no further child
	others, err := filepath.Glob("/proc/[0-9]*")
	require.NoError(p.t, err)
	for _, process := range others {
		if folder, _ := os.Readlink(process + "/cwd"); folder == data {
			send(filepath.Base(process), signal)
		}
	}
}

// call sends a request to the node's Patroni. The status is 0 if that does not answer.
func (n *patroniNode) call(method, path string, body any, limit time.Duration) (status int, answer string) {
	text, _ := json.Marshal(body) // only maps of strings and truth values
	url := fmt.Sprintf("http://127.0.0.1:%d/%s", n.api, path)
	request, _ := http.NewRequest(method, url, strings.NewReader(string(text))) // the URL is valid
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: limit}
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ = io.ReadAll(response.Body) // it only explains a failure
	return response.StatusCode, string(text)
}

// has reports whether Patroni gives the node a role, such as primary or synchronous.
func (n *patroniNode) has(role string) bool {
	status, _ := n.call(http.MethodGet, role, nil, 2*time.Second)
	return status == http.StatusOK
}

// takesWrites asks the server itself.
func (n *patroniNode) takesWrites() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, n.DSN("postgres", pgtest.Admin)+" target_session_attrs=read-write")
	return err == nil && conn.Close(ctx) == nil
}

func (n *patroniNode) maintenanceDatabase() *pgtest.Database {
	return &pgtest.Database{Cluster: n.Cluster, Name: "postgres"}
}

// awaitStandby waits until a failover would lose nothing.
func (p *patroni) awaitStandby() (primary, standby *patroniNode) {
	p.t.Helper()
	p.await("the cluster has a synchronous standby", func() bool {
		primary, standby = p.nodes[0], p.nodes[1]
		if !primary.has("primary") {
			primary, standby = standby, primary
		}
		return primary.has("primary") && standby.has("synchronous")
	})
	return primary, standby
}

// switchOver returns when the primary takes no more writes.
func (p *patroni) switchOver(primary, standby *patroniNode) {
	p.t.Helper()
	go primary.call(http.MethodPost, "switchover",
		map[string]string{"leader": primary.name, "candidate": standby.name}, patience)
	p.await("the primary steps down", func() bool { return !primary.takesWrites() })
}

// replace starts a failed node again. It is killed first, as by a watchdog, so that it is never a second primary.
func (p *patroni) replace(node *patroniNode) {
	p.signal(node, syscall.SIGKILL)
	node.manager.Kill()
	// The killed postmaster may stay a zombie, which a new one would take for a running server.
	locks := []string{node.name + "/postmaster.pid", fmt.Sprintf(".s.PGSQL.%d.lock", node.Port())}
	p.servers.Sh("rm -f " + strings.Join(locks, " "))
	p.start(node)
}

// stopReplication lets the primary acknowledge commits that its standby never gets.
func (p *patroni) stopReplication(primary *patroniNode) {
	p.t.Helper()
	status, answer := primary.call(http.MethodPatch, "config", map[string]bool{"synchronous_mode": false}, patience)
	require.Equal(p.t, http.StatusOK, status, answer)
	db := primary.maintenanceDatabase()
	p.await("commits wait for no standby", func() bool { return db.Text(p.t, "SHOW synchronous_standby_names") == "" })
	p.stallStandby(primary)
}

// stallStandby stops the sending of the log. The standby stays connected, so Patroni does not replace it.
func (p *patroni) stallStandby(primary *patroniNode) {
	p.t.Helper()
	sender, err := strconv.Atoi(primary.maintenanceDatabase().Text(p.t, "SELECT pid::text FROM pg_stat_replication"))
	require.NoError(p.t, err)
	require.NoError(p.t, syscall.Kill(sender, syscall.SIGSTOP))
}
