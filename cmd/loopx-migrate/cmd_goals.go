package main

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) goalsCommand() *command {
	return &command{
		Name:   "goals",
		Usage:  "all Goals: which store has each, and whether agents can work",
		Action: e.newAction(e.goals),

		ChangesNoGoal:       true,
		ReadsWithHookLogin:  true,
		ReadsThroughGateway: true,
		WaitsBriefly:        true,
	}
}

func (e *env) goals(ctx context.Context, _ *cli.Context, g globals) (*output.Answer, error) {
	set, err := e.openGoalSet(g)
	if err != nil {
		return e.answerWithOtherGoals(e.findGoalsBeside(g, &locate.Set{})), err
	}
	found, err := e.examineGoals(ctx, g, set, set.IDs)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Sentence: human.Count(len(found), "Goal") + "."}
	a.Fact("goals", found)
	output.ShowGoals(a, found)
	e.nameOtherGoals(a, e.findGoalsBeside(g, set))
	if len(found) == 0 {
		return a, nil
	}
	a.Headline = output.SummarizeGoals(found)
	first := found[0]
	stopped := slices.IndexFunc(found, func(s render.GoalState) bool { return s.Health.Answer == "no" })
	a.Next = cmdline.New("status").WithGlobal("goal-id", found[max(stopped, 0)].Goal).Argv()
	switch {
	case first.Closed():
		return a, failure.Refuse(failure.KindUnproved, "goals_not_live", "%s", first.Health.Summary)
	case first.Position == "":
		return a, nil
	}
	return a, first.Health.Err()
}

// findGoalsBeside returns the Goals in the home folder that neither listed nor --all has, unless g names a location.
func (e *env) findGoalsBeside(g globals, listed *locate.Set) []discovery.Found {
	around, err := e.readSurroundings()
	if err != nil || discovery.IsLocationNamed(g.Choice, around) {
		return nil
	}
	return slices.DeleteFunc(discovery.SearchHome(around), func(f discovery.Found) bool {
		return f.Set != nil && f.Set.Root == listed.Root && slices.Contains(listed.IDs, f.ID)
	})
}

// examineGoals returns the state of each Goal in ids, which belong to set.
func (e *env) examineGoals(ctx context.Context, g globals, set *locate.Set, ids []string) ([]render.GoalState, error) {
	g.installation = installationForList(g.installation)
	return render.ReadGoalStates(e.withGoalLocation(ctx, set.Choice), ids, func(id string) (*cutover.Flow, error) {
		flow, err := e.flowOpener(g, set)(id)
		if err == nil {
			flow.Stores = stores.Memoized(flow.Stores)
		}
		return flow, err
	})
}

// flowOpener returns a function that opens the engine for a Goal of set, given its id.
func (e *env) flowOpener(g globals, set *locate.Set) render.Flows {
	return func(id string) (*cutover.Flow, error) {
		home, err := set.Home(id)
		if err != nil {
			return nil, err
		}
		return e.configureGoal(g, g.goalAt(home)).Flow, nil
	}
}
