package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/store"
)

func (e *env) goalsCommand() *cli.Command {
	return &cli.Command{Name: "goals", Usage: "all Goals: which store has each, and whether agents can work", Action: e.newAction(e.goals)}
}

func (e *env) goals(ctx context.Context, _ *cli.Context, g globals) (*answer.Answer, error) {
	set, err := e.openGoalSet(g)
	if err != nil {
		return nil, err
	}
	found, err := e.examineGoals(ctx, g, set, set.IDs)
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Sentence: screen.Count(len(found), "Goal") + "."}
	a.Fact("goals", found)
	showGoals(a, found)
	if len(found) == 0 {
		return a, nil
	}
	a.Headline = summarizeGoalHealth(found)
	first := found[0]
	stopped := slices.IndexFunc(found, func(s goals.State) bool { return s.Health.Answer == "no" })
	a.Next = []string{"--goal-id=" + found[max(stopped, 0)].Goal, "status"}
	switch {
	case first.Closed():
		return a, hold.Refuse(hold.KindUnproved, "goals_not_live", "%s", first.Health.Summary)
	case first.Position == "":
		return a, nil
	}
	return a, first.Health.Err()
}

// examineGoals returns the state of each Goal in ids, which belong to set.
func (e *env) examineGoals(ctx context.Context, g globals, set *goals.Set, ids []string) ([]goals.State, error) {
	return goals.Look(ctx, ids, func(id string) (*cutover.Flow, error) {
		flow, err := e.flowOpener(g, set)(id)
		if err == nil {
			flow.Stores = store.Memoized(flow.Stores)
		}
		return flow, err
	})
}

// flowOpener returns a function that opens the engine for a Goal of set, given its id.
func (e *env) flowOpener(g globals, set *goals.Set) goals.Flows {
	return func(id string) (*cutover.Flow, error) {
		home, err := set.Home(id)
		if err != nil {
			return nil, err
		}
		return e.configureGoal(g, migrate.At(home, g.options())).Flow, nil
	}
}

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
