package check

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// gatewayVariable is set under exec, where LoopX reaches PostgreSQL.
const gatewayVariable = "LOOPX_MIGRATE_GATEWAY"

// DryRun has LoopX run a write without committing it, and asks whether it would give an agent a turn. It returns nil
// if a dry run is not possible.
func (c Checker) DryRun(ctx context.Context, live manifest.Binding) *loopx.Report {
	kind := live.Kind
	if !c.canDryRun() {
		return nil
	}
	c.Goal.ReportProgress(progress.Report{Act: "loopx", Arm: string(c.Release)})
	c = c.forStore(ctx, live)
	run, asUser := c.runAsUser, c.usesAgentsRuntime(ctx, kind)
	if !asUser || loopx.Owner(c.Goal.Place.Root()) != nil {
		l, err := c.openLister(ctx, kind)
		if err != nil {
			return nil
		}
		defer func() { _ = l.close() }() // a failure to close says nothing about the Goal
		if l.unusableReason != "" {
			return nil
		}
		if !asUser {
			run = l.session.Run
		}
	}
	if err := c.awaitVerifiedJournal(ctx, run); err != nil {
		return c.failureReport(ctx, kind, err)
	}
	found := c.dryRunAndCheckTurn(ctx, run, run, live)
	report := c.Report(loopx.Compatible, "", c.Name()+" has just "+found.passed+describeTurn(found.turn))
	if found.refused != nil {
		report = c.failureReport(ctx, kind, found.refused)
	} else {
		report = c.addTurn(ctx, report, kind, found.turn, found.noTurn)
	}
	report.Plain = asUser
	return report
}

// canDryRun reports whether a dry run is allowed, and would show what the agents experience.
func (c Checker) canDryRun() bool {
	isAllowed := !c.Installation.SkipCheck && c.Installation.DryRuns != loopx.NoDryRun
	return isAllowed && c.Goal.Registration.Path != "" && c.canRunAsAgents()
}

// canRunAsAgents reports whether this process has the agents' user, or is root and can switch to it. Another user
// would leave locks that they cannot read.
func (c Checker) canRunAsAgents() bool {
	info, err := os.Stat(c.Goal.Place.Root())
	if err != nil {
		return false
	}
	file, known := system.Of(info)
	return !known || file.UID == os.Geteuid() || os.Geteuid() <= 0
}

// usesAgentsRuntime reports whether a dry run uses the agents' own background process. If none is running, LoopX
// starts one, and agents then inherit its Node.js and environment; only a status command of their own user may cause
// that. Without exec or the hook, that process cannot open PostgreSQL.
func (c Checker) usesAgentsRuntime(ctx context.Context, kind authority.Kind) bool {
	owner := loopx.Owner(c.Goal.Place.Root())
	if kind == authority.KindPostgreSQL {
		if c.Installation.DryRuns != loopx.DryRunEachGoal {
			return false // after a move, an enclosing exec may not know that server yet
		}
		if reach := hook.FindReach(ctx, c.Installation); owner != nil || !reach.UnderExec && !reach.ByHook() {
			return false
		}
	}
	return !loopx.RuntimeOf(owner).Idle() ||
		c.Installation.DryRuns == loopx.DryRunEachGoal && owner == nil && c.Installation.NodeProblem(ctx) == nil
}

// runner runs a command of LoopX on a Goal.
type runner func(ctx context.Context, g loopx.Goal, args ...string) (loopx.Reply, error)

func (c Checker) runAsUser(ctx context.Context, g loopx.Goal, args ...string) (loopx.Reply, error) {
	return c.runInAgentsRuntime(ctx, nil, g, args)
}

// forkAsUser returns a runner like runAsUser that shares a session's imports, unless agents load a hook.
func (c Checker) forkAsUser(ctx context.Context, s *loopx.Session) runner {
	if !hook.FindReach(ctx, c.Installation).LacksHook() {
		return c.runAsUser
	}
	return func(ctx context.Context, g loopx.Goal, args ...string) (loopx.Reply, error) {
		return c.runInAgentsRuntime(ctx, s, g, args)
	}
}

func (c Checker) runInAgentsRuntime(ctx context.Context, forkOf *loopx.Session, g loopx.Goal, args []string) (loopx.Reply, error) {
	var err error
	if g.Registry, err = pathname.Abs(g.Registry); err != nil {
		return loopx.Reply{}, err
	}
	command := g.Command(args...)
	command.ForkOf = forkOf
	if address := os.Getenv(gatewayVariable); address != "" {
		command.Env = []string{gatewayVariable + "=" + address}
	}
	return c.Installation.Run(ctx, command)
}

func (c Checker) goal() loopx.Goal {
	return loopx.Goal{Registry: c.Goal.Registration.Path, Place: c.Goal.Place}
}

// workCheck is the result of the two questions that an agent's work depends on.
type workCheck struct {
	passed          string // what LoopX did, for the report
	turn            loopx.Turn
	refused, noTurn error
}

// dryRunAndCheckTurn makes a dry run with write, unless that is nil, and concurrently asks about a turn with read.
func (c Checker) dryRunAndCheckTurn(ctx context.Context, write, read runner, live manifest.Binding) (found workCheck) {
	var asking sync.WaitGroup
	asking.Go(func() { found.turn, found.noTurn = c.checkAgentsGetTurn(ctx, read, live) })
	args := []string{"todo", "add", "--dry-run", "--role", "agent", "--task-class", "advancement_task", "--text", "[P4] loopx-migrate dry run"}
	passed, failed := "passed a dry run of a write", "fails a dry run of a write"
	if live.Kind == authority.KindLegacy && !c.mayReplaceLockHolder() {
		args, passed, failed = []string{"todo", "list"}, "listed this Goal", "cannot list the Goal"
	}
	var err error
	if write != nil {
		err = c.dryRun(ctx, write, args)
	}
	asking.Wait()
	found.passed = passed
	_, givesNoTurn := errors.AsType[noTurnError](found.noTurn)
	isExplainedByTurn := givesNoTurn && timedOut(err) // a timeout names no cause, and the missing turn does
	if err != nil && !isExplainedByTurn {
		found.refused = dryRunError{err, failed}
	}
	return found
}

// dryRun returns why LoopX would refuse a write, or nil.
func (c Checker) dryRun(ctx context.Context, run runner, args []string) error {
	goal := c.goal()
	reply, err := run(ctx, goal, args...)
	if err == nil && reply.Code() == "authority_source_changed" { // the registry was rewritten meanwhile
		reply, err = run(ctx, goal, args...)
	}
	if err == nil && reply.Code() != "" && !refusedByPolicy(reply) {
		err = refusalError(reply.Cause())
	}
	return err
}

// refusedByPolicy reports whether LoopX reached the store, and the Goal's own rules refused this Todo.
func refusedByPolicy(reply loopx.Reply) bool {
	var decision struct {
		Code        string `json:"code"` // only a rejection repeats its error_code here
		FailureKind string `json:"failure_kind"`
	}
	_ = json.Unmarshal(reply.Text, &decision) // members of another type stay empty
	return decision.Code == reply.Code() || decision.FailureKind == "decision_rejection" || strings.HasPrefix(reply.Code(), "goal_acceptance_")
}
