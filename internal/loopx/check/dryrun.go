package check

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/plain"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

// gatewayVariable is set under exec, where LoopX reaches PostgreSQL.
const gatewayVariable = "LOOPX_MIGRATE_GATEWAY"

// DryRun has LoopX take the path of a write up to its commit, as the user would type it. It returns
// nil if LoopX cannot be asked that way.
func (c Checker) DryRun(ctx context.Context, kind authority.Kind) *loopx.Report {
	if !c.canDryRun(ctx, kind) {
		return nil
	}
	c.Goal.Tell(side.Progress{Act: "loopx", Arm: string(c.Release)})
	run := c.runAsUser
	if asUser := c.asUser(ctx); !asUser || loopx.Owner(c.Goal.Place.Root()) != nil {
		l, err := c.openLister(ctx, kind)
		if err != nil {
			return nil
		}
		defer func() { _ = l.close() }() // that says nothing about the Goal
		if l.unable != "" {
			return nil
		}
		if !asUser {
			run = l.session.Run
		}
	}
	switch err := c.dryRun(ctx, run, kind); {
	case err != nil:
		return c.failure(ctx, kind, err)
	case kind == authority.KindLegacy:
		return c.Report(loopx.Compatible, "", c.Name()+" has just listed this Goal")
	}
	return c.Report(loopx.Compatible, "", c.Name()+" has just passed a dry run of a write")
}

// canDryRun is false where the result would say nothing about the agents. Another user than theirs would
// also leave locks that they cannot read; root can become their user.
func (c Checker) canDryRun(ctx context.Context, kind authority.Kind) bool {
	info, err := os.Stat(c.Goal.Place.Root())
	if err != nil || c.Installation.SkipCheck || c.Installation.DryRuns == loopx.NoDryRun || c.Goal.Registration.Path == "" {
		return false
	}
	if file, known := system.Of(info); known && file.UID != os.Geteuid() && os.Geteuid() > 0 {
		return false
	}
	return kind != authority.KindPostgreSQL || c.reachesServer(ctx)
}

// reachesServer reports whether LoopX, started as the user would, can open the Goal in PostgreSQL. After
// a move, the surrounding exec may not know that server yet.
func (c Checker) reachesServer(ctx context.Context) bool {
	return c.Installation.DryRuns == loopx.DryRunEachGoal && loopx.Owner(c.Goal.Place.Root()) == nil &&
		(os.Getenv(gatewayVariable) != "" || plain.Works(ctx, c.Installation))
}

// asUser reports whether a dry run takes the agents' background process. Where none runs, LoopX starts one
// that agents then inherit with its Node.js and environment, so only the user's own status may do that.
func (c Checker) asUser(ctx context.Context) bool {
	owner := loopx.Owner(c.Goal.Place.Root())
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

// dryRun returns why LoopX would not take a write, or nil.
func (c Checker) dryRun(ctx context.Context, run runner, kind authority.Kind) error {
	args := []string{"todo", "add", "--dry-run", "--role", "agent", "--task-class", "advancement_task", "--text", "[P4] loopx-migrate dry run"}
	if kind == authority.KindLegacy {
		args = []string{"todo", "list"} // a dry run would replace the lock's last holder, which tells of LoopX 0.5.1
	}
	goal := loopx.Goal{Registry: c.Goal.Registration.Path, Place: c.Goal.Place}
	reply, err := run(ctx, goal, args...)
	if err == nil && reply.Code() == "authority_source_changed" { // the registry was rewritten meanwhile
		reply, err = run(ctx, goal, args...)
	}
	if err == nil && reply.Code() != "" && !byPolicy(reply) {
		err = refusalError(strings.TrimPrefix(reply.Refusal(), "refused: "))
	}
	if err != nil {
		return dryRunError{err}
	}
	return nil
}

// byPolicy reports whether LoopX reached the store, and the Goal's own rules refused this Todo.
func byPolicy(reply loopx.Reply) bool {
	var decision struct {
		Code        string `json:"code"` // only a rejection repeats its error_code here
		FailureKind string `json:"failure_kind"`
	}
	_ = json.Unmarshal(reply.Text, &decision) // members of another type stay empty
	return decision.Code == reply.Code() || decision.FailureKind == "decision_rejection" || strings.HasPrefix(reply.Code(), "goal_acceptance_")
}
