// Package goallist shows several Goals, and groups their problems.
package goallist

import (
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/strict"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/sharing/sharedgoal"
	"github.com/loopx-project/loopx-migrate/view"
)

// Show lists Goals, followed by their problems. Problems that stop agents come first.
func Show(a *answer.Answer, found []goals.State) {
	var stopping, ofNode, other, tolerated Findings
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
			if strict.Tolerates(w) && h.Err() == nil {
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
	a.Show(view.Goals(found), stopping.Table("Agents are stopped"), node, other.Table("Needs attention"), tolerated.Table("Notes"))
	if slices.ContainsFunc(found, func(one goals.State) bool { return one.Health.Shared.Reach.State == plain.Absent }) {
		a.Show(screen.Pairs("", "No hook", sharedgoal.WithoutHook+sharedgoal.HookRemedy))
	}
}

func dependsOnNode(one goals.State) bool {
	return loopx.BlamesNode(one.Health.LoopX) && one.Health.QuotedReport == one.Health.LoopX
}

// Summarize says on how many of the Goals agents can work.
func Summarize(found []goals.State) string {
	count := map[string]int{}
	withoutHook := 0
	for _, one := range found {
		count[one.Health.Answer]++
		if one.Health.Answer == "yes" && one.Health.Shared.Reach.LacksHook() {
			withoutHook++
		}
	}
	verdict := fmt.Sprintf("Agents can work on %d of %s", count["yes"], screen.Count(len(found), "Goal"))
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

// Findings groups the problems of several Goals by reason code.
type Findings []finding

type finding struct {
	Code, sentence string
	goals          []string
	varies         bool // the sentence applies only to the first Goal
}

// Add records a problem of a Goal.
func (f *Findings) Add(goal, code, sentence string) {
	i := slices.IndexFunc(*f, func(known finding) bool { return known.Code == code && (code != "" || known.sentence == sentence) })
	if i < 0 {
		*f = append(*f, finding{Code: code, sentence: sentence, goals: []string{goal}})
	} else if known := &(*f)[i]; !slices.Contains(known.goals, goal) {
		known.goals, known.varies = append(known.goals, goal), known.varies || known.sentence != sentence
	}
}

// Table has one row for each kind of problem.
func (f Findings) Table(title string) screen.Table {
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
