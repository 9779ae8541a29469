package agent

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// goal is a Goal of this host, with the program whose flags select it.
type goal struct {
	child.Program
	key  fleet.Key // without the host
	busy *sync.Mutex
}

// findGoal returns the Goal with this id in a named registry. It reports false if the agent has no such registry.
func (a *agent) findGoal(registry, id string) (goal, bool) {
	file, known := a.Registries[registry]
	if !known {
		return goal{}, false
	}
	key := fleet.Key{Registry: registry, Goal: id}
	busy, _ := a.busy.LoadOrStore(key, &sync.Mutex{})
	return goal{a.program.With("--registry="+file, "--goal-id="+id), key, busy.(*sync.Mutex)}, true
}

// name returns the Goal's name for logs.
func (g goal) name() string { return g.key.Registry + "/" + g.key.Goal }

// unfreeze resumes the migration that keeps agents out, or else aborts it, and reports whether agents can work
// again. request is "" for a Goal that was frozen by hand. Its commands always use a fleet's operation id, so that
// one that is killed is not mistaken for an operator's work.
func (a *agent) unfreeze(ctx context.Context, g goal, request string) bool {
	for round := range maxTries {
		for _, command := range []string{"resume", "abort"} {
			answer, line := g.Preview(ctx, command, "--operation-id", operationPrefix+cmp.Or(request, "agent")+"-"+randomID())
			if line != nil {
				answer = a.programWithStallLimit(g, request, defaultStallLimit<<round).Execute(ctx, line)
			}
			a.Log.Info("a command ended", "goal", g.name(), "command", command, "exit", answer.Exit, "reason", answer.Code)
			status := g.Run(ctx, "status")
			if ctx.Err() != nil {
				return false
			}
			if status.Facts.Live && !status.Frozen() {
				return true
			}
			if answer.Exit == child.Killed && round < maxTries-1 {
				break // a killed resume did not fail, so try it again before aborting
			}
		}
		a.pause(ctx, delayShort)
	}
	return false
}

// interruptedRequest returns the id of the request whose command did not finish, or "" if no fleet ran that command.
func interruptedRequest(status child.Answer) string {
	m := status.Facts.Migration
	if m == nil || m.Intent == nil {
		return ""
	}
	request, is := strings.CutPrefix(m.Intent.Operation, operationPrefix)
	if end := strings.LastIndexByte(request, '-'); is && end > 0 {
		return request[:end]
	}
	return ""
}

func sleep(ctx context.Context, pause time.Duration) {
	_ = lockfile.Pause(ctx, pause) // the only error is that ctx has ended
}
