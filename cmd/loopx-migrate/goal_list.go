package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/strict"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/sharing/sharedgoal"
	"github.com/loopx-project/loopx-migrate/view"
)

// showGoals lists Goals, followed by their problems. Problems that stop agents come first.
func showGoals(a *answer.Answer, found []goals.State) {
	var stopping, other, tolerated findings
	for _, one := range found {
		h := one.Health
		if h.Answer == "no" {
			stopping.add(one.Goal, h.Reason, h.Cause)
		} else if h.Answer != "yes" {
			other.add(one.Goal, h.Reason, h.Cause)
		} else if one.State == "unfinished" {
			other.add(one.Goal, "step_unfinished", "a command was begun and did not finish")
		}
		for _, w := range h.Warnings {
			if strict.Tolerates(*h, w) && h.Err() == nil {
				tolerated.add(one.Goal, w.Reason, w.Summary)
			} else {
				other.add(one.Goal, w.Reason, w.Summary)
			}
		}
	}
	a.Show(view.Goals(found), stopping.table("Agents are stopped"), other.table("Needs attention"), tolerated.table("Notes"))
	if slices.ContainsFunc(found, func(one goals.State) bool { return one.Health.Shared.Reach.State == plain.Absent }) {
		a.Show(screen.Pairs("", "No hook", sharedgoal.WithoutHook+hookRemedy))
	}
}

// withGoalLocation makes the commands in a Goal's warnings name where it was found, since two projects can use one id.
// The health in JSON has no paths.
func (e *env) withGoalLocation(ctx context.Context, at goals.Choice) context.Context {
	if e.asSubcommand != nil {
		return e.asSubcommand.parent.withGoalLocation(ctx, at)
	}
	switch {
	case e.outputMode == outputJSON:
		return ctx
	case at.Registry != "":
		return screen.WithLocation(ctx, []string{"--registry=" + at.Registry})
	case at.RuntimeRoot != "":
		return screen.WithLocation(ctx, []string{"--runtime-root=" + at.RuntimeRoot})
	}
	return ctx
}

// summarizeGoalHealth says on how many of the Goals agents can work.
func summarizeGoalHealth(found []goals.State) string {
	count := map[string]int{}
	withoutHook := 0
	for _, one := range found {
		count[one.Health.Answer]++
		if one.Health.Answer == "yes" && one.Health.Shared.Reach.LacksHook() {
			withoutHook++
		}
	}
	verdict := fmt.Sprintf("Agents can work on %d of %s", count["yes"], screen.Count(len(found), "Goal"))
	if withoutHook > 0 {
		verdict += fmt.Sprintf(", but on %d only through loopx-migrate exec", withoutHook)
	}
	if count["unknown"] > 0 {
		verdict += fmt.Sprintf("; for %d it is unknown", count["unknown"])
	}
	return verdict + "."
}

// findings groups the problems of several Goals by reason code.
type findings []finding

type finding struct {
	code, sentence string
	goals          []string
	varies         bool // the sentence applies only to the first Goal
}

func (f *findings) add(goal, code, sentence string) {
	i := slices.IndexFunc(*f, func(known finding) bool { return known.code == code && (code != "" || known.sentence == sentence) })
	if i < 0 {
		*f = append(*f, finding{code: code, sentence: sentence, goals: []string{goal}})
	} else if known := &(*f)[i]; !slices.Contains(known.goals, goal) {
		known.goals, known.varies = append(known.goals, goal), known.varies || known.sentence != sentence
	}
}

func (f findings) table(title string) screen.Table {
	const named = 3
	t := screen.Table{Title: title}
	for _, one := range f {
		text := strings.Join(one.goals[:min(named, len(one.goals))], ", ")
		if more := len(one.goals) - named; more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}
		if one.varies {
			text += "; in " + one.goals[0]
		}
		t.Add(text + ": " + screen.Coded(one.sentence, one.code))
	}
	return t
}
