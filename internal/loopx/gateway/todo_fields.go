package gateway

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// declaredTodoFields returns the Todo fields that a state declares. LoopX reads no state with one that it lacks.
func declaredTodoFields(state authority.Canonical) []string {
	return canonical.Texts(canonical.Member(canonical.Member(state, "todo_read_model"), "contract_fields"))
}

// checkAddedTodoFields refuses a commit that declares a new Todo field, if this host's LoopX is known to lack it.
func (g *servedGoal) checkAddedTodoFields(ctx context.Context, c caller, before, after authority.Canonical) error {
	declared := declaredTodoFields(before)
	added := slices.DeleteFunc(declaredTodoFields(after), func(field string) bool {
		return slices.Contains(declared, field)
	})
	if len(added) == 0 {
		return nil
	}
	if problem := g.findLoopXRelease(ctx, c).FieldProblem(added); problem != nil {
		return failedCallError("serving_loopx_too_old",
			"on the serving host, %.300s; until then the service refuses this write", problem.Detail)
	}
	return nil
}

// findLoopXRelease returns the release of this host's LoopX, or "" if none is found. It caches nothing, so that an
// upgrade counts without a restart of the service.
func (g *servedGoal) findLoopXRelease(ctx context.Context, c caller) loopx.Release {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout/3) // the commit needs the rest
	defer cancel()
	registration, _ := g.readRegistration(c.hosts) // without a project, LoopX is looked up from the working directory
	program, _ := (&loopx.Installation{Program: g.LoopX}).In(registration.Project).Find(ctx)
	return program.Release
}
