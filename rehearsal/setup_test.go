package rehearsal_test

import (
	"context"
	"errors"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

const (
	goal         = "harbour-crane"
	transactions = 8 // in the source
)

func sourceHistory() iter.Seq[fixture.Step] { return fixture.History(1, transactions, 4, 20) }

// selectorProbe is a fence probe that reads the selector, and starts no process.
type selectorProbe struct {
	place authority.Place
	arm   authority.Kind
}

func (p selectorProbe) Probe(ctx context.Context) (manifest.Probe, error) {
	identify := func(context.Context, fence.Selection) (authority.Identity, error) {
		return "", errors.New("this probe opens no store")
	}
	observed, err := fence.Observe(ctx, p.place, identify)
	verdict := observed.Authority()
	return manifest.Probe{
		By:      "model",
		Arm:     string(p.arm),
		Refused: verdict.Blocked,
		Answer:  verdict.Reason,
		At:      time.Now().UTC(),
	}, err
}

// testSetup is a source Goal and the configuration for rehearsing it.
type testSetup struct {
	*testing.T
	root   string // contains all files of the source
	source authority.Kind
	config rehearsal.Config
}

// newTestSetup creates a Goal in a journal. It configures no witness, so the
// best possible result is evidence.Incomplete.
func newTestSetup(t *testing.T, arms ...authority.Kind) *testSetup {
	t.Helper()
	root := filepath.Join(fixture.Copy(t, "goal-file-v1"), "runtime")
	require.NoError(t, os.MkdirAll(filepath.Join(root, "goals", goal), 0o700))
	place, err := authority.NewPlace(root, goal)
	require.NoError(t, err)

	s := &testSetup{T: t, root: root, source: authority.KindFile}
	s.config = rehearsal.Config{
		ID:       "reh-test",
		Place:    place,
		Arms:     arms,
		Stores:   stores.Opener{Wait: 2 * time.Second},
		Flow:     s.newFlow,
		Clock:    time.Now,
		Guard:    &rehearsal.Guard{},
		Workload: rehearsal.FromHead(1, time.Now),
		MaxStall: time.Minute,
		Parent:   t.TempDir(),
	}
	s.replaceJournal(sourceHistory())
	return s
}

func (s *testSetup) newFlow(place authority.Place, r fence.Registration) (*cutover.Flow, error) {
	return &cutover.Flow{
		Place:        place,
		Registration: r,
		Folder:       manifest.Open(place),
		Stores:       s.config.Stores,
		Clock:        time.Now,
		Principal:    manifest.Principal(),
		LockWait:     2 * time.Second,
		Probes:       func(arm authority.Kind) fence.Prober { return selectorProbe{place, arm} },
	}, nil
}

// flow returns the migration engine for the source itself.
func (s *testSetup) flow() *cutover.Flow {
	s.Helper()
	flow, err := s.config.Flow(s.config.Place, fence.Registration{})
	require.NoError(s, err)
	return flow
}

func (s *testSetup) replaceJournal(steps iter.Seq[fixture.Step]) {
	s.Helper()
	journal := s.config.Place.Journal()
	require.NoError(s, os.Remove(journal))
	fixture.FileV0(s, filepath.Dir(journal), goal, steps)
}

// onServer creates a database for the PostgreSQL arm.
func (s *testSetup) onServer() {
	s.Helper()
	server := pgstore.Server{DSN: pgtest.New(s.T).DSN(pgtest.Admin)}
	options := pgstore.InstallOptions{Identity: pgstore.NewIdentity()}
	_, err := pgstore.Install(s.Context(), server, options)
	require.NoError(s, err)
	at, err := pgstore.Locate(s.Context(), server)
	require.NoError(s, err)
	s.config.Server = &rehearsal.Server{
		URL:    server.DSN,
		Tenant: "copies",
		At:     rehearsal.DatabaseIdentity{System: at.System, Database: at.Database},
	}
}

// onFiles replaces the source with a fixture in Markdown files, and sets the clock
// to a time when one of the leases of "small" is active.
func (s *testSetup) onFiles(name string) {
	s.Helper()
	s.root = fixture.Copy(s, "legacy/"+name)
	registry := filepath.Join(s.root, "project", ".loopx", "registry.json")
	registration, err := fence.ReadRegistry(registry, "demo-"+name)
	require.NoError(s, err)
	s.config.Registration = registration
	s.config.Place, err = authority.NewPlace(registration.RuntimeRoot, "demo-"+name)
	require.NoError(s, err)
	s.config.Clock = func() time.Time { return time.Date(2026, 11, 30, 16, 5, 0, 0, time.UTC) }
}

func (s *testSetup) writeStateFile(text string) {
	s.Helper()
	require.NoError(s, os.WriteFile(s.config.Registration.StateFile, []byte(text), 0o600))
}

// useWorkload replaces the built-in workload with a file that has a header and these lines.
func (s *testSetup) useWorkload(lines ...string) {
	s.Helper()
	const header = `{"schema_version":"loopx_migrate_workload_v2","name":"w","begins_at":"2026-11-03T09:00:00Z",` +
		`"delegates":["owner"]}`
	var err error
	s.config.Workload, err = rehearsal.FromFile(writeTempFile(s.T, header+"\n"+strings.Join(lines, "\n")))
	require.NoError(s, err)
}

// onSQLite migrates the source to SQLite.
func (s *testSetup) onSQLite() {
	s.Helper()
	s.executeToSQLite(request.CommandCutover)
	s.source = authority.KindSQLite
}

// executeToSQLite previews and executes a command on the source, with SQLite as its target.
func (s *testSetup) executeToSQLite(command string) cutover.Result {
	s.Helper()
	preview, err := s.flow().Run(s.Context(), request.Request{
		Command:     command,
		OperationID: "op-1",
		To:          request.Target{Kind: authority.KindSQLite},
	})
	require.NoError(s, err)
	result, err := s.flow().Run(s.Context(), preview.Next[0].Do)
	require.NoError(s, err)
	return result
}

// commit writes to the source as an agent does.
func (s *testSetup) commit(operationID string) {
	s.Helper()
	ref := (&storeops.Goal{Place: s.config.Place}).Ref(s.source, driver.AccessWrite)
	source, err := s.config.Stores.Open(s.Context(), ref)
	require.NoError(s, err)
	defer func() { assert.NoError(s, source.Close()) }()
	head, err := source.Load(s.Context())
	require.NoError(s, err)
	_, err = source.Commit(s.Context(), authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: operationID,
		Events:      []byte("[]"),
		Projection:  head.Projection,
		Receipts:    []byte("[]"),
	})
	require.NoError(s, err)
}

