package health

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The checks in this file find reasons why LoopX would not let an agent start a turn, although the store
// takes writes.

const commandJoin = "join"

// markAgentsGetNoTurn records that LoopX would not let an agent start a turn. It passes remedy and
// nextCommand to suggestNextStep.
func (x examination) markAgentsGetNoTurn(reason, cause, remedy string, nextCommand request.Request) {
	h := &x.Health
	if !h.downgradeAnswer(No, reason, cause) {
		return
	}
	if h.err == nil {
		h.err = failure.Refuse(failure.KindUnproved, reason, "%s", cause)
	}
	x.suggestNextStep(remedy, nextCommand)
}

// reportRefusedTurn reports that LoopX gave no turn after a move, or when this host last asked. No check has failed
// in either case, so the exit status stays.
func (x examination) reportRefusedTurn(ctx context.Context, freshReport *loopx.Report) {
	h := &x.Health
	if h.Answer == No || !x.Position.Live() {
		return
	}
	var turn loopx.Turn
	if freshReport != nil && freshReport.Passed() {
		turn = freshReport.Turn
	} else if c, err := x.env.FindLoopX(ctx); err == nil && c.Release != "" {
		last, err := c.RecordedNoTurn(x.seen.Verdict.Kind)
		if err != nil {
			h.downgradeAnswer(Unknown, "record_unreadable",
				"the record of a refused turn cannot be read: "+failure.AsRefusal(err).Sentence)
		} else if last != nil {
			turn.Refusal = "as of " + last.At.Format("2006-01-02 15:04 MST") + ", " + last.Summary
		}
	}
	if turn.Refusal == "" {
		return
	}
	next := request.Request{Command: "status"}
	if freshReport != nil && freshReport.Reason == markdown.CodeStateUnreadable {
		next.Command = "inspect" // it names the line
	}
	h.downgradeAnswer(No, loopx.CheckFailed, turn.Refusal)
	if freshReport != nil && freshReport.Passed() {
		h.QuotedReport = freshReport
	}
	x.suggestNextStep(turn.Remedy, next)
}

// runsLoopXDryRun reports whether this status may have LoopX do a dry run of a write, and may make other slow
// checks. It is false when many Goals are listed, because a list must stay fast.
func (x examination) runsLoopXDryRun() bool {
	return x.env.LoopX != nil && x.env.LoopX.DryRuns == loopx.DryRunEachGoal
}

// findLoopXRelease returns the release of the project's LoopX, or "".
func (x examination) findLoopXRelease(ctx context.Context) loopx.Release {
	p, _ := x.env.LoopX.Find(ctx) // checkLoopXCanUseGoal reports this error
	return p.Release
}

// installOwnerDecisions copies the owner's decisions (such as the Goal's settings or a stop) from the serving
// host to this joined host. The hook does the same before each of an agent's commands. The function returns
// an error only if the hook would then refuse to start a turn.
func (x examination) installOwnerDecisions(ctx context.Context) error {
	checksLoopX := x.runsLoopXDryRun() && !x.env.LoopX.SkipCheck
	if !x.Health.Joined || !checksLoopX || x.Health.Shared.Reach.State == "" {
		return nil
	}
	if err := gateway.EnforceDecisions(ctx, x.env.Place); gateway.IsDecisionsPending(err) {
		return err
	}
	return nil // sharedgoal.Check, which runs next, reports any other failure
}

func (x examination) reportPendingOwnerDecisions(obstacle error) {
	if obstacle == nil {
		return
	}
	cause := gateway.Explain(obstacle)
	need := "remove that cause"
	then := "status"
	if link, err := gateway.LoadLink(x.env.Place); err == nil && !pathname.Exists(link.Registry) {
		cause = "the project's registry is missing"
		need = ""
		then = commandJoin
	}
	summary := "the owner's decisions are not in force on this host: " + cause
	x.markAgentsGetNoTurn(gateway.DecisionsPending, summary, need, request.Request{Command: then})
}

// checkRegistryOfJoinedHost reports whether a joined host's registry was replaced by the serving host's
// version, as a git checkout can do. That version names another runtime root or project. All other findings
// are then about the wrong place, so the function discards them.
func (x examination) checkRegistryOfJoinedHost() (replaced bool) {
	at := x.env.Registration
	dir := filepath.Dir(at.Path)
	isProjectRegistry := filepath.Base(dir) == ".loopx" && filepath.Base(at.Path) == "registry.json"
	namesOtherProject := isProjectRegistry && !pathname.Within(at.Path, at.Project)
	if at.Path == "" || x.env.InStore(x.seen) && !namesOtherProject {
		return false
	}
	home, _ := os.UserHomeDir() // without a home, there is no default runtime root
	// There is also none if both default folders are in use.
	root, _ := fence.DefaultRoot(fence.Surroundings{Home: home})
	root = pathname.Resolve(root, "")
	own, err := authority.NewPlace(root, x.env.Place.GoalID())
	if err != nil || !gateway.Joined(own) {
		return false
	}
	if link, err := gateway.LoadLink(own); err != nil || !pathname.Same(link.Registry, at.Path) {
		return false
	}
	if pathname.Same(root, x.env.Place.Root()) && (!namesOtherProject || pathname.Exists(at.StateFile)) {
		return false // a registry may be kept outside its project
	}
	const cause = "this host has joined it, but the project's registry now has another host's paths, as after a git checkout"
	x.Health = Health{Joined: true, Agents: states.AgentsNothing, goal: x.Health.goal}
	x.markAgentsGetNoTurn("two_runtime_roots", cause, "", request.Request{Command: commandJoin})
	x.Next = x.Next[len(x.Next)-1:]
	return true
}

// checkTodosFitLoopXRequest checks whether the Goal has too many Todos for `loopx quota should-run`, which
// sends them in one request of limited size. The size is only estimated, so the answer becomes "unknown"
// rather than "no".
func (x examination) checkTodosFitLoopXRequest(ctx context.Context, head authority.Head) {
	const tooSmallToMatter = 256 << 10
	if len(head.Projection) < tooSmallToMatter || !x.findLoopXRelease(ctx).LimitsRequests() {
		return
	}
	for _, limit := range hold.PlanningLimit(head.Projection, x.env.Place.GoalID()) {
		if h := &x.Health; h.downgradeAnswer(Unknown, limit.Code, limit.Detail) {
			h.err = errors.Join(h.err, failure.Refuse(failure.KindUnproved, limit.Code, "%s", limit.Detail))
			const remedy = "complete and archive some Todos, unless `loopx quota should-run` still answers"
			x.suggestNextStep(remedy, request.Request{Command: "status"})
		}
	}
}
