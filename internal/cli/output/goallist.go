package output

import (
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/loopx/sharedgoal"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// ShowGoals lists Goals, followed by their problems. Problems that stop agents come first.
func ShowGoals(a *Answer, found []render.GoalState) {
	var stopping, ofNode, other, tolerated GoalFindings
	for _, one := range found {
		h := one.Health
		if dependsOnNode(one) {
			ofNode.Add(one.Goal, h.Reason, h.Cause)
		} else if h.Answer == "no" {
			stopping.Add(one.Goal, h.Reason, h.Cause)
		} else if h.Answer != "yes" {
			other.Add(one.Goal, h.Reason, h.Cause)
		} else if one.State == "unfinished" {
			other.Add(one.Goal, "step_unfinished", "a command was begun and did not finish")
		}
		for _, w := range h.Warnings {
			if health.Tolerates(w) && h.Err() == nil {
				tolerated.Add(one.Goal, w.Reason, w.Summary)
			} else {
				other.Add(one.Goal, w.Reason, w.Summary)
			}
		}
	}
	node := ofNode.Table("Agents cannot work with this command's Node.js")
	if len(ofNode) > 0 {
		node.Add("If they use another one, run this command with their PATH. cron has a PATH of its own.")
	}
	a.Show(render.Goals(found), stopping.Table("Agents are stopped"), node, other.Table("Needs attention"), tolerated.Table("Notes"))
	if slices.ContainsFunc(found, func(one render.GoalState) bool { return one.Health.Shared.Reach.State == hook.Absent }) {
		a.Show(screen.Pairs("", "No hook", sharedgoal.WithoutHook+sharedgoal.HookRemedy))
	}
}

func dependsOnNode(one render.GoalState) bool {
	return loopx.BlamesNode(one.Health.LoopX) && one.Health.QuotedReport == one.Health.LoopX
}

// SummarizeGoals says on how many of the Goals agents can work.
func SummarizeGoals(found []render.GoalState) string {
	count := map[string]int{}
	withoutHook := 0
	for _, one := range found {
		count[one.Health.Answer]++
		if one.Health.Answer == "yes" && one.Health.Shared.Reach.LacksHook() {
			withoutHook++
		}
	}
	verdict := fmt.Sprintf("Agents can work on %d of %s", count["yes"], human.Count(len(found), "Goal"))
	if slices.ContainsFunc(found, dependsOnNode) {
		verdict += " with this command's Node.js"
	}
	if withoutHook > 0 {
		verdict += fmt.Sprintf(", but on %d only through loopx-migrate exec", withoutHook)
	}
	if count["unknown"] > 0 {
		verdict += fmt.Sprintf("; for %d it is unknown", count["unknown"])
	}
	return verdict + "."
}

// GoalFindings groups the problems of several Goals by reason code.
type GoalFindings []finding

type finding struct {
	Code, sentence string
	goals          []string
	varies         bool // the sentence applies only to the first Goal
}

// Add records a problem of a Goal.
func (f *GoalFindings) Add(goal, code, sentence string) {
	i := slices.IndexFunc(*f, func(known finding) bool { return known.Code == code && (code != "" || known.sentence == sentence) })
	if i < 0 {
		*f = append(*f, finding{Code: code, sentence: sentence, goals: []string{goal}})
	} else if known := &(*f)[i]; !slices.Contains(known.goals, goal) {
		known.goals, known.varies = append(known.goals, goal), known.varies || known.sentence != sentence
	}
}

// Table has one row for each kind of problem.
func (f GoalFindings) Table(title string) screen.Table {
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
		t.Add(text + ": " + screen.Coded(one.sentence, one.Code))
	}
	return t
}
