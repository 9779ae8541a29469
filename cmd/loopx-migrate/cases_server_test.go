package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// serverCase is a case with a database of its own, installed, and the flags that name the
// Goal, the tenant and the server as the operator role reaches it, through port if not 0.
type serverCase struct {
	*pgtest.Database
	goal, operator string
	port           int
}

func newServerCase(t *testing.T, name, goal string) (c *serverCase, dir string) {
	t.Helper()
	dir = fixture.Case(t, name)
	writeFence(t, dir, goal) // its journal holds two transactions
	c = &serverCase{Database: pgtest.New(t), goal: goal}
	c.operator = c.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: c.DSN(pgtest.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{c.operator}})
	if err != nil {
		t.Fatal(err)
	}
	savePassword(t, c.Database, c.operator)
	return c, dir
}

// savePassword adds a database and a role to the password file of the test process. Unlike a variable, that lets
// tests run in parallel.
func savePassword(t *testing.T, db *pgtest.Database, role string) {
	t.Helper()
	file, err := os.OpenFile(os.Getenv("PGPASSFILE"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	clitest.Must(t, err)
	_, err = fmt.Fprintf(file, "*:*:%s:*:%s\n*:*:*:%s:%[2]s\n", db.Name, db.Password(), role)
	clitest.Must(t, err)
	clitest.Must(t, file.Close())
}

// urlForRole is the URL for a role; the password comes from PGPASSFILE.
func (c *serverCase) urlForRole(role string) string {
	port := c.port
	if port == 0 {
		port = c.Port()
	}
	u := url.URL{Scheme: "postgres", User: url.User(role), Host: "127.0.0.1:" + strconv.Itoa(port), Path: c.Name, RawQuery: "sslmode=disable"}
	return u.String()
}

func (c *serverCase) flags(dir, tenant string) []string {
	return append(goalFlags(dir, c.goal), "--tenant="+tenant, "--postgres="+c.urlForRole(c.operator), "--lock-timeout=5s")
}

func (c *serverCase) moveArgs(command string, tenant string, more ...string) []string {
	return append([]string{command, "--to", c.urlForRole(c.operator), "--accept", "needs_service_runtime:" + tenant, "--owner", "ops", "--reason", "it is there"}, more...)
}

func (c *serverCase) count(t *testing.T) string {
	t.Helper()
	return c.Text(t, "SELECT count(*) || ' rows, last ' || max(cursor) FROM loopx_control_plane.authority_commits WHERE goal_id = $1", c.goal)
}

// The answer to each COMMIT of an import is lost in turn. What was committed is told as
// done or as unknown, never as failed, and the same line finishes it: one row each.
func TestCase60CommitAnswerLost_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for lost := 1; lost <= 2; lost++ {
		t.Run(fmt.Sprintf("commit %d", lost), func(t *testing.T) {
			c, dir := newServerCase(t, "60-commit-answer-lost", "pg-amb")
			proxy := pgtest.NewProxy(t, c.Cluster, func(n int) pgtest.Fate {
				if n == lost {
					return pgtest.LoseAnswer
				}
				return pgtest.Deliver
			})
			c.port = proxy.Port()
			g := c.flags(dir, "t1")
			line := runJSON(t, 0, withArgs(g, c.moveArgs("import", "t1")...)...).Next.Argv[2:]
			first := run(t, append([]string{"--output=json"}, line...)...)
			if first.Exit != 0 && first.Exit != 6 {
				t.Fatalf("the first call ends with %d: %s", first.Exit, first.Stdout)
			}
			if proxy.Commits() < lost {
				t.Fatalf("%d COMMITs passed; the answer to none was lost", proxy.Commits())
			}
			if again := runJSON(t, 0, line...); first.Exit == 0 && again.Status != "replayed" {
				t.Errorf("the second call is %s", again.Status)
			}
			if got := c.count(t); got != "2 rows, last 2" {
				t.Errorf("the server holds %s", got)
			}
			runJSON(t, 0, line...)
			runJSON(t, 0, withArgs(g, "compare")...)
		})
	}
}

// migrateToServer takes the case's Goal to the server.
func (c *serverCase) migrateToServer(t *testing.T, g []string, tenant string) {
	t.Helper()
	previewAndExecute(t, 0, withArgs(g, c.moveArgs("freeze", tenant)...)...)
	for _, command := range []string{"import", "compare"} {
		previewAndExecute(t, 0, withArgs(g, command)...)
	}
	previewAndExecute(t, 0, withArgs(g, "promote", "--accept", "rehearsal_missing:postgresql", "--owner", "ops", "--reason", "it is a test")...)
}

// A server that was restored from yesterday's dump. Set back behind the promotion, it is
// behind the record, which says so with both positions, and leads out; set back behind what an operator
// saw, it is behind the anchor. LoopX's tables alone set back are behind their seals. In
// no case anything is exported.
func TestCase62RestoredDatabaseIncarnation_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir := newServerCase(t, "62-restored-database-incarnation", "pg-res")
	empty := c.dump(t)
	g := c.flags(dir, "t1")
	c.migrateToServer(t, g, "t1")
	promoted := c.dump(t)
	c.commitTo(t, "op-3")
	c.commitTo(t, "op-4")
	seen := run(t, withArgs(g, "--output=json", "verify", c.urlForRole(c.operator))...)
	anchor := inside(t, seen.Stdout, `"anchor": "`, `"`)

	refused := runJSON(t, 3, withArgs(empty.flags(dir, "t1"), "rollback")...)
	if h := refused.Facts.Holds[0]; refused.ReasonCode != "target_rewound" || h.Record != "0" || !strings.Contains(h.Detail, "every commit after cursor 2 is lost") {
		t.Errorf("a dump from before the promotion: %s: %+v", refused.ReasonCode, h)
	}
	runJSON(t, 0, withArgs(promoted.flags(dir, "t1"), "verify", promoted.urlForRole(c.operator))...)
	behind := runJSON(t, 3, withArgs(promoted.flags(dir, "t1"), "verify", promoted.urlForRole(c.operator), "--anchor", anchor)...)
	if !strings.Contains(behind.Sentence+fmt.Sprint(behind.Facts.Where), "4") {
		t.Errorf("a dump from before what was seen: %s: %s %v", behind.ReasonCode, behind.Sentence, behind.Facts.Where)
	}
	c.Exec(t, fmt.Sprintf(`DELETE FROM loopx_control_plane.authority_commits WHERE goal_id = '%s' AND cursor > 2;
		UPDATE loopx_control_plane.authority_heads AS h SET cursor = 2, provider_revision = 2, updated_at = s.head_updated_at, head = c.projection
		FROM loopx_control_plane.authority_commits AS c JOIN loopx_control_plane.loopx_migrate_seals AS s USING (goal_id, cursor)
		WHERE h.goal_id = '%s' AND c.goal_id = h.goal_id AND c.cursor = 2`, c.goal, c.goal))
	refused = runJSON(t, 3, withArgs(g, "rollback")...)
	if where := fmt.Sprint(refused.Facts.Where); !strings.Contains(where+refused.Sentence, "restored or rewound") || refused.Facts.Where["cursor"] != "3" {
		t.Errorf("LoopX's tables set back: %s %s %v", refused.ReasonCode, refused.Sentence, refused.Facts.Where)
	}
	if kept := fixture.TreeHash(t, dir); strings.Contains(string(kept), "/export/") {
		t.Error("something was exported")
	}
	// A standby that never had the Goal took over for good. The journal takes it again, as it was retired.
	empty.followAdvice(t, empty.flags(dir, "t1"), "the selected store's rows are gone or short", nil)
	if got := runJSON(t, 6, withArgs(g, "status")...); got.ReasonCode != "record_outdated" {
		t.Errorf("the old server still accepts writes, and status says %s", got.ReasonCode)
	}
	if got := runJSON(t, 0, withArgs(empty.flags(dir, "t1"), "status")...); got.Facts.Position != "live and settled on A" {
		t.Errorf("without the Goal in the server it ends at %q", got.Facts.Position)
	}
}

