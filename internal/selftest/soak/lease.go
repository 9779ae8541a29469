package soak

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// expireLease lets one agent's lease expire and another agent take over the Todo. The first agent's renewal must
// then be refused.
func expireLease(ctx context.Context, r *Runner, day int) (s eventResult, err error) {
	if err := r.stopWorker(); err != nil {
		return s, err
	}
	store, err := r.openStore(ctx)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	const first, second, seconds = "agent-a", "agent-b", 60
	a, todo := r.Plan.newAuthority(store, r.Now), fmt.Sprintf("todo_lease_%d", day)
	if _, err := r.applyAndRecord(ctx, a, first, createTodoCommand(todo)); err != nil {
		return s, err
	}
	claim, err := r.applyAndRecord(ctx, a, first, coordination.Command{Type: coordination.ClaimWork, TodoID: todo, ExpectedRevision: new(int64),
		Preconditions: canonical.Map{}, TTLSeconds: seconds, Scopes: []string{"soak/" + todo}})
	if err = errors.Join(err, refusalError(claim)); err != nil {
		return s, err
	}
	if err := r.Plan.sleep(ctx, (seconds+1)*time.Second); err != nil {
		return s, err
	}
	taken, err := r.applyAndRecord(ctx, a, second, coordination.Command{Type: coordination.ReclaimWork, TodoID: todo, Preconditions: canonical.Map{}, TTLSeconds: seconds})
	if err = errors.Join(err, refusalError(taken)); err != nil {
		return s, err
	}
	late, err := r.applyAndRecord(ctx, a, first, coordination.Command{Type: coordination.RenewWork, TodoID: todo,
		LeaseID: claim.Receipt.LeaseID, LeaseEpoch: claim.Receipt.LeaseEpoch, TTLSeconds: seconds})
	if err == nil && (late.Refusal == nil || late.Refusal.Reason != coordination.ReasonStaleFence) {
		err = fmt.Errorf("the agent whose lease had ended renewed it: %s", late.Outcome)
	}
	return eventResult{detail: "the first agent was refused with " + string(coordination.ReasonStaleFence)}, err
}

func createTodoCommand(todo string) coordination.Command {
	return coordination.Command{Type: coordination.CreateTodo, TodoID: todo, Set: canonical.Map{"role": []byte(`"agent"`), "text": []byte(`"inspect the winch"`)}}
}

// refusalError returns a result's refusal as an error, or nil if the command was applied.
func refusalError(r coordination.Result) error {
	if r.Refusal == nil {
		return nil
	}
	return r.Refusal
}
