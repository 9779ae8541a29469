package transfer_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

var toServer = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.PostgreSQL}}

func urlOf(d *pgtest.Database, role string) string {
	return "postgres://" + role + "@127.0.0.1:" + strconv.Itoa(d.Port()) + "/" + d.Name + "?sslmode=disable"
}

// changeServerStore is a machine whose Goal is in a database, under the tenant acme.
func changeServerStore(t *testing.T, d *pgtest.Database) (*machine, driver.Ref) {
	t.Helper()
	operator := d.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	require.NoError(t, err)
	t.Setenv("PGPASSWORD", d.Password())
	m := newMachineWithShop(t)
	m.options.Postgres, m.options.Tenant = urlOf(d, operator), "acme"
	require.NoError(t, m.runRequest(toServer, "needs_service_runtime", "rehearsal_missing"))
	return m, driver.Ref{Kind: migrate.PostgreSQL, Goal: "shop", Server: m.options.Postgres, Tenant: "acme", Access: driver.AccessWrite}
}

// acceptingAll executes a request with whatever holds it raises.
func (m *machine) acceptingAll(r migrate.Request) error {
	plan, _ := m.goal().Preview(m.t.Context(), r)
	for _, h := range plan.Holds {
		r = accepting(r, h.Code+":"+h.Record)
	}
	return m.runRequest(r)
}

func TestAGoalInAServerStaysThere_Slow(t *testing.T) {
	d := pgtest.New(t)
	desk, server := changeServerStore(t, d)
	file := desk.export(false)
	require.NoError(t, desk.direct(server, "after-the-backup"))

	require.NoError(t, os.Remove(desk.stateFile()))
	require.NoError(t, desk.restore(file))
	expectMentions(t, "the state file", read(t, desk.stateFile()), "> Ship it", "provider_revision=postgresql:")

	laptop := newMachine(t, "shop")
	expectMentions(t, "the hold", laptop.expectHolds(file, "commands_in_backup", "goal_in_server:acme").Holds[1].Detail, "docs/backup.md")
	laptop.options.Postgres = desk.options.Postgres
	result, err := laptop.restored(file)
	require.NoError(t, err)
	if pathname.Exists(laptop.place.Database()) || laptop.commit("second-goal") == nil || laptop.status().Verdict.Kind != "" {
		t.Fatal("the laptop has a Goal of its own")
	}
	require.NoError(t, laptop.runRequest(result.Next[0].Do))
	laptop.options.Postgres = urlOf(d, pgtest.Admin)
	require.NoError(t, laptop.acceptingAll(migrate.Request{Command: request.CommandAdopt, TakeLead: true}))
	if s := laptop.status(); !s.Position.Live() || s.Verdict.Kind != migrate.PostgreSQL {
		t.Fatalf("the Goal is %s: %s", s.State, s.Position.Describe())
	}

	separate := newMachine(t, "shop")
	require.NoError(t, separate.restore(file, "commands_in_backup", "goal_in_server:acme"))
	require.NoError(t, separate.commit("elsewhere"))
	expectRefusal(t, laptop.restore(separate.export(true)), "goal_in_server")

	// The steps that the manual gives for a hand-over between machines that use one server.
	next := newMachine(t, "shop")
	next.options.Postgres, next.options.Tenant = desk.options.Postgres, "acme"
	require.NoError(t, next.restore(laptop.export(true), "commands_in_backup"))
	next.options.Postgres = urlOf(d, pgtest.Admin)
	require.NoError(t, next.acceptingAll(migrate.Request{Command: request.CommandAdopt, TakeLead: true}))
	require.NoError(t, next.acceptingAll(toServer))
	require.NoError(t, next.direct(server, "served-again"))
}

func TestABackupFromALaggingStandbyIsWrittenAndFails_Slow(t *testing.T) {
	primary := pgtest.Own(t)
	d := primary.Database(t)
	m, server := changeServerStore(t, d)
	standby := d.On(primary.Standby(t))
	primary.WaitForNobody(t)
	standby.Exec(t, "SELECT pg_wal_replay_pause()")
	for standby.Text(t, "SELECT pg_get_wal_replay_pause_state()") != "paused" {
		time.Sleep(10 * time.Millisecond)
	}
	onPrimary, onStandby := m.options.Postgres, urlOf(standby, pgtest.Admin)
	m.options.Postgres = onStandby
	m.export(false) // it is up to date
	m.options.Postgres = onPrimary
	require.NoError(t, m.direct(server, "not-replayed"))
	m.status()
	m.options.Postgres = onStandby
	file := filepath.Join(t.TempDir(), "shop.tar.gz")
	err := m.runRequest(exportTo(file))
	expectRefusal(t, err, hold.CommitsMissing)
	expectMentions(t, "the remedy", diagnosis.Of(err).Remedy, "primary")
	expectMentions(t, "the error", err.Error(), "was written", "1 commit", "standby")
	other := newMachine(t, "shop")
	require.NoError(t, other.restore(file, "commands_in_backup", "goal_in_server:acme"))
	if slices.Contains(other.operations(), "not-replayed") {
		t.Error("the standby was not behind")
	}
}

func TestAHandOverComesBackAfterItsServerIsLost_Slow(t *testing.T) {
	for name, replaced := range map[string]bool{"dropped": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			d := pgtest.New(t)
			desk, _ := changeServerStore(t, d)
			laptop := newMachine(t, "shop")
			require.NoError(t, laptop.restore(desk.export(true), "commands_in_backup"))
			require.NoError(t, laptop.commit("on-the-laptop"))
			back := laptop.export(true)
			d.Exec(t, "DROP SCHEMA loopx_control_plane CASCADE")
			if desk.options.Postgres = urlOf(d, pgtest.Admin); replaced {
				_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
				require.NoError(t, err)
			} else if err := desk.runRequest(migrate.Request{Command: migrate.Abort}); err != nil {
				expectMentions(t, "abort", failure.AsRefusal(err).Sentence, "restore the newest file")
			}
			desk.expectHolds(back, "server_lost:acme")
			require.NoError(t, desk.restore(back, "server_lost:acme"))
			require.NoError(t, desk.commit("on-the-desk"))
			if got := desk.operations(); !slices.Contains(got, "on-the-laptop") {
				t.Errorf("the Goal has %q", got)
			}
		})
	}
}

func TestANewMachineMakesNoSecondGoalBesideItsServer(t *testing.T) {
	d := pgtest.New(t)
	desk, _ := changeServerStore(t, d)
	file := desk.export(false)

	laptop := newMachine(t, "shop")
	laptop.options.Postgres = urlOf(d, "nobody")
	if err := laptop.restore(file, "commands_in_backup", "goal_in_server:acme"); diagnosis.Of(err).Condition != diagnosis.Login {
		t.Errorf("with an unknown role: %v", err)
	}
	laptop.options.Postgres = strings.Replace(desk.options.Postgres, "/"+d.Name+"?", "/mistyped?", 1)
	expectMentions(t, "the hold", laptop.expectHolds(file, "commands_in_backup", "goal_in_server:acme").Holds[1].Detail, "no such database")
}
