package goals

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
)

// State is one Goal of a registry.
type State struct {
	Goal      string `json:"goal_id"`
	Authority string `json:"authority,omitempty"`
	State     string `json:"state"`
	Live      bool   `json:"live"`
	Position  string `json:"position,omitempty"`
	// PositionID is the stable identifier of Position.
	PositionID string `json:"position_id,omitempty"`
}

// Closed reports whether a Goal is there and takes no writes.
func (s State) Closed() bool { return !s.Live && s.Position != "" }

// Flows gives the migration of the Goal with an id.
type Flows func(id string) (*cutover.Flow, error)

// Look looks at each Goal. Those that take no writes come first.
func Look(ctx context.Context, ids []string, flows Flows) (found []State, err error) {
	for _, id := range ids {
		flow, err := flows(id)
		if entry, is := errors.AsType[*fence.RegistryError](err); is { // one bad entry hides no other Goal
			found = append(found, State{Goal: id, State: entry.Reason, Position: "unknown", PositionID: "unknown"})
			continue
		}
		if err != nil {
			return nil, err
		}
		s, err := flow.Status(ctx)
		if err != nil {
			return nil, err
		}
		one := State{Goal: id, Authority: string(s.Verdict.Kind), State: s.State, Live: s.Position.Live()}
		if !s.Nothing {
			one.Position, one.PositionID = s.Position.Row().Name, s.Position.Row().ID
		}
		found = append(found, one)
	}
	slices.SortStableFunc(found, func(a, b State) int {
		if a.Closed() == b.Closed() {
			return 0
		} else if a.Closed() {
			return -1
		}
		return 1
	})
	return found, nil
}
