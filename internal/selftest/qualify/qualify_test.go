package qualify_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/selftest/qualify"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// writerDir is set for the process that is to be killed.
const writerDir = "QUALIFY_TEST_WRITER"

func TestMain(m *testing.M) {
	if dir := os.Getenv(writerDir); dir != "" {
		if err := qualify.Write(context.Background(), scratch(dir), os.Args[1]); err != nil {
			panic(err)
		}
	}
	os.Exit(fixture.Main(m))
}

func scratch(dir string) stores.Scratch {
	return stores.Scratch{Kind: authority.KindSQLite, Dir: filepath.Join(dir, "stores")}
}

// config is a run over a short history: everything is measured, and no budget is judged.
func config(t *testing.T) qualify.Config {
	t.Helper()
	dir := t.TempDir()
	return qualify.Config{Dir: dir, Profile: qualify.Machine("sqlite 3", evidence.Environment{Program: "test"}, dir), Stores: scratch(dir), Clock: time.Now, History: 60,
		Watch: func(progress.Report) {},
		Writer: func(goal string) *exec.Cmd {
			writer := exec.Command(os.Args[0], goal)
			writer.Env = append(os.Environ(), writerDir+"="+dir)
			return writer
		}}
}

// A run that was ended goes on with what is missing, and another one has nothing to do.
func TestRunGoesOn_Slow(t *testing.T) {
	c := config(t)
	ctx, stop := context.WithCancel(t.Context())
	parts := 0
	c.Watch = func(progress.Report) {
		if parts++; parts == 5 {
			stop()
		}
	}
	first, err := qualify.Run(ctx, c)
	if !errors.Is(err, context.Canceled) || len(first.Parts) == 0 || len(first.Parts) > 4 {
		t.Fatalf("%d parts were measured before the end, %v", len(first.Parts), err)
	}
	c.Watch = func(progress.Report) {}
	second, err := qualify.Run(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range first.Parts {
		if !second.Parts[i].FinishedAt.Equal(p.FinishedAt) {
			t.Errorf("%s was measured twice", p.Name)
		}
	}
	for _, p := range second.Parts {
		if len(p.Latencies) == 0 {
			t.Errorf("nothing was measured in %s", p.Name)
		}
	}
	if len(second.Parts) != 6 || second.Result != qualify.Missing || second.Count(qualify.Missing) != len(second.Budgets) {
		t.Errorf("%d parts, %s: %+v", len(second.Parts), second.Result, second.Budgets)
	}
	third, err := qualify.Run(t.Context(), c)
	if err != nil || !third.UpdatedAt.Equal(second.UpdatedAt) {
		t.Errorf("something was measured again: %v", err)
	}
	page, err := os.ReadFile(filepath.Join(c.Dir, "ledger.html"))
	if err != nil || !strings.Contains(string(page), "Qualification of sqlite 3") || strings.Contains(string(page), c.Dir) {
		t.Errorf("the page: %v", err)
	}
}

// A writer that is not there to be killed proves nothing.
func TestWriterThatEnds(t *testing.T) {
	c := config(t)
	c.Quick, c.History = true, 30
	c.Writer = func(string) *exec.Cmd { return exec.Command(os.Args[0], "-test.run=^$") }
	l, err := qualify.Run(t.Context(), c)
	if err == nil || len(l.Parts) != 1 {
		t.Errorf("%d parts, %v", len(l.Parts), err)
	}
}

// A ledger speaks of one profile.
func TestAnotherProfileIsRefused(t *testing.T) {
	c := config(t)
	c.Quick, c.History = true, 30
	if _, err := qualify.Run(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	c.Profile.Store = "sqlite 4"
	_, err := qualify.Run(t.Context(), c)
	if r := failure.AsRefusal(err); r.Reason != "qualification_of_another_profile" {
		t.Errorf("%v", err)
	}
}

// What counts is where a link leads to, also before the folder is made.
func TestFileSystemBehindALink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{link, filepath.Join(link, "new")} {
		if got, want := qualify.Machine("", evidence.Environment{}, path), qualify.Machine("", evidence.Environment{}, "/proc"); got != want {
			t.Errorf("%s: %+v, want %+v", filepath.Base(path), got, want)
		}
	}
}

// A promotion trusts what was measured, not the result that the ledger says; and only on the same machine and file system.
func TestNamedLedger(t *testing.T) {
	dir := t.TempDir()
	here := evidence.Environment{Program: "a later version", Platform: "linux/amd64", CPUs: 2}
	profile := qualify.Machine("SQLite 3.1", here, dir)
	profile.Program = "test"
	path := filepath.Join(dir, "ledger.json")
	named := func(p qualify.Profile, headMicros int64) hold.Qualified {
		t.Helper()
		text, err := json.Marshal(qualify.Ledger{SchemaVersion: qualify.Schema, Profile: p, Result: qualify.Passed,
			Parts: []qualify.Part{{Name: "64KiB", Transactions: 10_000, Latencies: []evidence.Latency{{Operation: "head", P95Micros: headMicros}}}}})
		if err == nil {
			err = os.WriteFile(path, text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		q, err := qualify.Named(path, dir, here)
		if err != nil {
			t.Fatal(err)
		}
		if q.File != path || q.Digest != authority.DigestOf(text) {
			t.Errorf("%+v", q)
		}
		return hold.Qualified{Kind: q.Kind, Here: q.Here, Measured: q.Measured, Exceeded: q.Exceeded}
	}
	if got, want := named(profile, 50_000), (hold.Qualified{Kind: authority.KindSQLite, Here: true, Measured: true}); got != want {
		t.Errorf("%+v", got)
	}
	if got := named(profile, 50_001); !got.Exceeded {
		t.Errorf("a budget is exceeded: %+v", got)
	}
	server := profile
	server.Store, server.FileSystem = "PostgreSQL 17.1 (Debian)", qualify.Machine("", here, "").FileSystem
	if got := named(server, 1); got.Kind != authority.KindPostgreSQL || !got.Here {
		t.Errorf("in a server: %+v", got)
	}
	for _, other := range []func(*qualify.Profile){func(p *qualify.Profile) { p.CPUs++ }, func(p *qualify.Profile) { p.Machine = "other" }, func(p *qualify.Profile) { p.FileSystem = "nfs" }} {
		p := profile
		other(&p)
		if named(p, 1).Here {
			t.Errorf("another profile: %+v", p)
		}
	}
	if err := os.WriteFile(path, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for path, reason := range map[string]string{path: "qualification_invalid", path + ".gone": "qualification_unreachable"} {
		if _, err := qualify.Named(path, dir, here); failure.AsRefusal(err).Reason != reason {
			t.Errorf("%v, want %s", err, reason)
		}
	}
}
