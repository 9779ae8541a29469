package main

import (
	"context"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/gateway"
	"github.com/loopx-project/loopx-migrate/internal/sharing"
)

func (e *env) leaveCommand() *cli.Command {
	return &cli.Command{
		Name: "leave", Usage: "remove a joined Goal and its token from this host",
		Description: "It also works when the service is gone. The state file and the run history\n" +
			"stay, and the Goal goes on at the serving host.",
		Flags: executeFlags(), Action: e.changing(e.leave),
	}
}

func (e *env) leave(ctx context.Context, _ *cli.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	flow, err := e.flow(g)
	if err != nil {
		place, joined := e.joinedPlace(g)
		if !joined {
			return nil, err
		}
		flow = e.equip(g, migrate.At(goals.Home{Place: place}, g.options())).Flow
	}
	result, err := sharing.Leave(ctx, flow, r)
	a := e.resultAnswer(r, result)
	if a.Status == answer.Done {
		a.Sentence = "This host has left " + flow.Place.GoalID() + "."
	}
	return a, err
}

// joinedPlace finds a joined Goal that no registry lists any more, as after an interrupted leave.
func (e *env) joinedPlace(g globals) (authority.Place, bool) {
	place, err := authority.NewPlace(e.defaultRoot(g), g.GoalID)
	return place, err == nil && gateway.Joined(place)
}
