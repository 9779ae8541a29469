package transfer_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMain(m *testing.M) {
	os.Exit(pgtest.Main(m))
}

// validated is the Todo of backuptest.State that has a validation command.
const validated = "todo_a441db717b2ac83a2d57b3e4"

func expectRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if e, is := errors.AsType[*migrate.Error](err); !is || e.Reason != want {
		t.Fatalf("got %v, want the reason %s", err, want)
	}
}

func saveBackup(t testing.TB, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup.tar.gz")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

func read(t *testing.T, elem ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(elem...))
	require.NoError(t, err)
	return string(text)
}

func write(t testing.TB, path, text string) {
	t.Helper()
	require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
}

// machine is an empty project, and a runtime root that does not exist yet.
type machine struct {
	t            testing.TB
	dir, project string
	place        authority.Place
	options      migrate.Options
}

func newMachine(t testing.TB, id string) *machine {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	m := &machine{t: t, dir: dir, project: filepath.Join(dir, "project")}
	require.NoError(t, os.Mkdir(m.project, 0o700))
	m.place, err = authority.NewPlace(filepath.Join(dir, "runtime"), id)
	require.NoError(t, err)
	m.options = migrate.Options{GoalID: id, Registry: filepath.Join(m.project, ".loopx", "registry.json"), RuntimeRoot: m.place.Root(), LoopX: "none"}
	return m
}

// newMachineWithShop is a machine with the Goal "shop" at cursor 4.
func newMachineWithShop(t *testing.T) *machine {
	t.Helper()
	m := newMachine(t, "shop")
	require.NoError(t, m.restore(saveBackup(t, backuptest.State), "commands_in_backup"))
	return m
}

func (m *machine) stateFile() string {
	return filepath.Join(m.project, ".loopx", "goals", m.place.GoalID(), "ACTIVE_GOAL_STATE.md")
}

func (m *machine) goal() *migrate.Goal {
	m.t.Helper()
	goal, err := migrate.Open(m.options)
	require.NoError(m.t, err)
	return goal
}

func accepting(r migrate.Request, holds ...string) migrate.Request {
	for _, text := range holds {
		code, record, _ := strings.Cut(text, ":")
		r.Accept = append(r.Accept, migrate.Acceptance{Hold: code, Record: record, Reason: "it is a test"})
	}
	return r
}

func (m *machine) apply(goal *migrate.Goal, r migrate.Request) error {
	plan, err := goal.Preview(m.t.Context(), r)
	if err == nil {
		_, err = goal.Execute(m.t.Context(), plan)
	}
	return err
}

func (m *machine) runRequest(r migrate.Request, holds ...string) error {
	return m.apply(m.goal(), accepting(r, holds...))
}

func (m *machine) restore(file string, holds ...string) error {
	return m.restoreWith(accepting(migrate.Request{Command: migrate.Restore, Backup: file}, holds...))
}

func (m *machine) restoreWith(r migrate.Request) error {
	goal, err := migrate.OpenBackup(m.t.Context(), r.Backup, m.options)
	if err != nil {
		return err
	}
	return m.apply(goal, r)
}

// expectHolds fails unless a restore is blocked by exactly these holds, and returns its plan.
func (m *machine) expectHolds(file string, want ...string) migrate.Plan {
	m.t.Helper()
	goal, err := migrate.OpenBackup(m.t.Context(), file, m.options)
	require.NoError(m.t, err)
	plan, err := goal.Preview(m.t.Context(), migrate.Request{Command: migrate.Restore, Backup: file})
	var got []string
	for _, h := range plan.Holds {
		if got = append(got, h.Code); hold.ByRecord(h.Code) {
			got[len(got)-1] += ":" + h.Record
		}
	}
	if !slices.Equal(got, want) || (err == nil) != (len(want) == 0) {
		m.t.Fatalf("the holds are %q, want %q: %v", got, want, err)
	}
	return plan
}

func (m *machine) export(handOver bool) string {
	m.t.Helper()
	file := filepath.Join(m.t.TempDir(), "goal.tar.gz")
	require.NoError(m.t, m.runRequest(migrate.Request{Command: migrate.Export, Backup: file, HandOver: handOver}))
	return file
}

// commit writes as LoopX does.
func (m *machine) commit(operation string) error {
	_, err := testwriter.Writer{Place: m.place, Stores: stores.Opener{}}.Write(m.t.Context(), operation)
	return err
}

func (m *machine) status() migrate.Status {
	m.t.Helper()
	s, err := m.goal().Status(m.t.Context())
	require.NoError(m.t, err)
	return s
}

func (m *machine) database(access driver.Access) driver.Ref {
	return (&storeops.Goal{Place: m.place}).Ref(authority.KindSQLite, access)
}

// expectLive fails unless the Goal takes writes in SQLite. It returns its commits without their revisions.
func (m *machine) expectLive() (rows []string, last head.Head) {
	m.t.Helper()
	if s := m.status(); !s.Position.Live() || s.Verdict.Kind != migrate.SQLite {
		m.t.Fatalf("the Goal is %s: %s", s.State, s.Position.Describe())
	}
	opened, err := stores.Opener{}.Open(m.t.Context(), m.database(driver.AccessReadOnly))
	require.NoError(m.t, err)
	defer opened.Close()
	_, err = opened.Audit(m.t.Context(), nil, func(row authority.Row) error {
		rows = append(rows, strings.Join([]string{row.OperationID, string(row.Events), string(row.Receipts), row.StateDigest.String()}, " "))
		last = head.Of(slices.Clone(row.Projection))
		return nil
	})
	require.NoError(m.t, err)
	return rows, last
}

func (m *machine) operations() (ids []string) {
	m.t.Helper()
	rows, _ := m.expectLive()
	for _, row := range rows {
		id, _, _ := strings.Cut(row, " ")
		ids = append(ids, id)
	}
	return ids
}

// readQuarantined reads the one file of that name that a restore has kept.
func (m *machine) readQuarantined(t *testing.T, name string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(m.place.Migration(), "quarantine", "restore-*", name))
	if err != nil || len(found) != 1 {
		t.Fatalf("the quarantine has %q for %s: %v", found, name, err)
	}
	return read(t, found[0])
}
