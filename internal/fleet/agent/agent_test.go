package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMain(m *testing.M) {
	called := len(os.Args) > 1 && os.Args[1] == "--output=json" // as loopx-migrate
	switch {
	case called && os.Getenv(fakeScript) != "":
		os.Exit(fake(os.Getenv(fakeScript), os.Args[1:]))
	case called:
		os.Exit(gate(os.Getenv(gateFolder)))
	case os.Getenv(agentURL) != "":
		os.Exit(alone())
	}
	if err := errors.Join(os.Setenv("LOOPX_MIGRATE_CONFIG", "off"), os.Setenv("LOOPX_MIGRATE_LOOPX", "none")); err != nil {
		panic(err)
	}
	os.Exit(pgtest.Main(m))
}

// site is a fleet with one host, whose only registry is named harbour.
type site struct {
	t        *testing.T
	owner    *ledger.Ledger
	operator *ledger.Ledger
	url      string // of the database, for the agent
	settings Settings
}

func newSite(t *testing.T) *site {
	t.Helper()
	program := fixture.Program(t, "loopx-migrate")
	db := ledgertest.New(t, "north")
	s := &site{t: t, owner: db.As(t, ledgertest.Owner), operator: db.As(t, ledgertest.Operator), url: db.URL("north"), settings: Settings{
		Registries: map[string]string{"harbour": filepath.Join(fixture.Copy(t, "goal-file-v1"), "project", ".loopx", "registry.json")},
		Program:    program, Slots: 2, Folder: t.TempDir(), FrozenAtMost: time.Minute, Grace: time.Minute, Version: "test",
		Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}}
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := control.Run(ctx, s.operator, slog.New(slog.DiscardHandler)); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { cancel(); serving.Wait() })
	return s
}

// agent runs one until stop is called, which returns what it ended with.
func (s *site) agent() (stop func() error) {
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, s.settings, opening(s.url)) }()
	return sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
}

func opening(url string) func(context.Context) (*ledger.Ledger, error) {
	return func(ctx context.Context) (*ledger.Ledger, error) { return ledger.OpenAgent(ctx, url) }
}

// ask makes a plan for the Goal.
func (s *site) ask(plan fleet.Plan) (request string) {
	s.t.Helper()
	key := fleet.Key{Host: "north", Registry: "harbour", Goal: fixture.HistoryGoal}
	if err := s.operator.Draft(s.t.Context(), plan, []fleet.Key{key}); err != nil {
		s.t.Fatal(err)
	}
	err := s.operator.Pool.QueryRow(s.t.Context(), "SELECT id::text FROM loopx_fleet.request WHERE plan = $1", plan.Name).Scan(&request)
	if err != nil {
		s.t.Fatal(err)
	}
	return request
}

