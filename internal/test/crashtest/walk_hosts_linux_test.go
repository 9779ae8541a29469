//go:build faultinject

package crashtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// walkMachine is a home with a project and a runtime root.
type walkMachine struct {
	*crashGoal
	name string
	host clitest.Host
	// seenEpoch is the highest lease epoch that commands have seen here.
	seenEpoch int
}

func (w *walk) newMachine(name string) *walkMachine {
	host := clitest.New(w.t).With("LOOPX_MIGRATE_HOST_ID="+name, "LOOPX_MIGRATE_LOOPX=none", "GOGC=off")
	host.Dir = filepath.Join(host.Home, "bakery")
	clitest.Must(w.t, os.Mkdir(host.Dir, 0o700))
	world := observer{t: w.t, root: filepath.Join(host.Home, ".loopx"), files: true}
	return &walkMachine{crashGoal: &crashGoal{t: w.t, world: world}, name: name, host: host}
}

const walkStateFile = ".codex/goals/" + fixture.HistoryGoal + "/ACTIVE_GOAL_STATE.md"

func (m *walkMachine) stateFile() string { return filepath.Join(m.host.Dir, walkStateFile) }

func (m *walkMachine) leaseFile() string { return filepath.Join(m.world.leases(), "todo_oven.json") }

func (m *walkMachine) read(path string) string { return string(operator{t: m.t}.read(path)) }

func (m *walkMachine) registerGoal(state string) {
	e2e.WriteFile(m.t, filepath.Join(m.host.Dir, ".loopx", "registry.json"), fmt.Appendf(nil,
		`{"schema_version":"0.1","common_runtime_root":%q,"goals":[{"id":%q,"status":"active","repo":%q,"state_file":%q,`+
			`"coordination":{"registered_agents":["ana"],"agent_model":"peer_v1"}}]}`, m.world.root, fixture.HistoryGoal, m.host.Dir, walkStateFile))
	e2e.WriteFile(m.t, m.stateFile(), []byte(state))
	clitest.Must(m.t, os.MkdirAll(m.world.root, 0o700))
}

// releasedLease returns the only lease that the agents of a walk take.
func releasedLease(epoch int) []byte {
	return fmt.Appendf(nil, `{"schema_version":"task_lease_v0","goal_id":%q,"todo_id":"todo_oven","owner":"ana","idempotency_key":"run-%d",`+
		`"write_scopes":["oven"],"acquire_ttl_seconds":3600,"version":%d,"lease_epoch":%[2]d,"acquired_at":"2025-11-30T12:00:00Z",`+
		`"updated_at":"2025-11-30T12:00:00Z","expires_at":"2025-11-30T13:00:00Z","status":"released"}`, fixture.HistoryGoal, epoch, 2*epoch)
}

var leaseEpochMember = regexp.MustCompile(`"lease_epoch": ?(\d+)`)

// leaseEpochIn returns the epoch of that lease in a head or a lease file.
func leaseEpochIn(t *testing.T, text string) int {
	t.Helper()
	found := leaseEpochMember.FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("the lease is missing from %s", text)
	}
	return parseNumber(t, found[1])
}

// writeMarkdown adds a Todo to the Markdown files, and raises the lease's epoch.
func (m *walkMachine) writeMarkdown(id string) {
	const next = "- [ ] [P0] Fix the oven timer"
	row := "- [ ] Bake " + id + "\n  <!-- loopx:todo todo_id=" + id + " status=open task_class=advancement_task -->\n"
	e2e.WriteFile(m.t, m.stateFile(), []byte(strings.Replace(m.read(m.stateFile()), next, row+next, 1)))
	e2e.WriteFile(m.t, m.leaseFile(), releasedLease(leaseEpochIn(m.t, m.read(m.leaseFile()))+1))
}

// commitWork does the same in a store. The Todo's id is also the operation's.
func commitWork(t *testing.T, at observer, kind, id string) {
	t.Helper()
	store := at.openStore(kind)
	defer store.Close()
	now, err := store.Load(t.Context())
	clitest.Must(t, err)
	grown, err := withTodo(now.Projection, id)
	clitest.Must(t, err)
	var head, lease map[string]any
	clitest.Must(t, json.Unmarshal(grown, &head))
	clitest.Must(t, json.Unmarshal(releasedLease(leaseEpochIn(t, string(now.Projection))+1), &lease))
	head["leases"] = []any{lease}
	_, err = store.Commit(t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: id, Events: []byte("[]"),
		Projection: fixture.Canonical(head), Receipts: fmt.Appendf(nil, `[{"todo_id":%q}]`, id)})
	clitest.Must(t, err)
}

