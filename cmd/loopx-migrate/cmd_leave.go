package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/sharing"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
)

func (e *env) leaveCommand() *command {
	return &command{
		Name:  "leave",
		Usage: "remove a joined Goal and its token from this host",
		Description: "It also works when the service is gone. The state file and the run history\n" +
			"stay, and the Goal goes on at the serving host.",
		Flags:  executeFlags(),
		Action: e.newMutatingAction(e.leave),

		ChangesAccess: true,
	}
}

func (e *env) leave(ctx context.Context, _ *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	flow, err := e.findGoalToLeave(g, r)
	if err != nil {
		return nil, err
	}
	result, err := sharing.Leave(ctx, flow, r)
	a := e.resultAnswer(r, result)
	if a.Status == output.Done {
		a.Sentence = "This host has left " + flow.Place.GoalID() + "."
	}
	e.abridge(a)
	return a, err
}

// findGoalToLeave opens the Goal that leave applies to. It also finds a Goal that an earlier run of the same
// command has removed from the registry, since the flags may now select another Goal, or none.
func (e *env) findGoalToLeave(g globals, r request.Request) (*cutover.Flow, error) {
	at := func(place authority.Place) *cutover.Flow {
		return e.configureGoal(g, g.goalAt(locate.Home{Place: place})).Flow
	}
	root := e.defaultRoot(g)
	if place, found := sharing.FindEarlierLeave(root, g.GoalID, r); found {
		return at(place), nil
	}
	flow, err := e.openFlow(g)
	if place, invalid := authority.NewPlace(root, g.GoalID); err != nil && invalid == nil && gateway.Joined(place) {
		return at(place), nil
	}
	return flow, err
}
