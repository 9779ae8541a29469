// Package agent runs a fleet's requests on one host, reports their progress, and makes sure that no Goal stays frozen.
package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/riverqueue/river"

	"github.com/loopx-project/loopx-migrate/internal/cli/coprocess"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Settings configure an agent. None of them comes from the database.
type Settings struct {
	Registries       map[string]string // paths of LoopX's registries, by their names in the fleet
	Program          string            // path of loopx-migrate
	Postgres, Tenant string            // target of moves to PostgreSQL; empty if those are not allowed
	Slots            int               // how many requests are worked on at a time
	Folder           string            // the state folder, which only one agent may use
	// FrozenAtMost is how long a Goal may stay frozen by hand before the agent unfreezes it; 0 means forever.
	FrozenAtMost time.Duration
	// Grace is how long commands may keep running after the agent is asked to stop, before they are interrupted.
	Grace   time.Duration
	Version string // of this release
	Log     *slog.Logger
	// RehearsalServer is a disposable PostgreSQL server for rehearsals. Without one each starts a private server.
	RehearsalServer string
}

type agent struct {
	Settings
	program    child.Program
	requests   requestFolder
	ledger     database
	host       string
	started    time.Time
	now        func() time.Time
	pause      func(context.Context, time.Duration)
	runCtx     context.Context // ends when the agent is asked to stop
	commandCtx context.Context // context of commands; it ends Grace later
	busy       sync.Map        // *sync.Mutex by fleet.Key, so that only one operation runs on a Goal
	working    sync.Map        // ids of the requests that a job is working on
	inventory  *inventory
	// downSince holds, by request, when its checks first found the store unusable.
	downSince sync.Map
	// listedByLoopX holds the requests whose Goal LoopX listed at the end of the move, so that the first check
	// need not start LoopX again.
	listedByLoopX sync.Map
}

// Run runs the agent until the context ends, and then waits for running commands. open connects to the fleet's
// database. Frozen Goals are recovered even while that database is unreachable.
func Run(ctx context.Context, s Settings, open func(context.Context) (*ledger.Ledger, error)) error {
	if err := atomicfile.MkdirAll(filepath.Join(s.Folder, "requests"), 0o700); err != nil {
		return failure.Unreachable("state_folder", "the state folder cannot be made", err)
	}
	lock, err := lockfile.AcquireKernel(ctx, filepath.Join(s.Folder, "agent"), 0, "loopx-fleet agent")
	if err != nil {
		if busy, is := errors.AsType[*lockfile.BusyError](err); is {
			return failure.Refuse(failure.KindRefused, "agent_running", "process %d is an agent with this state folder", busy.PID)
		}
		return failure.Unreachable("state_folder", "the state folder cannot be locked", err)
	}
	defer func() { _ = lock.Release() }() // the process is about to exit anyway
	removeTemporaryFiles(s.Folder)
	ctx, endCoprocesses := coprocess.Share(ctx, s.Program, childEnvironment(s))
	defer endCoprocesses()
	work, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() {
		s.Log.Info("stopping after running commands finish", "at_most", s.Grace)
		time.AfterFunc(s.Grace, end)
	})()
	requests := requestFolder(filepath.Join(s.Folder, "requests"))
	a := &agent{Settings: s, program: child.Program{Path: s.Program, Env: childEnvironment(s)}, requests: requests, started: time.Now(), now: time.Now, pause: sleep,
		commandCtx: work, inventory: newInventory(requests.longestStalls())}
	if answer := a.program.Run(work, "version"); answer.Exit != 0 { // fail now, instead of later for every Goal
		return failure.Refuse(failure.KindUnreachable, answer.Code, "%s is not the loopx-migrate that this release needs: %s", s.Program, answer.Sentence)
	}
	return a.run(ctx, open)
}

