package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/registry"
)

func (e *env) readSurroundings() (fence.Surroundings, error) {
	folder, err := os.Getwd()
	home := e.getenv("HOME")
	if runtime.GOOS == "windows" { // WSL can pass USERPROFILE on to Linux, where LoopX ignores it
		home = cmp.Or(e.getenv("USERPROFILE"), home)
	}
	return fence.Surroundings{Registry: e.getenv("LOOPX_REGISTRY"), Folder: folder, Home: home}, err
}

// defaultToEnclosingProject completes a choice that names no place with the project around the working directory.
func (e *env) defaultToEnclosingProject(c goals.Choice) goals.Choice {
	if around, err := e.readSurroundings(); err == nil && c.Registry == "" && c.RuntimeRoot == "" && around.Registry == "" {
		c.Registry = registry.Enclosing(around.Folder)
	}
	return c
}

// maxGoalsInRefusal is how many Goals a refusal looks at: goals shows all of them.
const maxGoalsInRefusal = 10

// refuseAmbiguousGoal refuses a line that could mean any of several Goals. It shows them, and the line for the first
// ones, and chooses none.
func (e *env) refuseAmbiguousGoal(ctx context.Context, g globals, several *goals.Several) (*answer.Answer, error) {
	set, err := goals.Open(several.Choice, e.readSurroundings)
	if err != nil {
		return nil, err
	}
	found, err := e.examineGoals(ctx, g, set, several.IDs[:min(maxGoalsInRefusal, len(several.IDs))])
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{}
	for _, one := range found[:min(3, len(found))] {
		a.Ways = append(a.Ways, answer.Way{Argv: slices.Concat([]string{"--goal-id=" + one.Goal}, e.words)})
	}
	a.Next = a.Ways[0].Argv
	a.Fact("goals", found)
	showGoals(a, found)
	sentence := fmt.Sprintf("there are %d Goals; choose one with --goal-id", len(several.IDs))
	if len(several.IDs) > len(found) {
		sentence += ", from the list that loopx-migrate goals prints"
	}
	return a, usage(goals.GoalOpen, "%s", sentence)
}

// suggestSimilarGoal is the same line for the Goal whose id is most like one that is not there; nil where none is.
func (e *env) suggestSimilarGoal(id string) (next []string, alone bool) {
	set, err := goals.Open(e.globals.Choice, e.readSurroundings)
	if err != nil {
		return nil, false
	}
	meant := cmdline.Nearest(id, slices.DeleteFunc(set.IDs, func(other string) bool { return other == id }))
	if meant == "" {
		return nil, false
	}
	given := slices.DeleteFunc(slices.Clone(e.typedGlobals), func(word string) bool { return strings.HasPrefix(word, "--goal-id=") })
	return slices.Concat(given, []string{"--goal-id=" + meant}, e.words), true
}

// goalIDSuggestions lists the Goals of the place that a line names, or else of the one that LoopX would take: they
// may stand behind --goal-id. Where they cannot be read there are none.
func (e *env) goalIDSuggestions(program cmdline.Command, line []string) cmdline.Values {
	return func(flag string) (ids []cmdline.Candidate) {
		set, err := e.configuredFlags(program, nil)
		if flag != "goal-id" || err != nil {
			return nil
		}
		g := parseLocationFlags(slices.Concat(set, line))
		if g.Registry == "" && g.RuntimeRoot == "" {
			if g, _, err = g.Default(nil, e.readSurroundings); err != nil {
				return nil
			}
		}
		registered, err := g.Registered()
		if err != nil {
			return nil
		}
		for _, id := range registered {
			ids = append(ids, cmdline.Candidate{Word: id})
		}
		return ids
	}
}

// parseLocationFlags reads where a line says that its Goals are, although the line may not be whole.
func parseLocationFlags(words []string) (c goals.Choice) {
	for i, word := range words {
		name, value, attached := strings.Cut(word, "=")
		if !attached && i+1 < len(words) {
			value = words[i+1]
		}
		switch name {
		case "--registry":
			c.Registry = value
		case "--runtime-root":
			c.RuntimeRoot = value
		}
	}
	return c
}
