package main

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/discovery"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
)

// selectGoals returns the Goals that a command with --all acts on, and the others that were found.
func (e *env) selectGoals(choice goals.Choice) (selected, others []discovery.Found, err error) {
	around, err := e.readSurroundings()
	if err != nil {
		return nil, nil, err
	}
	selected, others, err = discovery.SelectGoals(choice, around)
	if isMissingRegistry(choice, err) {
		err = e.explainMissingRegistry(err)
	}
	return selected, others, err
}

// otherGoal is a Goal that a command with --all has left alone.
type otherGoal struct {
	Goal     string   `json:"goal_id,omitempty"` // empty if its registry was not read
	Sentence string   `json:"sentence"`
	Argv     []string `json:"argv,omitempty"`
}

// nameOtherGoals lists the Goals that a command has left alone, each with the same command for that Goal,
// without the global flags in omitted.
func (e *env) nameOtherGoals(a *answer.Answer, others []discovery.Found, omitted ...string) {
	if a == nil || len(others) == 0 {
		return
	}
	line := e.typed.Without(omitted...).
		Without("all", "yes", "writers-stopped", "handoff-mode", "accept", "owner", "reason", "execute", "plan-digest", "operation-id")
	table, facts := screen.Table{Title: "Not included", Commands: true}, []otherGoal{}
	for _, found := range others {
		other := otherGoal{Sentence: found.Excluded}
		if found.Err != nil {
			other.Sentence = hold.AsRefusal(found.Err).Sentence
		}
		if found.Original != "" {
			other.Sentence += "; the Goal belongs to " + e.shortenPath(found.Original)
		}
		if found.Original != "" && wording.Moves(e.typed.Name()) {
			other.Sentence += ". " + adviseRehearsalOnCopy(found.ID)
		}
		table.Add(found.ID + ": " + other.Sentence)
		if found.Set != nil {
			location, path := "registry", found.Set.Choice.Registry
			if path == "" {
				location, path = "runtime-root", found.Set.Root
			}
			other.Goal = found.ID
			other.Argv = slices.Concat(e.program, line.WithGlobal("goal-id", found.ID).WithGlobal(location, path).Argv())
			table.Add(screen.Shell(other.Argv))
		}
		facts = append(facts, other)
	}
	a.Show(table)
	a.Fact("other_goals", facts)
}
