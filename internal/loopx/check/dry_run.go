package check

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/plain"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

// gatewayVariable is set under exec, where LoopX reaches PostgreSQL.
const gatewayVariable = "LOOPX_MIGRATE_GATEWAY"

// DryRun has LoopX run a write without committing it, and asks whether it would give an agent a turn. It returns nil
// if a dry run is not possible.
func (c Checker) DryRun(ctx context.Context, kind authority.Kind) *loopx.Report {
	if !c.canDryRun(kind) {
		return nil
	}
	c.Goal.Tell(side.Progress{Act: "loopx", Arm: string(c.Release)})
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
	passed, err := c.dryRunAndCheckTurn(ctx, run, kind)
	report := c.Report(loopx.Compatible, "", c.Name()+" has just "+passed)
	if err != nil {
		report = c.failureReport(ctx, kind, err)
	}
	report.Plain = asUser
	return report
}

// canDryRun reports whether a dry run would show what the agents experience. It must run as their user, since another
// user would also leave locks that they cannot read; root can switch to their user. After a move to PostgreSQL, an
// enclosing exec may not know that server yet.
func (c Checker) canDryRun(kind authority.Kind) bool {
	info, err := os.Stat(c.Goal.Place.Root())
	if err != nil || c.Installation.SkipCheck || c.Installation.DryRuns == loopx.NoDryRun || c.Goal.Registration.Path == "" {
		return false
	}
	if file, known := system.Of(info); known && file.UID != os.Geteuid() && os.Geteuid() > 0 {
		return false
	}
	return kind != authority.KindPostgreSQL || c.Installation.DryRuns == loopx.DryRunEachGoal
}

// usesAgentsRuntime reports whether a dry run uses the agents' own background process. If none is running, LoopX
// starts one, and agents then inherit its Node.js and environment; only a status command of their own user may cause
// that. Without exec or the hook, that process cannot open PostgreSQL.
func (c Checker) usesAgentsRuntime(ctx context.Context, kind authority.Kind) bool {
	owner := loopx.Owner(c.Goal.Place.Root())
	if kind == authority.KindPostgreSQL {
		if reach := plain.FindReach(ctx, c.Installation); owner != nil || !reach.UnderExec && !reach.ByHook() {
			return false
		}
	}
	return !loopx.RuntimeOf(owner).Idle() ||
		c.Installation.DryRuns == loopx.DryRunEachGoal && owner == nil && c.Installation.NodeProblem(ctx) == nil
}

// runner runs a command of LoopX on a Goal.
type runner func(ctx context.Context, g loopx.Goal, args ...string) (loopx.Reply, error)

func (c Checker) runAsUser(ctx context.Context, g loopx.Goal, args ...string) (loopx.Reply, error) {
	var err error
	if g.Registry, err = filepath.Abs(g.Registry); err != nil {
		return loopx.Reply{}, err
	}
	command := g.Command(args...)
	if address := os.Getenv(gatewayVariable); address != "" {
		command.Env = []string{gatewayVariable + "=" + address}
	}
	return c.Installation.Run(ctx, command)
}

func (c Checker) goal() loopx.Goal {
	return loopx.Goal{Registry: c.Goal.Registration.Path, Place: c.Goal.Place}
}

// dryRunAndCheckTurn makes the dry run. With DryRunEachGoal, as in status, it also asks concurrently whether agents
// would get a turn. passed describes what LoopX did, for the report.
func (c Checker) dryRunAndCheckTurn(ctx context.Context, run runner, kind authority.Kind) (passed string, err error) {
	run = c.withTimeLimit(run)
	var turn string
	var noTurn error
	var asking sync.WaitGroup
	if c.Installation.DryRuns == loopx.DryRunEachGoal {
		asking.Go(func() { turn, noTurn = c.checkAgentsGetTurn(ctx, run) })
	}
	args := []string{"todo", "add", "--dry-run", "--role", "agent", "--task-class", "advancement_task", "--text", "[P4] loopx-migrate dry run"}
	passed, failed := "passed a dry run of a write", "fails a dry run of a write"
	if kind == authority.KindLegacy && !c.mayReplaceLockHolder() {
		args, passed, failed = []string{"todo", "list"}, "listed this Goal", "cannot list the Goal"
	}
	err = c.dryRun(ctx, run, args)
	asking.Wait()
	if _, known := errors.AsType[noTurnError](noTurn); err == nil || known && timedOut(err) {
		return passed + turn, noTurn
	}
	return "", dryRunError{err, failed}
}

// dryRun returns why LoopX would refuse a write, or nil.
func (c Checker) dryRun(ctx context.Context, run runner, args []string) error {
	goal := c.goal()
	reply, err := run(ctx, goal, args...)
	if err == nil && reply.Code() == "authority_source_changed" { // the registry was rewritten meanwhile
		reply, err = run(ctx, goal, args...)
	}
	if err == nil && reply.Code() != "" && !refusedByPolicy(reply) {
		err = refusalError(strings.TrimPrefix(reply.Refusal(), "refused: "))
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
