package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
)

// manCommand prints the manual page. It is hidden, because only packagers need it.
func (e *env) manCommand() *command {
	return &command{
		Name:          "man",
		Usage:         "print the manual page",
		Hidden:        true,
		Action:        e.newAction(e.man),
		ChangesNoGoal: true,
	}
}

func (e *env) man(_ context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
	page, err := c.App.ToManWithSection(1)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Raw: []byte(page)}
	a.Fact("page", page)
	return a, nil
}
