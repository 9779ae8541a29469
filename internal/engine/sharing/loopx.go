// Package sharing implements the commands that share a Goal between hosts: invite and revoke on the serving host,
// join and leave on the other hosts.
package sharing

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
)

// LoopX is the user's own installation. Its commands change the registry, exactly as if the user had typed them.
type LoopX struct {
	Program string // empty for loopx on PATH
	Timeout time.Duration
}

func (l LoopX) program() string { return cmp.Or(l.Program, "loopx") }

// run runs a command in a project. An empty registry or root is LoopX's default.
func (l LoopX) run(ctx context.Context, project, registry, root string, words ...string) error {
	installation := &loopx.Installation{Program: l.Program, Timeout: l.Timeout}
	answer, err := installation.In(project).Run(ctx, loopx.Command{Registry: registry, Root: root, Args: words})
	var why string
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		why = loopx.Explain(err)
	case answer.Code() != "":
		why = answer.Cause()
	default:
		return nil
	}
	return failure.Refuse(failure.KindRefused, "loopx_command_failed", "loopx %s failed: %s", words[0], why).
		WithRemedy("put a working LoopX on PATH, or give --loopx; `loopx doctor` checks an installation")
}

// checkTodoFields refuses a LoopX that is known to lack one of the Todo fields of a Goal's head.
func (l LoopX) checkTodoFields(ctx context.Context, project string, declared []string) error {
	installation := &loopx.Installation{Program: l.Program, Timeout: l.Timeout}
	program, _ := installation.In(project).Find(ctx) // the first command reports a LoopX that does not run
	problem := program.Release.FieldProblem(declared)
	if problem == nil {
		return nil
	}
	return failure.Refuse(failure.KindRefused, problem.Code, "this host could not read the Goal: its %s", problem.Detail).
		WithRemedy("after the upgrade, run join again with the same invitation")
}

// CheckAgents refuses ids that LoopX would refuse or normalize.
func CheckAgents(agents []string) error {
	for _, agent := range agents {
		if !gateway.IsAgentID(agent) {
			return failure.Refuse(failure.KindUsage, "flag_value", "%q is not an agent id: use lower-case letters, digits and _.:@-, beginning with a letter", agent)
		}
	}
	return nil
}

// registerAgents adds the agents that a Goal's registry lacks.
func (l LoopX) registerAgents(ctx context.Context, place authority.Place, registry string, agents []string) error {
	registration, err := fence.ReadRegistry(registry, place.GoalID())
	if err != nil {
		return err
	}
	all := slices.Clone(registration.Agents)
	for _, agent := range agents {
		if !slices.Contains(all, agent) {
			all = append(all, agent)
		}
	}
	if len(all) == len(registration.Agents) {
		return nil
	}
	if l.Program == loopx.None {
		return failure.Refuse(failure.KindUsage, "flags_exclude", "only LoopX can register the agent %s; leave out --loopx none", all[len(registration.Agents)])
	}
	words := []string{"configure-goal", "--goal-id=" + place.GoalID(), "--execute"} // the list replaces the old one
	for _, agent := range all {
		words = append(words, "--registered-agent="+agent)
	}
	return l.run(ctx, registration.Project, registry, place.Root(), words...)
}

// toRefusal converts a gateway's error to a command's refusal, and keeps the gateway's message.
func toRefusal(err error) error {
	answer, is := errors.AsType[*authority.Error](err)
	if !is {
		return err
	}
	refusal := failure.AsRefusal(err)
	refusal.Sentence, refusal.Err = cmp.Or(answer.Detail, refusal.Sentence), answer.Err
	if answer.Reason == "goal_frozen" {
		refusal.Kind = failure.KindUnproved
	}
	return refusal
}
