package rehearsal_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

const (
	goal         = "harbour-crane"
	transactions = 8 // of the source
)

// seesFrozen is a writer that looks before it writes, in this process.
type seesFrozen struct {
	place authority.Place
	arm   authority.Kind
}

func (p seesFrozen) Probe(ctx context.Context) (manifest.Probe, error) {
	o, err := fence.Observe(ctx, p.place, func(context.Context, fence.Selection) (authority.Identity, error) {
		return "", errors.New("the model looks no further than the selector")
	})
	v := o.Authority()
	return manifest.Probe{By: "model", Arm: string(p.arm), Refused: v.Blocked, Answer: v.Reason, At: time.Now().UTC()}, err
}

// testSetup is a source and a rehearsal of it.
type testSetup struct {
	*testing.T
	root   string
	source authority.Kind
	config rehearsal.Config
}

func newTestSetup(t *testing.T, arms ...authority.Kind) *testSetup {
	t.Helper()
	s := &testSetup{T: t, source: authority.KindFile, root: filepath.Join(fixture.Copy(t, "goal-file-v1"), "runtime")}
	place, err := authority.NewPlace(s.root, goal)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(place.Journal()); err != nil {
		t.Fatal(err)
	}
	fixture.FileV0(t, filepath.Dir(place.Journal()), goal, fixture.History(1, transactions, 4, 20))
	if err := os.MkdirAll(filepath.Join(s.root, "goals", goal), 0o700); err != nil {
		t.Fatal(err)
	}
	principal := manifest.Principal()
	s.config = rehearsal.Config{Place: place, Stores: store.Opener{Wait: 2 * time.Second}, Clock: time.Now, ID: "reh-test", Arms: arms,
		Guard: &rehearsal.Guard{}, MaxStall: time.Minute, Parent: t.TempDir(),
		Workload: func(ctx context.Context, source authority.Reader) (rehearsal.Workload, error) {
			head, err := source.Load(ctx)
			return rehearsal.BuiltIn(head.Projection, 1, time.Now()), err
		}}
	s.config.Flow = func(place authority.Place, registration fence.Registration) (*cutover.Flow, error) {
		return &cutover.Flow{Place: place, Registration: registration, Folder: manifest.Open(place), Stores: s.config.Stores, Clock: time.Now,
			Principal: principal, LockWait: 2 * time.Second,
			Probes: func(arm authority.Kind) fence.Prober { return seesFrozen{place, arm} }}, nil
	}
	return s
}

// onServer gives the PostgreSQL arm a database of its own.
func (s *testSetup) onServer() {
	s.Helper()
	db := pgtest.New(s.T)
	server := pgstore.Server{DSN: db.DSN(pgtest.Admin)}
	if _, err := pgstore.Install(s.Context(), server, pgstore.InstallOptions{Identity: pgstore.NewIdentity()}); err != nil {
		s.Fatal(err)
	}
	at, err := pgstore.Locate(s.Context(), server)
	if err != nil {
		s.Fatal(err)
	}
	s.config.Server = &rehearsal.Server{URL: server.DSN, Tenant: "copies", At: rehearsal.Whereabouts{System: at.System, Database: at.Database}}
}

// run rehearses, and sees that the source is what it was and that no copy is left.
func (s *testSetup) run(ctx context.Context) (*evidence.Rehearsal, error) {
	s.Helper()
	before := fixture.TreeHash(s, s.root)
	report, _, err := rehearsal.Run(ctx, s.config)
	fixture.Unchanged(s, s.root, before)
	if left, failed := os.ReadDir(s.config.Parent); failed != nil || len(left) != 0 {
		s.Errorf("%d copies are left, %v", len(left), failed)
	}
	return report, err
}

