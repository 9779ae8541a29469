package soak_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary/arms"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// rate makes a day last 86 milliseconds.
const rate = 1_000_000

func TestMain(m *testing.M) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var err error
	switch last := os.Args[len(os.Args)-1]; last {
	case "worker":
		err = soak.Work(ctx, stores.Remembering(), time.Now, os.Stdin, os.Stdout)
	case "canary-agent":
		err = runCanaryAgent(ctx)
	case "version":
		fmt.Println(`{"facts": {"version": "v0.0.1"}}`)
	case "runner":
		r, left := newRunner(os.Args[1]), 0
		if left, err = strconv.Atoi(os.Args[2]); err != nil {
			break
		}
		r.Tell = func(soak.Plan, *soak.Account) {
			if left--; left == 0 {
				fmt.Println("enough")
				select {} // until it is killed
			}
		}
		err = r.Run(ctx)
	default:
		os.Exit(pgtest.Main(m))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runCanaryAgent does what canary-agent does.
func runCanaryAgent(ctx context.Context) error {
	var errand arms.Errand
	if err := json.NewDecoder(os.Stdin).Decode(&errand); err != nil {
		return err
	}
	history, err := stores.Remembering().Open(ctx, errand.Ref)
	if err != nil {
		return err
	}
	return errand.Run(ctx, history, time.Now)
}

// newRunner returns a Runner for the soak in a folder, with this test binary as its worker.
func newRunner(dir string) *soak.Runner {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return &soak.Runner{Dir: dir, Stores: stores.Remembering(), Worker: arms.Program{Command: []string{self, "worker"}, Environment: os.Environ()},
		Version: "v0.0.2", Now: time.Now, Suspended: func() time.Duration { return 0 }, Tell: func(soak.Plan, *soak.Account) {}}
}

func beginSoak(t *testing.T, p soak.Plan) string {
	t.Helper()
	dir := t.TempDir()
	p.Run, p.Accelerate, p.Started, p.Bytes = "test", rate, time.Now(), 8<<10
	if p.Pace == 0 {
		p.Pace = 8 * 3600
	}
	if err := soak.Begin(dir, p); err != nil {
		t.Fatal(err)
	}
	return dir
}

func run(t *testing.T, r *soak.Runner) soak.Report {
	t.Helper()
	if err := r.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	report, err := soak.Look(t.Context(), r.Dir, stores.Remembering())
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// In thirty days every event happens on each of its days, and passes.
func TestThirtyDays_Slow(t *testing.T) {
	dir := beginSoak(t, soak.Plan{Kind: authority.KindSQLite, Days: 30})
	r := newRunner(dir)
	r.Other = r.Worker.Command[0]
	began := time.Now()
	r.Stores = &flakyStores{Drivers: r.Stores}
	asked := 0
	r.Suspended = func() time.Duration { // ten seconds, in which the wall clock stands still: two gaps
		if asked++; asked < 10 {
			return 0
		}
		return 10 * time.Second
	}
	report := run(t, r)
	for event, days := range map[string]int{"lease_expiry": 5, "consumer": 28, "retry": 6, "kill": 15, "pause": 5,
		"disk_full": 3, "restore": 3, "other_program": 3, "suspend": 3, "reopen": 30} {
		if n := report.Count(event, soak.Passed); n != days {
			t.Errorf("%s passed %d times, and has %d days", event, n, days)
		}
	}
	if report.Verdict != soak.SoakAccelerated || report.Running || report.Elapsed > time.Since(began).Seconds() {
		t.Errorf("verdict %s, running %t, elapsed %f s", report.Verdict, report.Running, report.Elapsed)
	}
	if !slices.ContainsFunc(report.Gaps, func(g soak.Gap) bool { return g.Kind == soak.WasSuspended && g.Length == 10 }) {
		t.Errorf("gaps: %+v", report.Gaps)
	}
	path := filepath.Join(t.TempDir(), "page.html")
	if err := report.WritePage(path); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(path); err != nil || bytes.Count(text, []byte("<tr>")) != 10+101+2+3 { // events, outcomes, gaps, heads
		t.Errorf("%v: the page has %d rows", err, bytes.Count(text, []byte("<tr>")))
	}
	if report.Check.Found != report.Operations {
		t.Errorf("%d operations are in the store, and %d were acknowledged", report.Check.Found, report.Operations)
	}
}

// flakyStores opens stores that are sometimes unreachable.
type flakyStores struct {
	driver.Drivers
	opened int
}

func (a *flakyStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if a.opened++; a.opened%9 == 0 {
		return nil, &authority.Error{Verb: "open", Class: authority.ClassUnavailable, Reason: authority.ReasonConnectionUnavailable}
	}
	return a.Drivers.Open(ctx, ref)
}

// On the other stores the first four days pass. The disk of a server is not the soak's.
func TestOtherStores_Slow(t *testing.T) {
	db := pgtest.New(t)
	server := pgstore.Server{DSN: db.DSN(pgtest.Admin)}
	if _, err := pgstore.Install(t.Context(), server, pgstore.InstallOptions{Identity: pgstore.NewIdentity()}); err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[authority.Kind]string{authority.KindFile: "", authority.KindPostgreSQL: "disk_full"} {
		t.Run(string(kind), func(t *testing.T) {
			p := soak.Plan{Kind: kind, Days: 4}
			if want != "" {
				p.Server, p.Tenant = server.DSN, "tenant-a"
			}
			report := run(t, newRunner(beginSoak(t, p)))
			for _, e := range report.Events {
				if (e.Outcome != soak.Passed) != (e.Event == want) || e.Outcome == soak.Failed {
					t.Errorf("%+v", e)
				}
			}
			if len(report.Events) != 14 || report.Check.Found != report.Operations {
				t.Errorf("%d events, %d operations found, %+v", len(report.Events), report.Check.Found, report.Answers)
			}
		})
	}
}

// A soak whose process is killed again and again, each time a few lines later, still comes to its end,
// and loses nothing.
func TestKilledRunner(t *testing.T) {
	dir := beginSoak(t, soak.Plan{Kind: authority.KindSQLite, Days: 4})
	lives := 0
	for ; runAndKill(t, dir, firstKill+3*lives); lives++ {
		if after := readReport(t, dir); after.Running || !after.Stopped() {
			t.Errorf("after kill %d: running %t, finished %t", lives, after.Running, after.Finished)
		}
		file, err := os.OpenFile(filepath.Join(dir, soak.LedgerName), os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			_, err = file.WriteString(`{"previous":"`) // as if it was killed in the middle of a line
		}
		if err := errors.Join(err, file.Close()); err != nil {
			t.Fatal(err)
		}
	}
	report := run(t, newRunner(dir))
	if lives < 5 || report.Processes != lives+1 || len(report.Gaps) != lives || report.Check.Found != report.Operations {
		t.Errorf("%d kills, %d processes, %d gaps; %d operations of %d are there", lives, report.Processes, len(report.Gaps), report.Check.Found, report.Operations)
	}
	for _, e := range report.Events {
		if e.Outcome != soak.Passed {
			t.Errorf("%+v", e)
		}
	}
}

// firstKill is after how many lines the first process is killed.
const firstKill = 4

// runAndKill runs a soak in a process of its own and kills that after so many lines of the ledger. It
// returns false when the soak came to its end before.
func runAndKill(t *testing.T, dir string, lines int) bool {
	t.Helper()
	command := exec.Command(newRunner(dir).Worker.Command[0], dir, strconv.Itoa(lines), "runner")
	command.Stderr = os.Stderr
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if !bufio.NewScanner(out).Scan() {
		if err := command.Wait(); err != nil {
			t.Fatal(err)
		}
		return false
	}
	if !readReport(t, dir).Running {
		t.Error("it runs, and is not called running")
	}
	if lines == firstKill { // it waits a second
		if err := newRunner(dir).Run(t.Context()); failure.AsRefusal(err).Reason != "soak_running" {
			t.Errorf("a second process: %v", err)
		}
	}
	if err := command.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = command.Wait() // it was killed
	return true
}

// runUntil runs a soak until its ledger has a line that matches.
func runUntil(t *testing.T, dir string, enough func(*soak.Account) bool) soak.Report {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := newRunner(dir)
	r.Tell = func(_ soak.Plan, a *soak.Account) {
		if enough(a) {
			cancel()
		}
	}
	if err := r.Run(ctx); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	return readReport(t, dir)
}

// A store that was set back lost what was acknowledged since. The next event fails, names each
// operation and keeps the store.
func TestStoreSetBack(t *testing.T) {
	dir := beginSoak(t, soak.Plan{Kind: authority.KindSQLite, Days: 2})
	database := filepath.Join(dir, "store", "goal.sqlite")
	first := runUntil(t, dir, func(a *soak.Account) bool { return a.Acknowledged() >= 4 })
	old, err := os.ReadFile(database)
	if err != nil {
		t.Fatal(err)
	}
	later := runUntil(t, dir, func(a *soak.Account) bool { return a.Acknowledged() >= first.Operations+3 })
	for _, beside := range []string{"-wal", "-shm"} {
		if err := os.Remove(database + beside); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(database, old, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := newRunner(dir).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	report := readReport(t, dir)
	if report.Verdict != soak.SoakFailed || failure.AsRefusal(report.Err()).Reason != "soak_failed" {
		t.Fatalf("%+v", report)
	}
	failed := report.Events[slices.IndexFunc(report.Events, func(r soak.Result) bool { return r.Outcome == soak.Failed })]
	var found struct{ Check soak.Check }
	text, err := os.ReadFile(filepath.Join(dir, failed.Evidence, "found.json"))
	if err == nil {
		err = json.Unmarshal(text, &found)
	}
	if lost := later.Operations - first.Operations; err != nil || len(found.Check.Lost) != lost {
		t.Errorf("%v: %d operations were lost, and it names %q", err, lost, found.Check.Lost)
	}
	if _, err := os.Stat(filepath.Join(dir, failed.Evidence, "goal.sqlite")); err != nil {
		t.Error(err)
	}
}