// await waits until a request is in a state.
func (s *site) await(request string, want fleet.State) fleet.Progress {
	s.t.Helper()
	for {
		item, _, err := s.operator.Item(s.t.Context(), request)
		if err != nil {
			s.t.Fatal(err)
		}
		if item.Progress.State == want {
			return item.Progress
		}
		if item.Progress.State.Over() || item.Health.Failed {
			s.t.Fatalf("%+v", item)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// release starts the plan of a request, with one wave.
func (s *site) release(request string) {
	s.t.Helper()
	s.change("UPDATE loopx_fleet.request SET wave = 1 WHERE id = $1", request)
	s.change("UPDATE loopx_fleet.plan SET phase = 'running' WHERE name = (SELECT plan FROM loopx_fleet.request WHERE id = $1)", request)
}

func (s *site) change(statement, request string) {
	s.t.Helper()
	if _, err := s.operator.Pool.Exec(s.t.Context(), statement, request); err != nil {
		s.t.Fatal(err)
	}
}

// back asks for the way back of a Goal that moved.
func (s *site) back(there string) (request string) {
	s.t.Helper()
	s.change("UPDATE loopx_fleet.request SET closed_at = now() WHERE id = $1", there)
	err := s.operator.Pool.QueryRow(s.t.Context(), `INSERT INTO loopx_fleet.request (plan, verb, host, registry, goal_id, wave, released_at)
		SELECT plan, 'rollback', host, registry, goal_id, wave, now() FROM loopx_fleet.request WHERE id = $1 RETURNING id::text`, there).Scan(&request)
	if err != nil {
		s.t.Fatal(err)
	}
	return request
}

// authority is the store that has the Goal.
func (s *site) authority() string {
	program := child.Program{Path: s.settings.Program, Globals: []string{"--registry=" + s.settings.Registries["harbour"]}}
	return program.Run(s.t.Context(), "status").Facts.Authority.Kind
}

func there(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func TestAGoalMovesAndComesBack_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s := newSite(t)
	stop := s.agent()
	plan := fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Stall: time.Minute}}
	there := s.ask(plan)
	s.await(there, fleet.Ready)
	s.release(there)
	p := s.await(there, fleet.Settled)
	if p.Attempt != 1 || p.Cursor != "231" || p.Stall == nil || *p.Stall <= 0 || s.authority() != "sqlite" {
		t.Errorf("%+v, and the Goal is in %s", p, s.authority())
	}
	stall := *p.Stall
	back := s.back(there)
	if p = s.await(back, fleet.Settled); p.Cursor != "231" || s.authority() != "file" {
		t.Errorf("%+v, and the Goal is in %s", p, s.authority())
	}
	again := s.ask(fleet.Plan{Name: "autumn", Target: "sqlite"})
	q := s.await(again, fleet.Ready)
	recorded := requestFolder(filepath.Join(s.settings.Folder, "requests")).longestStalls()
	if q.Expected == nil || *q.Expected < stall || recorded["sqlite harbour/"+fixture.HistoryGoal] != stall {
		t.Errorf("%+v, after a move with a write stall of %d ms", q, stall)
	}
	var connections int
	if err := s.owner.Pool.QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity a JOIN loopx_fleet.host h ON h.role = a.usename`).Scan(&connections); err != nil || connections != 2 {
		t.Errorf("the agent holds %d connections, %v", connections, err)
	}
	var bundles int
	if err := s.operator.Pool.QueryRow(t.Context(), "SELECT count(*) FROM loopx_fleet.evidence WHERE length(seal) = 64").Scan(&bundles); err != nil || bundles != 2 {
		t.Errorf("%d bundles of evidence, %v", bundles, err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

// gated has the program wait while the Goal is frozen, and returns the folder that says so.
func (s *site) gated() string {
	s.t.Helper()
	folder := s.t.TempDir()
	s.t.Setenv(gateFolder, folder)
	s.t.Setenv(gateProgram, s.settings.Program)
	self, err := os.Executable()
	if err != nil {
		s.t.Fatal(err)
	}
	s.settings.Program = self
	return folder
}

// An agent dies while its command has the Goal frozen. The next one waits for that command, and the Goal
// moves once.
func TestTheNextAgentGoesOn_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newSite(t)
	folder := s.gated()
	request := s.ask(fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Stall: time.Hour}})
	s.release(request)
	first := exec.Command(s.settings.Program)
	first.Env = append(os.Environ(), agentURL+"="+s.url, agentFolder+"="+s.settings.Folder, agentRegistry+"="+s.settings.Registries["harbour"])
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	until(filepath.Join(folder, "frozen"))
	if err := first.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = first.Wait() // it was killed
	stop := s.agent()
	time.AfterFunc(time.Second, func() { _ = os.WriteFile(filepath.Join(folder, "go"), nil, 0o600) })
	if p := s.await(request, fleet.Settled); p.Attempt != 1 || s.authority() != "sqlite" {
		t.Errorf("%+v, and the Goal is in %s", p, s.authority())
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

// An agent that is asked to end interrupts what takes too long. That undoes itself, and the next agent
// goes on.
func TestAnAgentIsReplaced_Slow(t *testing.T) {
	s := newSite(t)
	folder := s.gated()
	s.settings.Grace = time.Millisecond
	request := s.ask(fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Stall: time.Hour}})
	s.release(request)
	stop := s.agent()
	until(filepath.Join(folder, "frozen"))
	if err := stop(); err != nil || s.authority() != "file" {
		t.Fatalf("%v, and the Goal is in %q", err, s.authority())
	}
	if err := os.WriteFile(filepath.Join(folder, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	stop = s.agent()
	if p := s.await(request, fleet.Settled); s.authority() != "sqlite" {
		t.Errorf("%+v, and the Goal is in %s", p, s.authority())
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

// until waits for a file.
func until(path string) {
	for !there(path) {
		time.Sleep(10 * time.Millisecond)
	}
}

// A copy of a host waits while the agent of the host runs, and is refused afterwards, until somebody says that
// the host has moved.
func TestACopyOfAHost_Slow(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	stop := s.agent()
	request := s.ask(fleet.Plan{Name: "spring", Target: "sqlite"})
	s.await(request, fleet.Ready)
	folder := t.TempDir()
	if err := os.CopyFS(folder, os.DirFS(s.settings.Folder)); err != nil {
		t.Fatal(err)
	}
	var said lines
	original := s.settings
	s.settings.Folder, s.settings.Log = folder, slog.New(slog.NewTextHandler(&said, nil))
	second := make(chan error, 1)
	go func() { second <- Run(t.Context(), s.settings, opening(s.url)) }()
	for !said.has("another agent speaks for north, since ") {
		time.Sleep(10 * time.Millisecond)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := <-second; ledgertest.Reason(err) != "host_copied" || said.has("ready") {
		t.Fatal(err)
	}
	if err := s.operator.MoveHost(t.Context(), "north"); err != nil {
		t.Fatal(err)
	}
	stop = s.agent()
	for !said.has("ready") {
		time.Sleep(10 * time.Millisecond)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := Run(t.Context(), original, opening(s.url)); ledgertest.Reason(err) != "host_copied" {
		t.Error("the old machine ended with", err)
	}
}

// An agent that was upgraded before the database waits for it. One of this release works with the tables of the next.
func TestAnUpgradeInTheMiddle_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	s := newSite(t)
	var said lines
	s.settings.Log = slog.New(slog.NewTextHandler(&said, nil))
	stop := func() error { return nil }
	for version, word := range []string{"loopx-fleet install", "", "", "", "ready"} {
		if _, err := s.owner.Pool.Exec(t.Context(), "UPDATE loopx_fleet.version SET version = $1", version); err != nil {
			t.Fatal(err)
		}
		if version == 0 {
			stop = s.agent()
		}
		for !said.has(word) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	if err := stop(); err != nil || said.has("does not answer") {
		t.Error(err, said.String())
	}
}

// A disk that is full does not end an agent that works.
func TestAFullDisk(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	folder := t.TempDir()
	v := &hostClaim{ledger: ledgertest.New(t, "north").As(t, "north"), host: "north", folder: folder, process: randomID(), logIfUnreachable: func(err error) error { return err },
		end: func(err error) { t.Error("it ends:", err) }}
	defer v.close()
	for range 2 {
		if err := v.ensureClaim(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(folder); err != nil { // no file can be made there any more
			t.Fatal(err)
		}
		v.lastTurnAt = v.lastTurnAt.Add(-turnEvery)
	}
}

// lines is what an agent logs, for a test that reads it meanwhile.
type lines struct {
	sync.Mutex
	strings.Builder
}

func (l *lines) Write(text []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	return l.Builder.Write(text)
}

func (l *lines) has(text string) bool {
	l.Lock()
	defer l.Unlock()
	return strings.Contains(l.String(), text)
}