// atHome makes a copy of a database stand for the database itself.
const atHome = "UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()"

// dump is the database as it is now, to stand in its place later.
func (c *serverCase) dump(t *testing.T) *serverCase {
	t.Helper()
	copied, drop := c.Copy(t)
	t.Cleanup(drop)
	copied.Exec(t, atHome)
	return &serverCase{Database: copied, goal: c.goal, operator: c.operator}
}

func inside(t *testing.T, text, from, to string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, from)
	value, _, closed := strings.Cut(rest, to)
	if !found || !closed {
		t.Fatalf("no %q in %s", from, text)
	}
	return value
}

// commitTo commits on the server as whoever works on the Goal.
func (c *serverCase) commitTo(t *testing.T, operation string) {
	t.Helper()
	if err := c.offer(t, operation); err != nil {
		t.Fatal(err)
	}
}

// store opens the Goal in the server as an agent does.
func (c *serverCase) store(t *testing.T) side.History {
	t.Helper()
	store, err := newEnv("loopx-migrate", nil, nil).stores.Open(t.Context(), side.Ref{Kind: authority.KindPostgreSQL, Goal: c.goal, Server: c.urlForRole(c.operator), Tenant: "t1", Access: side.AccessWrite})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// lease commits a released lease of that epoch for a Todo of the Goal.
func (c *serverCase) lease(t *testing.T, operation string, epoch int) (todo string) {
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

// epochs are those of the leases in the server, by Todo.
func (c *serverCase) epochs(t *testing.T) map[string]int {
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

// offer is a commit that the server may refuse.
func (c *serverCase) offer(t *testing.T, operation string) error {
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

// A tenant that sees nothing is missing, and never equal to a Goal with two transactions;
// no tenant is refused as an argument; a role that row-level security does not bind is named.
func TestCase63RowLevelSecurityShowsNothing(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir := newServerCase(t, "63-row-level-security-shows-nothing", "pg-rls")
	for _, none := range [][]string{nil, {"--tenant="}} {
		refused := runJSON(t, 2, withArgs(append(goalFlags(dir, c.goal), none...), "import", "--to", c.urlForRole(c.operator))...)
		if refused.ReasonCode != "tenant_required" {
			t.Errorf("without a tenant: %s", refused.ReasonCode)
		}
	}
	previewAndExecute(t, 0, withArgs(c.flags(dir, "t1"), c.moveArgs("import", "t1")...)...)
	compare := func(tenant string) []string {
		return withArgs(append(goalFlags(dir, c.goal), "--tenant="+tenant), "compare", "--left", "file:", "--right", c.urlForRole(c.operator))
	}
	runJSON(t, 0, compare("t1")...)
	runJSON(t, 4, compare("t2")...)
	if got := c.count(t); got != "2 rows, last 2" {
		t.Errorf("the server holds %s", got)
	}
	seen := run(t, withArgs(append(goalFlags(dir, c.goal), "--tenant=t1"), "verify", c.urlForRole(pgtest.Admin))...)
	if seen.Exit != 0 || !strings.Contains(seen.Stdout, "row_security_bypassed") {
		t.Errorf("as a superuser: exit %d\n%s%s", seen.Exit, seen.Stdout, seen.Stderr)
	}
}
