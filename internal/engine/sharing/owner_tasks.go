package sharing

import (
	"cmp"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// OwnerTask is something that the owner of a Goal must do so that agents keep getting turns.
type OwnerTask struct {
	Why      string   `json:"why"`
	Commands []string `json:"commands,omitempty"`
}

// ListOwnerTasks says what LoopX requires once other hosts add to the agents that the Goal had when f was opened. The
// order matters: registering the owner's agent can make it the second one.
func ListOwnerTasks(ctx context.Context, f *cutover.Flow, invited []string) (tasks []OwnerTask) {
	if len(f.Registration.Agents) >= 2 {
		return nil
	}
	const rule = "With two agents, LoopX gives no turn while an open user Todo is bound neither to an agent nor to the Goal. "
	if commands, err := listCommandsToBindTodos(ctx, f, slices.Concat(f.Registration.Agents, invited)); err != nil {
		tasks = append(tasks, OwnerTask{Why: rule + "The Todos could not be checked: " + failure.AsRefusal(err).Sentence + "."})
	} else if len(commands) > 0 {
		tasks = append(tasks, OwnerTask{rule + "Bind these now, while no agent holds a claim or a lease:", commands})
	}
	if len(f.Registration.Agents) == 0 {
		tasks = append(tasks, OwnerTask{"Once any host has registered an agent, your own agents get no turn without --agent-id. Register each, and replace its heartbeat prompt:",
			[]string{spellLoopXCommand(f, "register-agent", "--agent-id", "NAME", "--execute"), spellLoopXCommand(f, "heartbeat-prompt", "--agent-id", "NAME")}})
	}
	return tasks
}

func listCommandsToBindTodos(ctx context.Context, f *cutover.Flow, agents []string) (commands []string, err error) {
	seen, err := f.ReadState(ctx)
	if err = cmp.Or(err, seen.Observation.SelectedErr); err != nil {
		return nil, err
	}
	now, err := storeops.Query(ctx, f.Stores, storeops.QuickReadRef(f.Goal(), seen.Authority()), authority.History.Load)
	if err != nil {
		return nil, err
	}
	state := head.Of(now.Projection)
	for _, record := range state.Todos {
		todo := canonical.MapOf(record.Text)
		if !isOpenAndUnbound(todo) {
			continue
		}
		words := []string{"todo", "update", "--todo-id", record.TodoID, "--goal-bound"}
		if todo.Text("task_class") == "user_gate" {
			words = append(words, "--global-gate")
		}
		if len(agents) > 0 {
			words = append(words, "--agent-id", agents[0])
		}
		commands = append(commands, spellLoopXCommand(f, words...))
	}
	if len(commands) == 0 || state.Members.Text("handoff_mode") != "hard_lease" {
		return commands, nil
	}
	// LoopX changes no binding under hard_lease.
	setMode := func(mode string) []string {
		return []string{spellLoopXCommand(f, "handoff-mode", "set", "--mode", mode)}
	}
	return slices.Concat(setMode("soft_claim"), commands, setMode("hard_lease")), nil
}

func isOpenAndUnbound(todo canonical.Map) bool {
	isSet := func(key string) bool { return !head.Absent(todo[key]) && string(todo[key]) != "false" }
	return todo.Text("role") == "user" && !slices.ContainsFunc([]string{"done", "bound_agent", "goal_bound", "blocks_agent", "global_gate"}, isSet)
}

func spellLoopXCommand(f *cutover.Flow, words ...string) string {
	return cmdline.Shell(slices.Concat([]string{"loopx"}, words, []string{"--goal-id", f.Place.GoalID()}))
}
