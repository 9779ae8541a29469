package main

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) goalsCommand() *cli.Command {
	return &cli.Command{Name: "goals", Usage: "all Goals: which store has each, and whether it takes writes", Action: e.action(e.goals)}
}

func (e *env) goals(ctx context.Context, _ *cli.Context, g globals) (*answer.Answer, error) {
	ids, err := g.Registered()
	if err != nil {
		return nil, err
	}
	found, err := goals.Look(ctx, ids, e.flows(g))
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Sentence: fmt.Sprintf("%d goal(s). Nothing was changed.", len(ids))}
	a.Fact("goals", found)
	a.Show(view.Goals(found))
	if len(ids) == 0 {
		return a, nil
	}
	a.Next = []string{"--goal-id=" + found[0].Goal, "status"}
	if found[0].Closed() {
		return a, hold.Refuse(hold.KindUnproved, "goals_not_live", "a goal takes no writes; the first rows say which")
	}
	return a, nil
}

// flows are the migrations of the other Goals that are where that of the flags is.
func (e *env) flows(g globals) goals.Flows {
	set, err := goals.Open(g.Choice, e.surroundings)
	return func(id string) (*cutover.Flow, error) {
		if err != nil {
			return nil, err
		}
		home, err := set.Home(id)
		if err != nil {
			return nil, err
		}
		g.GoalID = id
		return e.flowAt(g, home), nil
	}
}

func (e *env) adoptAll(ctx context.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	ids, err := g.Registered()
	if err != nil {
		return nil, err
	}
	all, err := beside.AdoptAll(ctx, ids, e.flows(g), r)
	if all == nil {
		return nil, err
	}
	a := &answer.Answer{Command: r.Command, Status: answer.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", all.Digest)
	b := screen.Table{Title: "ADOPTIONS", Head: []string{"goal", "hold", "accepted", "found"}}
	for _, h := range all.Holds {
		b.Mark(!h.Accepted, h.Goal, h.Code+":"+h.Record, fmt.Sprint(h.Accepted), h.Detail)
	}
	a.Show(b)
	if all.Next != nil {
		a.Next = append(e.lines().Spell(*all.Next), "--all")
	} else if err == nil {
		a.Status, a.Sentence, a.Next = answer.Done, fmt.Sprintf("%d goal(s) were adopted.", all.Adopted), []string{"goals"}
	}
	return a, err
}
