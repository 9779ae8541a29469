package main

import (
	"context"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/internal/cli/discovery"
)

// checkAllGoalsStrictly runs status --all --strict. It fails if it finds no Goal, since it has then checked nothing.
func (e *env) checkAllGoalsStrictly(ctx context.Context, g globals) (*answer.Answer, error) {
	around, err := e.readSurroundings()
	if err != nil {
		return nil, err
	}
	selected, others, err := discovery.SelectGoalsToMonitor(g.Choice, around)
	if err != nil {
		return nil, err
	}
	if len(selected) == 0 {
		a := &answer.Answer{}
		e.nameOtherGoals(a, others)
		return a, noGoalFoundError("nothing was checked")
	}
	a, err := e.examineAllGoals(ctx, e.newRowsWithFailures(selected))
	if a == nil {
		return nil, err
	}
	a.Headline += " " + describeStrictVerdict(err)
	e.nameOtherGoals(a, others)
	return a, err
}