// walkServer is a database. The owners' machines reach it as an operator through a link, which can be cut.
type walkServer struct {
	*remoteServer
	name, role, identity string
	down, denies         bool

	hadGoal   bool         // it has been the authority
	work      []string     // the Todos that agents had added when it last took writes
	givenUpBy *walkMachine // nil again once it is closed, or is the authority
	leftBy    *walkMachine // the machine that moved the Goal out, until the owner gives that copy up
}

// server returns a database, and creates it on first use.
func (w *walk) server(name string) *walkServer {
	if s := w.servers[name]; s != nil {
		return s
	}
	dir, err := os.MkdirTemp("", "link") // a socket's path must be short
	clitest.Must(w.t, err)
	w.t.Cleanup(func() { clitest.Must(w.t, os.RemoveAll(dir)) })
	s := &walkServer{remoteServer: &remoteServer{Database: pgtest.New(w.t), t: w.t, link: filepath.Join(dir, name)}, name: name}
	s.role = s.Role(w.t, "operator")
	s.url = s.urlFor(s.role)
	s.connect()
	identity := pgstore.NewIdentity()
	_, err = pgstore.Install(w.t.Context(), pgstore.Server{DSN: s.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: identity, Operators: []string{s.role}})
	clitest.Must(w.t, err)
	s.identity = string(identity)
	w.servers[name] = s
	return s
}

func (w *walk) usedServers() (servers []*walkServer) {
	for _, name := range slices.Sorted(maps.Keys(w.servers)) {
		servers = append(servers, w.servers[name])
	}
	return servers
}

func (s *walkServer) urlFor(role string) string {
	return fmt.Sprintf("postgres://%s@/%s?host=%s&port=%d", role, s.Name, url.QueryEscape(s.link), s.Port())
}

func (s *walkServer) observer() observer { return observer{t: s.t, database: s.Database} }

func (s *walkServer) answers() bool { return !s.down && !s.denies }

func (s *walkServer) hasReturned() bool { return s.givenUpBy != nil && s.answers() }

func (s *walkServer) bringUp() {
	if s.down {
		s.connect()
	}
	if s.denies {
		s.administer("ALTER ROLE " + s.role + " LOGIN")
	}
	s.down, s.denies = false, false
}

// selectedServer returns the database that a machine's selector names, or nil.
func (w *walk) selectedServer(m *walkMachine) *walkServer {
	selector, _ := os.ReadFile(m.world.selector()) // a missing selector names none
	for _, s := range w.servers {
		if strings.Contains(string(selector), `"`+s.identity+`"`) {
			return s
		}
	}
	return nil
}

// writableStore names the store to which a machine's agents can write now, or returns "".
func (w *walk) writableStore(m *walkMachine) string {
	if _, err := os.Stat(m.stateFile()); err != nil {
		return "" // the Goal has never been here
	}
	world, s := m.world, w.selectedServer(m)
	if s != nil && s.answers() {
		world.database = s.Database
	}
	kind := world.writable()
	if kind == "postgresql" {
		return s.name
	}
	return kind
}

// storeContent is what the agents of a walk have left in a store.
type storeContent struct {
	work, operations []string
	epoch            int
}

const workPrefix = "todo_w"

func (w *walk) readStore(name string) storeContent {
	m, kind, world := w.owner, name, w.owner.world
	onlyWork := func(ids []string) []string {
		return slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, workPrefix) })
	}
	var committed []string
	switch s := w.servers[name]; {
	case name == "legacy":
		return storeContent{work: onlyWork(todosOf(m.read(m.stateFile()))), epoch: leaseEpochIn(w.t, m.read(m.leaseFile()))}
	case s != nil:
		kind, world = "postgresql", s.observer()
		committed = world.rows()
	default:
		committed = operations(w.t, world.path(kind))
	}
	store := world.openStore(kind)
	defer store.Close()
	head, err := store.Load(w.t.Context())
	clitest.Must(w.t, err)
	text := string(head.Projection)
	return storeContent{work: onlyWork(todosInHead(w.t, text)), operations: committed, epoch: leaseEpochIn(w.t, text)}
}
