//go:build unix

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// ServerCase is a case with a database of its own, installed, and the flags that name the
// Goal, the tenant and the server as the operator role reaches it, through ProxyPort if not 0.
type ServerCase struct {
	*pgtest.Database
	Goal, Operator string
	ProxyPort      int
}

// NewServerCase lays out a case in dir, and prepares its database.
func NewServerCase(t *testing.T, name, goal string) (c *ServerCase, dir string) {
	t.Helper()
	dir = fixture.Case(t, name)
	WriteFence(t, dir, goal) // its journal holds two transactions
	c = &ServerCase{Database: pgtest.New(t), Goal: goal}
	c.Operator = c.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: c.DSN(pgtest.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{c.Operator}})
	if err != nil {
		t.Fatal(err)
	}
	SavePassword(t, c.Database, c.Operator)
	return c, dir
}

// SavePassword adds a database and a role to the password file of the test process. Unlike a variable, that lets
// tests run in parallel.
func SavePassword(t *testing.T, db *pgtest.Database, role string) {
	t.Helper()
	file, err := os.OpenFile(os.Getenv("PGPASSFILE"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	clitest.Must(t, err)
	_, err = fmt.Fprintf(file, "*:*:%s:*:%s\n*:*:*:%s:%[2]s\n", db.Name, db.Password(), role)
	clitest.Must(t, err)
	clitest.Must(t, file.Close())
}

// URLForRole is the URL for a role; the password comes from PGPASSFILE.
func (c *ServerCase) URLForRole(role string) string {
	port := c.ProxyPort
	if port == 0 {
		port = c.Port()
	}
	u := url.URL{Scheme: "postgres", User: url.User(role), Host: "127.0.0.1:" + strconv.Itoa(port), Path: c.Name, RawQuery: "sslmode=disable"}
	return u.String()
}

// Flags name the Goal, its tenant and the server.
func (c *ServerCase) Flags(dir, tenant string) []string {
	return append(GoalFlags(dir, c.Goal), "--tenant="+tenant, "--postgres="+c.URLForRole(c.Operator), "--lock-timeout=5s")
}

// MoveArgs returns a command that has the server as its target.
func (c *ServerCase) MoveArgs(command string, tenant string, more ...string) []string {
	return append([]string{command, "--to", c.URLForRole(c.Operator), "--accept", "needs_service_runtime:" + tenant, "--owner", "ops", "--reason", "it is there"}, more...)
}

// Count describes the number of commits in the server, and the last cursor.
func (c *ServerCase) Count(t *testing.T) string {
	t.Helper()
	return c.Text(t, "SELECT count(*) || ' rows, last ' || max(cursor) FROM loopx_control_plane.authority_commits WHERE goal_id = $1", c.Goal)
}

// MigrateToServer takes the case's Goal to the server.
func (c *ServerCase) MigrateToServer(t *testing.T, g []string, tenant string) {
	t.Helper()
	PreviewAndExecute(t, 0, WithArgs(g, c.MoveArgs("freeze", tenant)...)...)
	for _, command := range []string{"import", "compare"} {
		PreviewAndExecute(t, 0, WithArgs(g, command)...)
	}
	PreviewAndExecute(t, 0, WithArgs(g, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
}

// AtHome makes a copy of a database stand for the database itself.
const AtHome = "UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()"

// Dump is the database as it is now, to stand in its place later.
func (c *ServerCase) Dump(t *testing.T) *ServerCase {
	t.Helper()
	copied, drop := c.Copy(t)
	t.Cleanup(drop)
	copied.Exec(t, AtHome)
	return &ServerCase{Database: copied, Goal: c.Goal, Operator: c.Operator}
}

// CommitTo commits on the server as whoever works on the Goal.
func (c *ServerCase) CommitTo(t *testing.T, operation string) {
	t.Helper()
	if err := c.Offer(t, operation); err != nil {
		t.Fatal(err)
	}
}

// store opens the Goal in the server as an agent does.
func (c *ServerCase) store(t *testing.T) authority.History {
	t.Helper()
	store, err := stores.Remembering().Open(t.Context(), driver.Ref{Kind: authority.KindPostgreSQL, Goal: c.Goal, Server: c.URLForRole(c.Operator), Tenant: "t1", Access: driver.AccessWrite})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// Lease commits a released lease of that epoch for a Todo of the Goal.
func (c *ServerCase) Lease(t *testing.T, operation string, epoch int) (todo string) {
	t.Helper()
	store := c.store(t)
	defer store.Close()
	now, err := store.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	next := head.Of(now.Projection)
	todo = next.Todos[0].TodoID
	next.Leases.Put(todo, fmt.Appendf(nil, `{"lease_epoch":%d,"status":"released","todo_id":"%s","version":%d}`, epoch, todo, epoch))
	_, err = store.Commit(t.Context(), authority.CommitRequest{Expected: now.Revision, OperationID: operation, Events: []byte("[]"), Projection: next.Spell(), Receipts: []byte("[]")})
	if err != nil {
		t.Fatal(err)
	}
	return todo
}

// Epochs are those of the leases in the server, by Todo.
func (c *ServerCase) Epochs(t *testing.T) map[string]int {
	t.Helper()
	store := c.store(t)
	defer store.Close()
	now, err := store.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var said struct {
		Leases []struct {
			Todo  string `json:"todo_id"`
			Epoch int    `json:"lease_epoch"`
		}
	}
	if err := json.Unmarshal(now.Projection, &said); err != nil {
		t.Fatal(err)
	}
	epochs := map[string]int{}
	for _, lease := range said.Leases {
		epochs[lease.Todo] = lease.Epoch
	}
	return epochs
}

// Offer is a commit that the server may refuse.
func (c *ServerCase) Offer(t *testing.T, operation string) error {
	t.Helper()
	store := c.store(t)
	defer store.Close()
	head, err := store.Load(t.Context())
	if errors.Is(err, authority.ErrMissing) {
		head.Projection, err = authority.Canonical(`{"todos":[]}`), nil
	}
	if err != nil {
		t.Fatal(err)
	}
	_, err = store.Commit(t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: operation, Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	return err
}

// GiveUp previews the rollback that gives up the server of MovedBehindProxy.
var GiveUp = []string{"rollback", "--accept", "server_lost:t1", "--owner", "ana", "--reason", "the provider deleted it"}

// WholeMove returns the cutover to the server.
func (c *ServerCase) WholeMove() []string {
	return append(c.MoveArgs("cutover", "t1"), "--max-stall", "1m", "--accept", "rehearsal_missing")
}

// MovedBehindProxy is a Goal of two commits that moved to a server and took two more, which this host has seen.
// lose makes the server unreachable.
func MovedBehindProxy(t *testing.T) (c *ServerCase, dir string, g []string, lose func()) {
	t.Helper()
	c, dir = NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	proxy := pgtest.NewProxy(t, c.Cluster, nil)
	c.ProxyPort = proxy.Port()
	g = c.Flags(dir, "t1")
	PreviewAndExecute(t, 0, WithArgs(g, c.WholeMove()...)...)
	c.CommitTo(t, "op-3")
	c.CommitTo(t, "op-4")
	RunJSON(t, 0, WithArgs(g, "status")...)
	return c, dir, g, func() { proxy.Close(); proxy.CutAll() }
}

// ServerURL names a database as an operator does, over the socket.
func ServerURL(d *pgtest.Database) string {
	return d.Cluster.Cluster.URL(d.Name, pgtest.Admin)
}

// PositionsMet are the positions that an operator was led out of.
var PositionsMet sync.Map

// RunAnyExit runs a line, whatever it ends with.
func (c *ServerCase) RunAnyExit(t *testing.T, line []string) (answer JSONResult, exit int) {
	t.Helper()
	got := Run(t, append([]string{"--output=json"}, line...)...)
	if err := json.Unmarshal([]byte(got.Stdout), &answer); err != nil {
		t.Fatalf("%v: %v\n%s%s", line, err, got.Stdout, got.Stderr)
	}
	t.Logf("$ %s\n%d %s %s", strings.Join(line, " "), got.Exit, answer.ReasonCode, answer.Sentence)
	if at := answer.Facts.Position; at != "" {
		PositionsMet.Store(at, true)
	}
	return answer, got.Exit
}