// writeFile creates or overwrites a file under the source's root.
func (s *testSetup) writeFile(rel string) {
	s.Helper()
	path := filepath.Join(s.root, rel)
	require.NoError(s, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(s, os.WriteFile(path, []byte("x"), 0o600))
}

// run rehearses, and checks that the source is unchanged and no copy is left.
func (s *testSetup) run(ctx context.Context) (*evidence.Rehearsal, error) {
	s.Helper()
	source := fixture.TreeHash(s, s.root)
	workDir := fixture.TreeHash(s, s.config.Parent)
	report, _, err := rehearsal.RunWithConfig(ctx, s.config)
	fixture.Unchanged(s, s.root, source)
	fixture.Unchanged(s, s.config.Parent, workDir)
	return report, err
}

// rehearseWhile rehearses, and calls change once while the workload runs.
func (s *testSetup) rehearseWhile(change func()) *evidence.Rehearsal {
	s.Helper()
	changeOnce := sync.OnceFunc(change)
	s.config.Watch = func(p progress.Report) {
		if p.Act == "work" {
			changeOnce()
		}
	}
	report, _, err := rehearsal.RunWithConfig(s.Context(), s.config)
	require.NoError(s, err)
	return report
}

// notChecked reports whether what is listed as not checked, with an explanation
// that contains why.
func notChecked(report *evidence.Rehearsal, what, why string) bool {
	return slices.ContainsFunc(report.NotChecked, func(n evidence.NotChecked) bool {
		return n.What == what && strings.Contains(n.Why, why)
	})
}

func assertNotChecked(t *testing.T, report *evidence.Rehearsal, what, why string) {
	t.Helper()
	if !notChecked(report, what, why) {
		t.Errorf("no note on %q mentions %q; the notes are %+v", what, why, report.NotChecked)
	}
}

func requireResult(t *testing.T, report *evidence.Rehearsal, want evidence.Result) {
	t.Helper()
	require.Equal(t, want, report.Result,
		"wrong result\nreasons: %q\nfirst difference: %+v\nnot checked: %+v",
		report.Reasons, report.First, report.NotChecked)
}

// requireOnlyWitnessMissing checks for the best result that is possible without a witness.
func requireOnlyWitnessMissing(t *testing.T, report *evidence.Rehearsal) {
	t.Helper()
	requireResult(t, report, evidence.Incomplete)
	require.Len(t, report.Reasons, 1, "more than the witness is missing")
	require.Contains(t, report.Reasons[0], "planted", "incomplete for the wrong reason")
}

func requireRollbacksProved(t *testing.T, report *evidence.Rehearsal, want int) {
	t.Helper()
	require.Len(t, report.WayBack, want, "wrong number of rollbacks; notes: %+v", report.NotChecked)
	for _, rollback := range report.WayBack {
		assert.True(t, rollback.Proved, "a rollback was not proved: %+v", rollback)
	}
}

func requireReason(t *testing.T, err error, want string) {
	t.Helper()
	require.Error(t, err, "no refusal, want %s", want)
	require.Equal(t, want, failure.AsRefusal(err).Reason, "wrong reason code for %q", err)
}

// writeTempFile writes a file in a new folder, and returns its path.
func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
