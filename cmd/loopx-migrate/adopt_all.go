package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

func (e *env) adoptAll(ctx context.Context, g globals, r cutover.Request) (*answer.Answer, error) {
	selected, others, err := e.selectGoals(g.Choice)
	if err != nil {
		_, unopened := e.openGoalSet(g) // it has the reason code that this command has always reported
		return nil, cmp.Or(unopened, err)
	}
	var ids []string
	sets := map[string]*goals.Set{}
	for _, found := range selected {
		if sets[found.ID] != nil {
			found.Excluded = "another Goal has the same id"
			others = append(others, found)
			continue
		}
		ids, sets[found.ID] = append(ids, found.ID), found.Set
	}
	all, err := beside.AdoptAll(ctx, ids, func(id string) (*cutover.Flow, error) { return e.flowOpener(g, sets[id])(id) }, r)
	if all == nil {
		return nil, err
	}
	a := &answer.Answer{Command: r.Command, Status: answer.Preview, Sentence: "This was a preview. Nothing was changed."}
	a.Fact("operation_id", r.OperationID, "plan_digest", all.Digest)
	b := screen.Table{Title: "ADOPTIONS", Head: []string{"goal", "hold", "accepted", "found"}}
	for _, h := range all.Holds {
		b.Mark(!h.Accepted, h.Goal, h.Code+":"+h.Record, fmt.Sprint(h.Accepted), h.Detail)
	}
	if len(b.Rows) > 0 {
		a.Show(b)
	}
	a.Show(adoptionPlansTable(all.Plans))
	e.nameOtherGoals(a, others)
	if err != nil && all.Adopted > 0 {
		a.Effect = screen.Count(all.Adopted, "Goal") + " had been adopted before."
	}
	if all.Next != nil {
		a.Next = append(e.commandFormatter().Spell(*all.Next), "--all")
	} else if err == nil {
		a.Status, a.Sentence, a.Next = answer.Done, fmt.Sprintf("%d goal(s) were adopted.", all.Adopted), []string{"goals"}
	}
	return a, err
}
