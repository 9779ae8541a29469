package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
)

func (e *env) readCommand() *command {
	return &command{
		Name:  "read",
		Usage: "show a Todo from a copy that is up to date",
		Flags: []cli.Flag{&cli.StringFlag{Name: "todo-id", Usage: "the `ID` of the Todo"}},
		Action: e.newAction(func(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
			flow, err := e.openFlow(g)
			if err != nil {
				return nil, err
			}
			found, err := follow.Read(ctx, flow, c.String("todo-id"))
			a := output.Todo(found)
			if a != nil {
				a.Tables[0].Title = ""
				leadWith(a, "Read this Todo of "+flow.Place.GoalID()+" from the copy in "+found.Kind.Called()+
					". Agents still use the source, which currently has the same head.")
			}
			return a, err
		}),

		ChangesNoGoal:      true,
		ReadsWithHookLogin: true,
	}
}
