//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestAMoveSaysWhatTheServerAndTheHookLack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := newManyGoals(t, 1), pgtest.Own(t).Database(t)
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
	says(2, move+" --yes", []string{"--tenant NAME", "pg install --confirm", "rehearse --arms postgresql", "hook --confirm", line + "PASSWORD", "full_page_writes"}, nil)
	says(2, move, []string{"--tenant NAME", "pg install --confirm", "rehearse --arms postgresql", "hook --confirm"}, []string{"full_page_writes"})
	says(2, fmt.Sprintf("cutover --to postgres://127.0.0.1:%d/other", db.Port()), []string{"pg install --confirm --postgres "}, nil)
	says(3, accepted+" --yes", []string{"(loopx_migrate_not_installed)", "prepare the database:\n  loopx-migrate --tenant=shop pg install"}, []string{"rehearse", "42P01"})
	says(0, "pg install --yes", []string{"is done"}, nil)
	// Neither variable reaches the hook.
	says(0, accepted, []string{line + "PASSWORD", "full_page_writes", "ignores PGSSLCRL"}, []string{"pg install"}, "PGPASSWORD="+db.Password(), "PGSSLCRL=crl")

	writeFile(t, filepath.Join(l.Home, ".pgpass"), []byte(line+db.Password()+"\n"))
	db.Restart(t, "full_page_writes = on")
	says(0, accepted, []string{"Migrate g00"}, []string{".pgpass", "pg doctor"})
	says(0, "pg doctor", []string{"passes"}, nil)
}

func TestThePrintedUnitHasTheEffectiveURL(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	user := l.With("LOOPX_MIGRATE_POSTGRES=postgres://ann:hunter2@/shop", "PGHOST=127.0.0.1", "PGSSLMODE=verify-full")
	got := user.RunCLI("gateway --print-unit --socket=/run/gateway.sock")
	if !strings.Contains(got.Stdout, "postgres://ann@/shop?host=127.0.0.1&sslmode=verify-full") || strings.Contains(got.Stdout, "hunter2") {
		t.Errorf("%s%s", got.Stdout, got.Stderr)
	}
}

func TestAListWaitsOnceForItsServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, db := newManyGoals(t, 3), pgtest.New(t)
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
