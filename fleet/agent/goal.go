package agent

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/child"
)

// goal is a Goal of this host. Its commands name it.
type goal struct {
	child.Program
	key  fleet.Key // without the host
	busy *sync.Mutex
}

// findGoal finds one by the name that the settings give its registry.
func (a *agent) findGoal(registry, id string) (goal, bool) {
	file, known := a.Registries[registry]
	if !known {
		return goal{}, false
	}
	key := fleet.Key{Registry: registry, Goal: id}
	busy, _ := a.busy.LoadOrStore(key, &sync.Mutex{})
	return goal{a.program.With("--registry="+file, "--goal-id="+id), key, busy.(*sync.Mutex)}, true
}

// name is the Goal's in logs.
func (g goal) name() string { return g.key.Registry + "/" + g.key.Goal }

// unfreeze finishes the step that keeps agents out, or else gives the Goal back to the store that had it. It
// reports whether agents can work again. Its commands carry the name of the request, which is "" for a Goal that a
// person froze: one that is killed must not look like a person's work.
func (a *agent) unfreeze(ctx context.Context, g goal, request string) bool {
	for round := range maxTries {
		for _, command := range []string{"resume", "abort"} {
			answer, line := g.Preview(ctx, command, "--operation-id", operationPrefix+cmp.Or(request, "agent")+"-"+randomID())
			if line != nil {
				answer = a.guardedProgram(g, request, defaultStallLimit<<round).Execute(ctx, line)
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
				break // that says nothing against finishing the step
			}
		}
		a.pause(ctx, delayShort)
	}
	return false
}

// interruptedRequest is the request whose command did not finish, "" where it is none of a fleet.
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
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	}
}