// Three arms do the same, every way back is proved, and what is missing is said: nobody
// planted a difference here.
func TestThreeArms_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite, authority.KindPostgreSQL)
	s.onServer()
	report, err := s.run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if report.Result != evidence.Incomplete || len(report.Reasons) != 1 || !strings.Contains(report.Reasons[0], "planted") {
		t.Fatalf("%s %q, first %+v, %+v", report.Result, report.Reasons, report.First, report.NotChecked)
	}
	if len(report.Arms) != 3 || len(report.WayBack) != 2 || len(report.Stalls) != 4 || !report.Source.LeftAlone() {
		t.Fatalf("%d arms, %d ways back, %d stalls", len(report.Arms), len(report.WayBack), len(report.Stalls))
	}
	for _, way := range report.WayBack {
		if !way.Proved || way.Exported == 0 {
			t.Errorf("way back: %+v", way)
		}
	}
	for _, a := range report.Arms[1:] {
		if a.LogicalDigest != report.Arms[0].LogicalDigest || a.HeadDigest != report.Arms[0].HeadDigest || a.Transactions != transactions+report.WayBack[0].Exported {
			t.Errorf("%s: %+v", a.Name, a)
		}
	}
	if report.Plan.Cursor != transactions || report.Plan.SourceIdentity != fixture.Identity ||
		!slices.Equal(report.Plan.Targets, []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL}) {
		t.Errorf("plan: %+v", report.Plan)
	}
	checksMade(t, report)
	if !notChecked(report, "hold needs_service_runtime", "a real cutover") {
		t.Errorf("the hold is not listed, or with the copies' tenant: %+v", report.NotChecked)
	}
	text, err := report.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := evidence.DecodeRehearsal(text); err != nil || strings.Contains(string(text), s.config.Parent) || strings.Contains(string(text), s.root) {
		t.Errorf("%v; or a path is in it: %s", err, text)
	}
}

// spoiler lets the SQLite arm of a rehearsal commit one operation otherwise.
type spoiler struct {
	side.Stores
	operation string
}

type spoilt struct {
	side.History
	operation string
}

func (s spoiler) Open(ctx context.Context, ref side.Ref) (side.History, error) {
	store, err := s.Stores.Open(ctx, ref)
	if err == nil && ref.Kind == authority.KindSQLite && ref.Access == side.AccessWrite {
		if _, fenced := store.(side.Fencer); fenced {
			return struct {
				spoilt
				side.Fencer
			}{spoilt{store, s.operation}, store.(side.Fencer)}, nil
		}
	}
	return store, err
}

func (s spoilt) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	if r.OperationID == s.operation {
		r.Events = []byte(strings.Replace(string(r.Events), "mutation_event_v0", "mutation_event_v1", 1))
	}
	return s.History.Commit(ctx, r)
}

// What an arm holds otherwise is named, with the cursor and the field, and its way back proves nothing.
func TestAnArmThatDiffers(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Stores = spoiler{s.config.Stores, "rehearsal-000002"}
	report, err := s.run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if report.Result != evidence.Failed || report.First == nil || report.First.Cursor != transactions+2 ||
		report.First.OperationID != "rehearsal-000002" || report.First.Field != "events[0].schema_version" {
		t.Fatalf("%s, first %+v", report.Result, report.First)
	}
	if len(report.WayBack) != 1 || report.WayBack[0].Proved {
		t.Errorf("way back: %+v", report.WayBack)
	}
}

// What the last transactions held is committed again, so that the head says what it said.
func TestRecordedWorkload(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Workload = rehearsal.FromHistory(5, time.Now)
	report, err := s.run(t.Context())
	if err != nil || report.Result != evidence.Incomplete || len(report.Reasons) != 1 {
		t.Fatalf("%v, %+v", err, report)
	}
	if report.Workload.Origin != "recorded" || report.Workload.Operations["commit_again"] != 5 || report.Arms[0].Transactions != transactions+5 {
		t.Errorf("workload: %+v, %+v", report.Workload, report.Arms)
	}
	steps := fixture.Steps(fixture.History(1, transactions, 4, 20))
	if want := fixture.SHA256(steps[transactions-1].Projection); report.Arms[0].HeadDigest.String() != want {
		t.Errorf("committed again, the head is %s, it was %s", report.Arms[0].HeadDigest, want)
	}
}

