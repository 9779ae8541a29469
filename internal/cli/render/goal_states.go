package render

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
)

// GoalState summarizes the status of one Goal in a list of Goals.
type GoalState struct {
	Goal      string `json:"goal_id"`
	Authority string `json:"authority,omitempty"`
	State     string `json:"state"`
	Live      bool   `json:"live"`
	Position  string `json:"position,omitempty"`
	// PositionID is the id of the Goal's state in docs/states.md, and Position is its older name.
	// Both are empty if the Goal does not exist, and "unknown" if it cannot be examined.
	PositionID string `json:"position_id,omitempty"`
	// Health says whether agents can work. Live says only whether the store accepts writes.
	Health *health.Health `json:"health"`
}

// Closed reports whether the Goal exists but is not known to take writes.
func (s GoalState) Closed() bool { return !s.Live && s.Position != "" }

// Flows returns the [cutover.Flow] that runs commands on the Goal with the given id.
type Flows func(id string) (*cutover.Flow, error)

// ReadGoalStates returns the status of each Goal. A Goal whose registry entry is invalid or whose status
// fails is listed with its error, and does not hide the others. Goals that take no writes come
// first, followed by those with other problems.
func ReadGoalStates(ctx context.Context, ids []string, flows Flows) (found []GoalState, err error) {
	for _, id := range ids {
		var s health.Status
		flow, err := flows(id)
		if _, badEntry := errors.AsType[*fence.RegistryError](err); err != nil && !badEntry {
			return nil, err
		} else if err != nil {
			s.Health = cutover.Unexamined(id, err)
		} else {
			s, _ = flow.Status(ctx) // s.Health reports the error
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		state := GoalState{Goal: id, Authority: string(s.Verdict.Kind), State: s.State, Live: s.Health.Live, Health: &s.Health}
		switch {
		case s.State == "":
			state.State, state.Position, state.PositionID = s.Health.Reason, "unknown", "unknown"
		case !s.Nothing:
			state.Position, state.PositionID = s.Position.Row().Name, s.Position.Row().ID
		}
		found = append(found, state)
	}
	slices.SortStableFunc(found, func(a, b GoalState) int { return b.urgencyRank() - a.urgencyRank() })
	return found, nil
}

func (s GoalState) urgencyRank() int {
	switch {
	case s.Closed():
		return 3
	case s.Position != "" && s.Health.Err() != nil:
		return 2
	case s.Health.Answer == "no":
		return 1
	}
	return 0
}
