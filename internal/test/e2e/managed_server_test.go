package e2e

import (
	"bytes"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// A server as providers run one: at a distance, and with the secrets in its URL. The long form adds 80 ms to each
// round trip and keeps the default stall limit, so it needs a quiet machine.
func TestManagedServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	fixture.TolerateBusyMachine(t)
	const keyPassword = "secret-of-the-key"
	dir, db := fixture.Copy(t, "goal-file-v1"), pgtest.New(t)
	operator := db.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: db.DSN(pgtest.Admin)},
		pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	if err != nil {
		t.Fatal(err)
	}
	network, limit := &pgtest.Network{}, []string(nil)
	if fixture.Long() {
		network.Latency, limit = 80*time.Millisecond, []string{"--max-stall=1s"} // the shortest default
	}
	t.Setenv("LOOPX_MIGRATE_POSTGRES", db.URL(operator, network.Start(t, db.Cluster))+"&pgbouncer=true&keepalives=1&gssencmode=disable&sslpassword="+keyPassword)
	requireNoSecret := func(where string, text []byte) {
		t.Helper()
		if bytes.Contains(text, []byte(db.Password())) || bytes.Contains(text, []byte(keyPassword)) {
			t.Errorf("%s holds a secret", where)
		}
	}
	counted := func(name string, most int64, args []string) {
		t.Helper()
		network.Trips.Store(2) // what TLS adds to a connection
		network.Connections.Store(0)
		got := Run(t, args...)
		requireNoSecret(name, []byte(strings.Join(args, " ")+got.Stdout+got.Stderr))
		t.Logf("%s: %d round trips\n%s", name, network.Trips.Load(), got.Stdout)
		if got.Exit != 0 || network.Trips.Load() > most || network.Connections.Load() != 1 {
			t.Errorf("%s: exit %d, %d round trips on %d connections, want at most %d on one\n%s", name, got.Exit,
				network.Trips.Load(), network.Connections.Load(), most, got.Stderr)
		}
	}
	g := WithArgs(GoalFlags(dir, "harbour-crane"), "--tenant=t1")
	cutover := WithArgs(g, "cutover", "--to=postgres", "--accept=needs_service_runtime:t1", "--accept=rehearsal_missing:postgresql", "--owner=ops", "--reason=test")
	counted("cutover", 100, RunJSON(t, 0, WithArgs(cutover, limit...)...).Next.Argv[2:])
	counted("status", 12, WithArgs(g, "status"))
	t.Setenv("PGPASSWORD", db.Password())
	(&ServerCase{Database: db, Goal: "harbour-crane", Operator: operator}).CommitTo(t, "later")
	t.Setenv("PGPASSWORD", "")
	counted("status after a commit", 12, WithArgs(g, "status"))
	const version = "COMMENT ON TABLE loopx_control_plane.loopx_migrate_fences IS "
	db.Exec(t, version+"'loopx_migrate_objects_v2'")
	for _, command := range []string{"status", "rollback"} {
		if got := RunJSON(t, 3, WithArgs(g, command)...); got.ReasonCode != "postgres_objects_newer" {
			t.Errorf("%s after a newer installation: %s", command, got.ReasonCode)
		}
	}
	db.Exec(t, version+"NULL")
	counted("rollback", 100, RunJSON(t, 0, WithArgs(g, "rollback")...).Next.Argv[2:])

	t.Setenv("LOOPX_MIGRATE_POSTGRES", db.URL(operator, 0)+"&sslmod=require")
	if got := Run(t, "--output=json", "pg", "doctor"); !strings.Contains(got.Stdout, "parameter sslmod") {
		t.Errorf("a mistyped parameter is not named: %s", got.Stdout)
	}

	tree := os.DirFS(dir)
	err = fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(tree, path)
		requireNoSecret(path, text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
