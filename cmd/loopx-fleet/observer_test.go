//go:build scale

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// selector reads the Goal's selector without the code under test.
func (p *voyage) selector() (provider string, frozen bool) {
	var s struct {
		Schema   string `json:"schema_version"`
		Provider string `json:"provider"`
	}
	file, err := os.OpenFile(p.place.Selector(), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "", errors.Is(err, syscall.EWOULDBLOCK) // a move makes readers wait
	}
	defer file.Close()
	if json.NewDecoder(file).Decode(&s) != nil {
		return "", false
	}
	return s.Provider, strings.Contains(s.Schema, "frozen")
}

// interval is the time between two looks. On an idle machine a freeze lasts a few milliseconds, so a command that is
// to be stopped in one is watched closely.
func (p *voyage) interval() time.Duration {
	if p.stop != nil && p.closed == 0 && lockfile.Running(filepath.Join(p.place.Migration(), "operator")).PID != 0 {
		return 100 * time.Microsecond
	}
	return 20 * time.Millisecond
}

// observe measures the Goal's longest freeze.
func (p *voyage) observe(ctx context.Context) {
	var since time.Time
	for open := time.Now(); ctx.Err() == nil; time.Sleep(p.interval()) {
		before := time.Now()
		if _, frozen := p.selector(); !frozen {
			p.closedAtMost, open, since = max(p.closedAtMost, time.Since(open)), before, time.Time{}
			continue
		}
		since = cmp.Or(since, time.Now())
		p.closed = max(p.closed, before.Sub(since))
		if p.stop != nil {
			p.stop()
		}
	}
}

// stopCommand sends SIGSTOP to the command that has the Goal frozen.
func (p *voyage) stopCommand() bool {
	pid := lockfile.Running(filepath.Join(p.place.Migration(), "operator")).PID
	if pid == 0 || syscall.Kill(pid, syscall.SIGSTOP) != nil {
		return false
	}
	time.Sleep(20 * time.Millisecond) // a system call that has begun still ends
	_, frozen := p.selector()
	if !frozen {
		_ = syscall.Kill(pid, syscall.SIGCONT) // too late; it may even have ended
	}
	return frozen
}

// damage takes the stores of two complete Goals away. The operator repairs one and skips the other.
type damage struct {
	ports          []*voyage
	repaired, lost *voyage
}

func (d *damage) inflict(o *operator, f fleet.Snapshot) {
	if d.lost != nil || !slices.ContainsFunc(f.Plans, func(p fleet.PlanState) bool { return p.Name == "files" && p.States()[fleet.Settled] >= 4 }) {
		return
	}
	complete, _ := o.site.Run(o.t.Context(), "goals", "--plan=files", "--state=complete", "--output=json") // the database may be down
	for i, p := range d.ports {
		if i%5 == 0 || p == d.repaired || d.lost != nil || !strings.Contains(complete, p.place.GoalID()) { // every fifth has a writer
			continue
		}
		o.say("the store of %s is taken away", p.place.GoalID())
		require.NoError(o.t, os.Rename(p.place.Database(), p.place.Database()+".away"))
		d.lost, d.repaired = d.repaired, p
	}
}

// repair reports whether an unhealthy Goal is worth a retry.
func (d *damage) repair(t testing.TB, trouble fleet.Trouble) bool {
	switch id := trouble.Goal.Goal; {
	case d.lost != nil && id == d.lost.place.GoalID():
		return false
	case d.repaired != nil && id == d.repaired.place.GoalID():
		if err := os.Rename(d.repaired.place.Database()+".away", d.repaired.place.Database()); !errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
		}
	default:
		t.Fatalf("a Goal that nobody damaged is reported unhealthy: %+v", trouble)
	}
	return true
}

// agree compares the reports with what the observer saw of each Goal.
func agree(t *testing.T, ports []*voyage, reported []fleet.Entry) {
	// A stall also counts the time under LoopX's locks, around the frozen selector.
	const shorter, longer = 250 * time.Millisecond, 1500 * time.Millisecond
	for _, p := range ports {
		i := slices.IndexFunc(reported, func(e fleet.Entry) bool { return e.Goal.Goal == p.place.GoalID() })
		if i < 0 || reported[i].Move.Stall == nil {
			t.Errorf("no report has %s with its stall", p.place.GoalID())
			continue
		}
		kind, _ := p.selector()
		state := fleet.Settled
		if _, err := os.Stat(p.place.Database()); kind == "sqlite" && err != nil {
			kind, state = "", fleet.Unhealthy
		} else {
			p.holdsAll(t, authority.Kind(kind))
		}
		got := reported[i]
		stall := time.Duration(*got.Move.Stall) * time.Millisecond
		say := t.Logf
		if got.Authority != kind || got.Move.State != state || (got.Standing == fleet.GoalLive) != (state == fleet.Settled) || stall < p.closed-shorter || stall > p.closedAtMost+longer {
			say = func(format string, args ...any) { t.Errorf("DIFFERS "+format, args...) }
		}
		say("%s: reported %q %s %s; observed %q %s %s to %s", got.Key, got.Authority, got.Move.State, stall, kind, state,
			p.closed.Round(time.Millisecond), p.closedAtMost.Round(time.Millisecond))
	}
}