// childEnvironment returns this process's environment for loopx-migrate. It drops the fleet's own settings,
// because the database address may contain a password. It keeps PGPASSWORD only if a server for Goals or
// rehearsals is configured. It also drops the variables that select a Goal, which would conflict with the
// command's flags.
func childEnvironment(s Settings) []string {
	return slices.DeleteFunc(append(os.Environ(), coprocess.FleetVariable+"=1"), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		switch name {
		case "PGPASSWORD":
			return s.Postgres == "" && s.RehearsalServer == ""
		case "LOOPX_MIGRATE_RUNTIME_ROOT", "LOOPX_MIGRATE_REGISTRY", "LOOPX_MIGRATE_GOAL_ID", "LOOPX_MIGRATE_STATE_FILE":
			return true
		}
		return strings.HasPrefix(name, "LOOPX_FLEET_")
	})
}

func (a *agent) run(ctx context.Context, open func(context.Context) (*ledger.Ledger, error)) error {
	ctx, end := context.WithCancelCause(ctx)
	cancel := func() { end(nil) }
	a.runCtx = ctx
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	orphans := a.findOrphanedCommands()
	// Frozen Goals are recovered before any new work begins: once this agent holds the host's claim, or earlier if
	// the database is unreachable.
	look := sync.OnceFunc(func() {
		others.Go(func() { a.enforceStallLimitOnOrphans(ctx, orphans) })
		took := a.surveyGoals(a.commandCtx, true)
		others.Go(func() { a.surveyLoop(ctx, took) })
	})
	l, err := a.connect(ctx, open, look)
	if l == nil {
		return err
	}
	defer l.Close()
	database := newLedgerClient(ctx, l, a.Log)
	database.hostClaim = &hostClaim{ledger: l, log: a.Log, host: a.host, folder: a.Folder, process: randomID(), end: end, logIfUnreachable: database.logIfUnreachable}
	a.ledger = database
	defer database.close()
	if err := database.ensureClaim(ctx); err != nil {
		return shutdownRefusal(ctx)
	}
	look()
	var reports sync.WaitGroup
	defer reports.Wait() // before the database is closed
	defer cancel()
	reports.Go(func() { a.reportLoop(ctx) })
	reports.Go(func() { a.inspectLoop(ctx) })
	reports.Go(func() {
		for ; ctx.Err() == nil; sleep(ctx, 24*time.Hour) {
			a.pruneSavedRequests(ctx)
		}
	})
	workers := river.NewWorkers()
	river.AddWorker(workers, &worker{agent: a})
	client, err := l.Client(river.Config{
		Queues: map[string]river.QueueConfig{fleet.Queue(a.host): {MaxWorkers: a.Slots}}, Workers: workers,
		LeaderElectionDisabled: true, JobTimeout: ledger.JobTimeout, RetryPolicy: &ledger.JobBackoff{}, SoftStopTimeout: a.Grace, Logger: database.log,
	})
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	a.Log.Info("ready", "host", a.host, "slots", a.Slots)
	<-client.Stopped()
	a.Log.Info("ended", "host", a.host)
	return shutdownRefusal(ctx)
}

// shutdownRefusal returns the refusal that made the agent stop by itself, or nil if it was asked to stop.
func shutdownRefusal(ctx context.Context) error {
	if refused, is := errors.AsType[*failure.Refusal](context.Cause(ctx)); is {
		return refused
	}
	return nil
}

// connect retries until the database answers, and calls meanwhile after each failure. It returns nil without an
// error if the agent is asked to stop first.
func (a *agent) connect(ctx context.Context, open func(context.Context) (*ledger.Ledger, error), meanwhile func()) (*ledger.Ledger, error) {
	for pause := time.Second; ctx.Err() == nil; pause = min(2*pause, delayMedium) {
		l, err := a.tryConnect(ctx, open)
		if l != nil {
			return l, nil
		}
		if !isUnreachable(err) {
			return nil, err
		}
		if pause == time.Second {
			a.Log.Warn("this agent waits for the database", "cause", oneLineError(err))
		}
		meanwhile()
		a.pause(ctx, pause)
	}
	return nil, nil
}

func (a *agent) tryConnect(ctx context.Context, open func(context.Context) (*ledger.Ledger, error)) (*ledger.Ledger, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	l, err := open(ctx)
	if err != nil {
		return nil, err
	}
	if a.host, err = l.Host(ctx); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}
