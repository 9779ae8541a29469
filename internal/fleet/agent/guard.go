package agent

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	// overrun is how long a command may exceed its stall limit, to undo its work, before it is killed.
	overrun = 5 * time.Second
	// defaultStallLimit applies to commands that have no stall limit of their own: rollback, resume and abort.
	defaultStallLimit = 2 * time.Minute
)

// command is a running child that may freeze a Goal. It is noted in the state folder, because it outlives an agent
// that is killed.
type command struct {
	Version int           `json:"version"`
	PID     int           `json:"pid"`
	Goal    fleet.Key     `json:"goal"`
	Request string        `json:"request"`
	Limit   time.Duration `json:"limit_ns"`
	Began   time.Time     `json:"began_at"`
}

func (a *agent) commandFile(c command) string {
	return filepath.Join(a.Folder, fmt.Sprintf("command-%d.json", c.PID))
}

// programWithStallLimit returns the Goal's program, set up to be killed if it keeps writers out for longer than limit.
// River's timeout cannot do that: it counts from the start of the job, and the copy before the freeze can take
// hours.
func (a *agent) programWithStallLimit(g goal, request string, limit time.Duration) child.Program {
	place, err := a.locateGoal(g.key)
	if err != nil {
		return g.Program // the command will not find the Goal either
	}
	g.Started = func(pid int) func() {
		c := command{stateVersion, pid, g.key, request, limit, time.Now()}
		if err := writeState(a.commandFile(c), c); err != nil {
			a.Log.Error("the state folder cannot be written", "error", err)
		}
		ctx, stop := context.WithCancel(context.Background())
		var guard sync.WaitGroup
		guard.Go(func() { a.enforceStallLimit(ctx, c, place, func() bool { return ctx.Err() == nil }) })
		return func() {
			stop()
			guard.Wait()
			_ = atomicfile.Remove(a.commandFile(c)) // the next agent tries again
		}
	}
	return g.Program
}

// enforceStallLimit measures how long a command keeps writers out, and kills it when it is overdue. It reads the
// selector and the lock itself, because a command that hangs reports nothing. same reports whether the process id
// still belongs to the command.
func (a *agent) enforceStallLimit(ctx context.Context, c command, place authority.Place, same func() bool) {
	var since time.Time
	defer a.inventory.setFrozenSince(c.Goal, time.Time{})
	for ; ctx.Err() == nil && same(); sleep(ctx, 100*time.Millisecond) {
		now := time.Now()
		selector, err := os.Stat(place.Selector())
		frozen := fence.ReadSelector(place).State == fence.SelectorFrozen
		if !frozen && lockfile.Running(place.TodoWriterLock()).PID != c.PID {
			since = time.Time{}
			a.inventory.setFrozenSince(c.Goal, since)
			continue
		}
		since = cmp.Or(since, now)
		a.inventory.recordFreeze(c.Request, span{since, now})
		if again, gone := os.Stat(place.Selector()); frozen && err == nil && gone == nil && os.SameFile(selector, again) {
			a.inventory.recordFreeze(c.Request, span{selector.ModTime(), now}) // an earlier command may have frozen it
			if at := selector.ModTime(); at.After(c.Began) && at.Before(since) {
				since = at // a restart of the agent does not extend the limit
			}
		}
		if now.Sub(since) > time.Second { // an ordinary freeze is over before anybody could read a report of it
			a.inventory.setFrozenSince(c.Goal, since)
		}
		if now.Sub(since) > c.Limit+overrun && same() {
			process, err := os.FindProcess(c.PID)
			if err == nil {
				err = process.Kill()
			}
			a.Log.Warn("killed a command that exceeded the stall limit", "goal", c.Goal.Registry+"/"+c.Goal.Goal, "pid", c.PID, "limit", c.Limit, "error", err)
			signalWithoutBlocking(a.inventory.moved)
			return
		}
	}
}

// findOrphanedCommands returns the commands that the previous agent left running.
func (a *agent) findOrphanedCommands() (all []command) {
	names, _ := fs.Glob(os.DirFS(a.Folder), "command-*.json") // Glob fails only for a malformed pattern
	for _, name := range names {
		var c command
		if readState(filepath.Join(a.Folder, name), &c) == nil && c.PID > 0 {
			all = append(all, c)
		}
	}
	return all
}

// enforceStallLimitOnOrphans guards the previous agent's commands for as long as they hold their Goals' operator
// locks. The lock shows that the process id has not been reused.
func (a *agent) enforceStallLimitOnOrphans(ctx context.Context, orphans []command) {
	var guards sync.WaitGroup
	defer guards.Wait()
	for _, c := range orphans {
		guards.Go(func() {
			if place, err := a.locateGoal(c.Goal); err == nil {
				a.enforceStallLimit(ctx, c, place, func() bool { return lockfile.Running(manifest.Open(place).OperatorLock()).PID == c.PID })
			}
			if ctx.Err() == nil {
				_ = atomicfile.Remove(a.commandFile(c)) // the next agent tries again
			}
		})
	}
}

// locateGoal finds a Goal's files as loopx-migrate does.
func (a *agent) locateGoal(key fleet.Key) (authority.Place, error) {
	set, err := a.openRegistry(key.Registry)
	if err != nil {
		return authority.Place{}, err
	}
	home, err := set.Home(key.Goal)
	return home.Place, err
}

func (a *agent) openRegistry(name string) (*locate.Set, error) {
	return locate.Open(locate.Choice{Registry: a.Registries[name]}, locate.Environment)
}