// A copy that follows the source does not come with the copies of it, and is not needed there. That it goes on is the work
// of agents, too.
func TestRehearsesBesideAFollowing(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	flow := s.flow()
	preview, err := flow.Run(t.Context(), cutover.Request{Command: cutover.CommandImport, OperationID: "begins", To: cutover.Target{Kind: authority.KindSQLite}})
	if err != nil {
		t.Fatal(err)
	}
	begun, err := flow.Run(t.Context(), preview.Next[0].Do)
	if err != nil {
		t.Fatal(err)
	}
	follower := follow.Follower{Flow: flow, Migration: begun.MigrationID, Show: func(follow.Stand) {}, For: time.Nanosecond}
	follows := func() {
		if _, err := follower.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	follows()
	committed := false
	s.config.Watch = func(p side.Progress) {
		if p.Act == "work" && !committed {
			committed = true
			s.commit("agents-1")
			follows()
		}
	}
	report, _, err := rehearsal.Run(t.Context(), s.config)
	if err != nil || len(report.WayBack) != 1 || !report.WayBack[0].Proved || report.Source.Meanwhile != 1 {
		t.Errorf("%v, %+v", err, report)
	}
}

func TestInterruptedItLeavesNothing(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	ctx, cancel := context.WithCancel(t.Context())
	s.config.Watch = func(p side.Progress) {
		if p.Act == "work" && p.Arm == "sqlite" && p.Done == 3 {
			cancel()
		}
	}
	if report, err := s.run(ctx); hold.AsRefusal(err).Kind != hold.KindInterrupted || report != nil {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestWhatCannotBeRehearsed(t *testing.T) {
	for name, c := range map[string]struct {
		spoil  func(*testSetup)
		reason string
	}{
		"a legacy arm of a journal":   {func(s *testSetup) { s.config.Arms = []authority.Kind{authority.KindLegacy} }, "arm_not_possible"},
		"nothing that is migrated":    {func(s *testSetup) { s.config.Arms = []authority.Kind{authority.KindFile} }, "arm_required"},
		"a server arm without one":    {func(s *testSetup) { s.config.Arms = []authority.Kind{authority.KindPostgreSQL} }, "server_required"},
		"a link in the source":        {func(s *testSetup) { s.link() }, "source_holds_link"},
		"copies inside the source":    {func(s *testSetup) { s.config.Parent = filepath.Join(s.root, "goals") }, "rehearsal_on_production"},
		"a server that is production": {func(s *testSetup) { s.productionServer() }, "rehearsal_on_production"},
	} {
		s := newTestSetup(t, authority.KindSQLite)
		c.spoil(s)
		before := fixture.TreeHash(t, s.root)
		_, _, err := rehearsal.Run(t.Context(), s.config)
		if got := hold.AsRefusal(err).Reason; got != c.reason {
			t.Errorf("%s: %s (%v), want %s", name, got, err, c.reason)
		}
		fixture.Unchanged(t, s.root, before)
	}
}

// commit writes to the source as an agent does.
func (s *testSetup) commit(operation string) {
	s.Helper()
	opened, err := s.config.Stores.Open(s.Context(), (&side.Goal{Place: s.config.Place}).Ref(s.source, side.AccessWrite))
	if err != nil {
		s.Fatal(err)
	}
	head, err := opened.Load(s.Context())
	if err == nil {
		_, err = opened.Commit(s.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: operation, Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	}
	if err := errors.Join(err, opened.Close()); err != nil {
		s.Fatal(err)
	}
}

// write puts a file below the runtime root of the source.
func (s *testSetup) write(rel string) {
	s.Helper()
	path := filepath.Join(s.root, rel)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("x"), 0o600)); err != nil {
		s.Fatal(err)
	}
}

func (s *testSetup) link() {
	s.Helper()
	if err := os.Symlink(s.root, filepath.Join(s.root, "goals", goal, "elsewhere")); err != nil {
		s.Fatal(err)
	}
}

func (s *testSetup) productionServer() {
	at := rehearsal.Whereabouts{System: "1", Database: "1:loopx"}
	s.config.Guard.Servers = []rehearsal.Whereabouts{at}
	s.config.Server = &rehearsal.Server{URL: "postgres://elsewhere/loopx", Tenant: "copies", At: at}
}

// checksMade fails unless each check was made that is to be, on something, and found nothing.
func checksMade(t *testing.T, report *evidence.Rehearsal) {
	t.Helper()
	made := map[string]int{}
	for _, v := range report.Verdicts {
		made[v.By+" "+v.Check]++
		if v.Outcome == parity.Differs || v.Outcome == parity.Failed || v.Outcome == parity.Equal && v.Compared == 0 {
			t.Errorf("%+v", v)
		}
	}
	for check, times := range map[string]int{"rehearsal answers": 1, "parity head": 1, "parity receipts": 1, "parity scans": 1, "parity lineage": 1, "parity consumers": 1,
		"parity way_back_lineage": 2, "parity way_back_receipts": 2} {
		if made[check] != times {
			t.Errorf("%s was made %d times, want %d", check, made[check], times)
		}
	}
}

// onFiles makes the source a Goal of legacy files, with a lease that is active.
func (s *testSetup) onFiles() {
	s.Helper()
	s.root = fixture.Copy(s.T, "legacy/small")
	registration, err := fence.ReadRegistry(filepath.Join(s.root, "project", ".loopx", "registry.json"), "demo-small")
	if err != nil {
		s.Fatal(err)
	}
	if s.config.Place, err = authority.NewPlace(registration.RuntimeRoot, "demo-small"); err != nil {
		s.Fatal(err)
	}
	s.config.Registration = registration
	s.config.Clock = func() time.Time { return time.Date(2026, 11, 30, 16, 5, 0, 0, time.UTC) }
}

// notChecked reports whether a report says that something was not checked, and why.
func notChecked(report *evidence.Rehearsal, what, why string) bool {
	return slices.ContainsFunc(report.NotChecked, func(n evidence.NotChecked) bool { return n.What == what && strings.Contains(n.Why, why) })
}

// Files in LoopX's default mode are rehearsed in one that a store takes, all copies alike, and an
// active lease goes with them. The report says both.
func TestLegacyFiles(t *testing.T) {
	s := newTestSetup(t, authority.KindFile, authority.KindSQLite)
	s.onFiles()
	report, err := s.run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(report.WayBack) != 2 || !report.WayBack[0].Proved || !report.WayBack[1].Proved || report.First != nil ||
		!notChecked(report, "handoff mode legacy", "hard_lease") || !notChecked(report, "lease of todo_fce99541009e", "waits for its end") ||
		!notChecked(report, "hold legacy_read_only_in_loopx_2_1:demo-small", "a real rollback") ||
		slices.ContainsFunc(report.NotChecked, func(n evidence.NotChecked) bool {
			return strings.Contains(n.What, "todo_") && strings.HasPrefix(n.What, "hold")
		}) {
		t.Errorf("%s %q, first %+v, not checked %+v", report.Result, report.Reasons, report.First, report.NotChecked)
	}
}

// A coordination head is bound to its store. The arms work on it all the same, and the report says what the
// migration needs besides.
func TestCoordinationHead(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	if err := os.Remove(s.config.Place.Journal()); err != nil {
		t.Fatal(err)
	}
	head := map[string]any{"schema_version": "loopx_coordination_head_v1", "goal_id": goal, "handoff_mode": "hard_lease", "store_binding": fixture.Identity,
		"authority_revision": 0, "coordination": map[string]any{"todos": map[string]any{}, "leases": map[string]any{}},
		"receipt_index": map[string]any{}, "receipt_retention": map[string]any{"mode": "retain_all_v0"}}
	seed := fixture.Step{Cursor: 1, OperationID: "seed", Events: []byte("[]"), Projection: fixture.Canonical(head), Receipts: []byte("[]")}
	fixture.FileV0(t, filepath.Dir(s.config.Place.Journal()), goal, slices.Values([]fixture.Step{seed}))
	report, err := s.run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Behind the seed: three Todos are created; one is claimed, renewed, reclaimed, freed, claimed and completed
	// with a successor; that and another one are claimed. Such a head has no place for the rest.
	if report.Arms[0].Transactions != 1+3+6+2 || len(report.WayBack) != 1 || !report.WayBack[0].Proved || report.First != nil || !notChecked(report, "binding of the head", "rebind") {
		t.Errorf("%s %q, first %+v, %+v", report.Result, report.Reasons, report.First, report.Arms)
	}
}
