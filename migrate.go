// Package migrate moves a LoopX Goal between Markdown files, a JSON journal, SQLite and PostgreSQL. The API is this
// package, which the command line uses, and the stages: fence, bootstrap, parity, export, manifest and rehearsal.
// [Goal.OpenStore] and [Goal.CreateCandidate] give the stages their stores, whose types are in package authority.
//
// # Basics
//
// [Open] finds a Goal, and [Goal.Status] says whether agents can work on it. Every change takes two
// calls: [Goal.Preview] returns a plan and changes nothing, and [Goal.Execute] carries out exactly
// that plan. A [Request] says what to do. Every error can be examined as [*Error].
// [Goal.Rehearse] tries a move and its rollback on disposable copies.
//
// # Holds
//
// A hold is a condition that blocks a plan, such as an active lease. Preview then returns the plan
// with an error whose Holds lists them. Remove the cause, or, if the hold is Acceptable, add an
// [Acceptance] to the request, and preview again.
//
// # After a crash
//
// Each step is recorded before it is taken. If the process dies during a move, executing the same
// plan again finishes it. Another process can preview and execute [Resume] to do the same, or
// [Abort] to return the Goal to its source. Status.Next lists the requests that apply.
package migrate

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/assemble"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/hiddenstore"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// Options say which Goal to open and how. The zero value opens the only Goal of the registry
// that LoopX would use in the working directory.
type Options struct {
	// GoalID may be empty if there is only one Goal.
	GoalID string
	// Registry is the path of LoopX's registry. RuntimeRoot and StateFile locate a Goal without one.
	Registry, RuntimeRoot, StateFile string
	// Postgres is the URL of the server, and Tenant the Goal's tenant there. A migrated Goal remembers both.
	//
	// A password in the URL is kept for the whole process, by role, host and port. The last one given applies to
	// every Goal that connects as that role to that server, even if it was opened earlier or without a password.
	Postgres, Tenant string
	// Actor is a label that the manifest records beside the system user.
	Actor string
	// LoopX is the path of the LoopX that must be able to use the Goal. Empty means loopx on PATH, beside this
	// program or from pip install --user, and "none" ignores any installed LoopX. With SkipLoopXCheck its version is
	// still checked, but it is never run on the Goal.
	LoopX          string
	SkipLoopXCheck bool
	// LockTimeout limits the wait for each lock. The default is 30 seconds.
	LockTimeout time.Duration
	// Surroundings, if set, replaces this process's working directory, home and LOOPX_REGISTRY.
	Surroundings *fence.Surroundings
}

func (o Options) environment() (fence.Surroundings, error) {
	if o.Surroundings == nil {
		return locate.Environment()
	}
	return *o.Surroundings, nil
}

// Progress is a command's progress report. Its main fields:
//
//	Act          string  the activity, such as "verify" or "copy"
//	Done, Total  uint64  commits; Total is 0 if unknown
type Progress = progress.Report

// Goal is an opened Goal. It holds no lock or connection between calls and need not be closed.
// Commands on one Goal exclude each other, also across processes. It remembers the registry's entry and the installed
// LoopX, so open it again after either has changed. The examples use one method of its engine:
//
//	Flow.Folder.Retired  func(migrationID string) string  the folder that keeps the old store for a rollback
type Goal struct {
	// Flow is the engine.
	Flow *Flow
	// Found is where [Open] found the Goal, with LoopX's defaults filled in.
	Found Location
	// OnProgress, if set, is called while a command reads, copies or compares.
	OnProgress func(Progress)
	// OnWait, if set, is told which leases a request with Wait is waiting for.
	OnWait func(message string)
	// OnFollow, if set, receives the progress of an import with Follow.
	OnFollow func(FollowProgress)

	backup *backup.File // the backup that OpenBackup verified
	guess  error        // why the Goal, which nobody has named, may be the wrong one
}

// Error describes a failure. Its main fields:
//
//	Reason               string     a stable code from docs/errors.md
//	Kind                 ErrorKind  the exit status of the command line
//	Holds[i].Code        string     a condition that blocks the request
//	Holds[i].Record      string     the Todo, lease, operation or file concerned
//	Holds[i].Acceptable  bool       an Acceptance can lift it
type Error = failure.Refusal

// Status is the state of a Goal. Its main fields and methods:
//
//	Health.Answer    string             "yes", "no" or "unknown": can agents work?
//	Health.Summary   string             that answer with its cause, for people
//	Health.Reason    string             the code of any answer but "yes"
//	Health.Warnings  []Warning          what needs attention although it stops nobody
//	Health.Err       func() error       the error that the status command exits with, or nil
//	Verdict.Kind     authority.Kind     the store that is the authority
//	Next[i].Do       Request            a possible next request, best first
//	Next[i].Need     string             what to do before it
//	Idle             bool               nothing has to be done
type Status = health.Status

