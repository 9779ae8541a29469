package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/control"
	"github.com/loopx-project/loopx-migrate/internal/fleet/demo"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// binaries returns a folder with both programs. They are copies, because one looks for the other beside itself.
func binaries(t testing.TB) string {
	t.Helper()
	builds.Lock()
	defer builds.Unlock()
	if builds.dir == "" {
		dir, err := os.MkdirTemp("", "fleet-test")
		require.NoError(t, err)
		builds.dir = dir
		// Another process copies: a child forked meanwhile would keep a file open for writing, and it could not be run.
		require.NoError(t, exec.Command("cp", fixture.Program(t, "loopx-fleet"), fixture.Program(t, "loopx-migrate"), dir).Run())
	}
	return builds.dir
}

var builds struct {
	sync.Mutex
	dir string
}

// newOneHostFleet is a fleet whose host north has some Goals in journals. Nothing runs yet.
func newOneHostFleet(t *testing.T, goals int) *operator {
	t.Helper()
	pgtest.Server(t) // skips when there are no programs
	site, err := demo.New(t.Context(), filepath.Join(binaries(t), "loopx-fleet"), "north")
	t.Cleanup(func() { require.NoError(t, site.Close()) })
	require.NoError(t, err)
	for range goals {
		require.NoError(t, site.Hosts[0].Lay())
	}
	return &operator{t: t, site: site, began: time.Now()}
}

// mustRun runs a command that has to succeed.
func (o *operator) mustRun(words ...string) facts {
	o.t.Helper()
	f := o.run(words...)
	if f.Exit != 0 {
		o.t.Fatal(words, f.Sentence)
	}
	return f
}

// waitForState waits until the newest plan has a number of Goals in a state.
func (o *operator) waitForState(state fleet.State, goals int) {
	o.t.Helper()
	o.waitUntil(3*time.Minute, func(f fleet.Snapshot) bool { return f.Plans[0].States()[state] == goals })
}

// writeAndReadReport writes and verifies the report of a plan, and reads it.
func (o *operator) writeAndReadReport(plan string) (r fleet.Record) {
	o.t.Helper()
	folder := o.t.TempDir()
	o.mustRun("report", plan, "--to", folder)
	o.mustRun("verify", folder)
	text, err := os.ReadFile(filepath.Join(folder, "plan.json"))
	require.NoError(o.t, errors.Join(err, json.Unmarshal(text, &r)))
	return r
}

func commit(t *testing.T, place authority.Place, id string) {
	t.Helper()
	_, err := (testwriter.Writer{Place: place, Stores: stores.Remembering(), LockWait: time.Minute}).Write(t.Context(), id)
	require.NoError(t, err)
}

// port is a Goal of a test.
type port struct {
	host  *demo.Host
	place authority.Place
	acked []string // operations that its writer had an answer for
}

// operator does what the program prints.
type operator struct {
	t      testing.TB
	site   *demo.Site
	began  time.Time
	said   string
	ledger *ledger.Ledger
}

func (o *operator) say(format string, args ...any) {
	o.t.Logf("%5.0f s  %s", time.Since(o.began).Seconds(), fmt.Sprintf(format, args...))
}

type facts struct {
	Reason   string `json:"reason_code"`
	Exit     int
	Sentence string
	Facts    struct {
		Fleet fleet.Snapshot
		Found fleet.Forecast
		Start struct {
			Digest string
			Waves  []struct{ First []string }
		}
		Rollback control.Back
	}
}

func (o *operator) run(words ...string) (f facts) {
	out, err := o.site.Run(context.Background(), append([]string{"--output=json"}, words...)...)
	if failed := json.Unmarshal([]byte(out), &f); failed != nil {
		o.t.Errorf("%v: %v, %v: %s", words, err, failed, out)
	}
	if words[0] != "status" {
		o.say("%s: exit %d %s", strings.Join(words, " "), f.Exit, f.Reason)
	}
	return f
}

// snapshot is what status shows. A kept connection costs far less than a process for each look.
func (o *operator) snapshot() (fleet.Snapshot, error) {
	if o.ledger == nil {
		l, err := ledger.Open(o.t.Context(), o.site.URL(demo.Operator)+"&password="+o.site.Server.Password)
		if ledgertest.Reason(err) == "fleet_older" {
			return o.run("status").Facts.Fleet, nil
		}
		require.NoError(o.t, err)
		o.ledger = l
		o.t.Cleanup(l.Close)
	}
	return o.ledger.Snapshot(o.t.Context(), "")
}

func (o *operator) waitUntil(patience time.Duration, done func(fleet.Snapshot) bool) {
	o.t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Second / 2) {
		f, err := o.snapshot()
		if err != nil {
			continue // the server is down right now
		}
		var words []string
		for _, p := range f.Plans {
			states := map[fleet.State]int{}
			for _, w := range p.Waves {
				for s, n := range w.States {
					states[s] += n
				}
			}
			words = append(words, fmt.Sprintf("%s %s %v", p.Name, p.Phase, states))
		}
		for _, trouble := range f.Trouble {
			words = append(words, trouble.Code+": "+trouble.Sentence)
		}
		if text := strings.Join(words, "; "); text != o.said {
			o.say("%s", text)
			o.said = text
		}
		if done(f) {
			return
		}
	}
	o.t.Fatalf("it did not come so far within %s", patience)
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (p *port) holdsAll(t *testing.T, kind authority.Kind) {
	ref := (&storeops.Goal{Place: p.place}).Ref(kind, driver.AccessReadOnly)
	if kind == authority.KindPostgreSQL {
		ref.Tenant, ref.Server = "harbour", strings.TrimPrefix(p.host.Flags[0], "--postgres=")
	}
	opened, err := stores.Remembering().Open(t.Context(), ref)
	if err != nil {
		t.Errorf("%s: %v", p.place.GoalID(), err)
		return
	}
	defer opened.Close()
	for _, id := range p.acked {
		if _, err := opened.Receipt(t.Context(), id); err != nil {
			t.Errorf("%s was acknowledged to %s: %v", id, p.place.GoalID(), err)
		}
	}
}

func counted(f fleet.Snapshot) (n int) {
	for _, g := range f.Goals {
		n += g.Goals
	}
	return n
}
