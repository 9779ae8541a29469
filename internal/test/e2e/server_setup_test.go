package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestAMoveSaysWhatTheServerAndTheHookLack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := NewManyGoals(t, 1), pgtest.Own(t).Database(t)
	role := db.Role(t, "team")
	db.Exec(t, "ALTER DATABASE "+db.Name+" OWNER TO "+role)
	db.Restart(t, "full_page_writes = off")
	says := func(exit int, command string, has, lacks []string, more ...string) {
		t.Helper()
		got := l.With(append(more, "LOOPX_MIGRATE_POSTGRES="+db.URL(role, 0))...).RunCLI(command)
		text := got.Stdout + got.Stderr
		for _, want := range has {
			if got.Exit != exit || !strings.Contains(text, want) {
				t.Errorf("%s: exit %d, want %d and %q:\n%s", command, got.Exit, exit, want, text)
			}
		}
		for _, unwanted := range append(lacks, db.Password()) {
			if strings.Contains(text, unwanted) {
				t.Errorf("%s says %q:\n%s", command, unwanted, text)
			}
		}
	}
	const move = "cutover --to postgres --writers-stopped --handoff-mode soft_claim"
	const accepted = move + " --tenant shop --accept needs_service_runtime --accept rehearsal_missing --owner ann --reason test"
	line := fmt.Sprintf("127.0.0.1:%d:%s:%s:", db.Port(), db.Name, role)
	says(2, move+" --yes", []string{"--tenant NAME", "pg install --store-format v1 --confirm",
		"rehearse --arms postgresql", "hook --confirm", line + "PASSWORD", "full_page_writes"}, nil)
	says(2, move, []string{"--tenant NAME", "pg install --store-format v1 --confirm", "rehearse --arms postgresql",
		"hook --confirm"}, []string{"full_page_writes"})
	says(2, fmt.Sprintf("cutover --to postgres://127.0.0.1:%d/other", db.Port()),
		[]string{"pg install --store-format v1 --postgres "}, nil)
	says(3, accepted+" --yes", []string{"(loopx_migrate_not_installed)", "prepare the database:\n  loopx-migrate pg install --store-format v1 --tenant shop"}, []string{"rehearse", "42P01"})
	says(0, "pg install --yes", []string{"is done"}, nil)
	// Neither variable reaches the hook.
	says(0, accepted, []string{line + "PASSWORD", "full_page_writes", "ignores PGSSLCRL"}, []string{"pg install"}, "PGPASSWORD="+db.Password(), "PGSSLCRL=crl")

	WriteFile(t, filepath.Join(l.Home, ".pgpass"), []byte(line+db.Password()+"\n"))
	db.Restart(t, "full_page_writes = on")
	says(0, accepted, []string{"Migrate g00"}, []string{".pgpass", "pg doctor"})
	says(0, "pg doctor", []string{"passes"}, nil)
}

func TestAListWaitsOnceForItsServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := NewManyGoals(t, 3), pgtest.New(t)
	var silent atomic.Bool
	network := &pgtest.Network{OnRequest: func() pgtest.Silence {
		if silent.Load() {
			return pgtest.BeforeRequest
		}
		return pgtest.NoSilence
	}}
	url := db.URL(pgtest.Admin, network.Start(t, db.Cluster))
	run := func(url, command string) clitest.Result {
		return l.With("LOOPX_MIGRATE_POSTGRES=" + url).RunCLI(command)
	}
	for _, command := range []string{"pg install --yes", "cutover --all --to postgres --tenant shop --max-stall 5m --writers-stopped " +
		"--handoff-mode soft_claim --accept needs_service_runtime --accept rehearsal_missing --reason test --yes"} {
		if got := run(url, command); got.Exit != 0 {
			t.Fatal(got.Stdout, got.Stderr)
		}
	}
	silent.Store(true)
	before := network.Connections.Load()
	got := run(url+"&connect_timeout=2", "status --all")
	if attempts := network.Connections.Load() - before; got.Exit == 0 || attempts > 2 || !strings.Contains(got.Stdout, "did not answer") {
		t.Errorf("%d attempts for 3 Goals, exit %d:\n%s%s", attempts, got.Exit, got.Stdout, got.Stderr)
	}
}

// LoopX upgrades the database under a promoted Goal. Its agents go on, and so does everything else: proof, the way
// back, and the way there again.
func TestLoopXUpgradesTheServerOfAPromotedGoal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := s.Flags(dir, "t1")
	s.MigrateToServer(t, g, "t1")
	s.Exec(t, fixture.UpgradePostgreSQL, "GRANT SELECT, INSERT ON loopx_control_plane.authority_checkpoints TO "+s.Operator)
	for end := 3; end <= 5; end += 2 {
		s.CommitTo(t, fmt.Sprint("upgraded-", end))
		for _, line := range [][]string{{"status"}, {"verify", s.URLForRole(s.Operator)}, {"manifest", "verify"}} {
			RunJSON(t, 0, WithArgs(g, line...)...)
		}
		if got, want := s.Count(t), fmt.Sprintf("%d rows, last %d", end, end); got != want {
			t.Errorf("the server holds %s, want %s", got, want)
		}
		PreviewAndExecute(t, 0, WithArgs(g, "rollback")...)
		s.MigrateToServer(t, g, "t1")
		s.CommitTo(t, fmt.Sprint("there-again-", end))
	}
}