// Open finds a Goal by LoopX's rules. If those do not identify exactly one Goal, it uses the project that
// contains the working directory. It changes nothing.
func Open(o Options) (*Goal, error) {
	if o.LockTimeout < 0 {
		return nil, failure.Refuse(failure.KindUsage, "flag_value", "LockTimeout must not be negative")
	}
	if err := stores.CheckServerURL(pgurl.Conceal(o.Postgres)); err != nil {
		return nil, failure.Ensure(err)
	}
	set, home, err := o.locateGoal()
	if project := o.enclosingRegistry(); err != nil && project != "" {
		o.Registry = project
		if inSet, inHome, inErr := o.locateGoal(); inErr == nil || o.GoalID == "" {
			set, home, err = inSet, inHome, inErr
		}
	}
	if several, is := errors.AsType[*locate.Several](err); is {
		return nil, &Error{Kind: failure.KindUsage, Reason: locate.GoalOpen, Sentence: "GoalID must name one Goal", Err: several}
	}
	if err != nil {
		return nil, failure.Ensure(err)
	}
	goal := newGoal(home, o)
	goal.Found = set.Choice
	goal.Found.GoalID = home.Place.GoalID()
	if around, err := o.environment(); err == nil && cmp.Or(o.GoalID, o.Registry, o.RuntimeRoot, o.StateFile) == "" {
		goal.guess = preflight.AskGoal(around, goal.Found.GoalID, home.Registration.Project)
	}
	return goal, nil
}

func (o Options) locateGoal() (*locate.Set, locate.Home, error) {
	set, err := locate.Open(locate.Choice{GoalID: o.GoalID, Registry: o.Registry, RuntimeRoot: o.RuntimeRoot, StateFile: o.StateFile}, o.environment)
	if err != nil {
		return nil, locate.Home{}, err
	}
	home, err := set.Home(o.GoalID)
	return set, home, err
}

// enclosingRegistry returns the registry of the project that contains the working directory. It returns ""
// if a registry or runtime root was given.
func (o Options) enclosingRegistry() string {
	if o.Registry != "" || o.RuntimeRoot != "" {
		return ""
	}
	around, err := o.environment()
	if err != nil || around.Registry != "" {
		return ""
	}
	return registry.Enclosing(around.Folder)
}

func newGoal(home locate.Home, o Options) *Goal {
	return &Goal{Flow: assemble.Flow(home, assemble.Options{
		Postgres:       o.Postgres,
		Tenant:         o.Tenant,
		Actor:          o.Actor,
		LoopX:          o.LoopX,
		SkipLoopXCheck: o.SkipLoopXCheck,
		LockTimeout:    o.LockTimeout,
	})}
}

// Status examines the Goal. A frozen or blocked Goal is not an error: see its Health.
// It does not run LoopX on the Goal; [Goal.Check] does.
// It records the newest commit that it sees, so that a later loss of commits is noticed.
func (g *Goal) Status(ctx context.Context) (Status, error) {
	return g.status(ctx, (*cutover.Flow).Status)
}

// Check is like Status, but first has LoopX list the Goal and make a dry run of a write. Later calls of
// Status use that result, until another check replaces it or the installation changes.
func (g *Goal) Check(ctx context.Context) (Status, error) {
	return g.status(ctx, (*cutover.Flow).Check)
}

func (g *Goal) status(ctx context.Context, examine func(*cutover.Flow, context.Context) (Status, error)) (Status, error) {
	ctx = login.WithURLs(ctx, g.Flow.Server)
	flow, release := g.flowWithConnectionPool()
	defer release()
	g.allowHookLogin(flow)
	flow.Stores = stores.Memoized(flow.Stores)
	// Recording is part of the reading, so that a repetition corrects a record which a move has overtaken.
	examineAndRecord := func(ctx context.Context) (Status, error) {
		s, err := examine(flow, ctx)
		newest := s.Position.Newest()
		if err != nil || newest.Cursor == 0 {
			return s, err
		}
		// Agents would be refused for lacking the commits of a hidden store, or of a copy of their database.
		if !hiddenstore.Exists(flow.Place, flow.Registration) && !health.DatabaseOf(s.Health).MayBeCopy() {
			_ = storeops.SaveLastSeen(ctx, flow.Goal(), newest) // status must work on a read-only disk
		}
		return s, nil
	}
	s, err := health.AtOneMoment(reconcile.WithBriefWaits(ctx), flow.Place, examineAndRecord)
	return s, failure.Ensure(err)
}

// allowHookLogin lets the flow of a reading command fall back to the hook's login, unless the caller has given a URL
// or its own stores.
func (g *Goal) allowHookLogin(flow *cutover.Flow) {
	if _, isDefault := g.Flow.Stores.(stores.Opener); isDefault && flow.Server == "" {
		flow.Stores = hook.CurrentUser().WithFallback(flow.Stores, login.Read)
	}
}
