package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx/registry"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/view"
)

func (e *env) readSurroundings() (fence.Surroundings, error) {
	folder, err := pathname.WorkingDirectory()
	home := e.getenv("HOME")
	if runtime.GOOS == "windows" { // WSL can pass USERPROFILE on to Linux, where LoopX ignores it
		home = cmp.Or(e.getenv("USERPROFILE"), home)
	}
	return fence.Surroundings{Registry: e.getenv("LOOPX_REGISTRY"), Folder: folder, Home: home}, err
}

// defaultToEnclosingProject selects the registry of the project that contains the working directory, unless c
// or LOOPX_REGISTRY already names a location.
func (e *env) defaultToEnclosingProject(c goals.Choice) goals.Choice {
	if around, err := e.readSurroundings(); err == nil && c.Registry == "" && c.RuntimeRoot == "" && around.Registry == "" {
		c.Registry = registry.Enclosing(around.Folder)
	}
	return c
}

// maxGoalsInRefusal limits how many Goals refuseAmbiguousGoal examines. The goals command lists all of them.
const maxGoalsInRefusal = 10

// refuseAmbiguousGoal refuses a command that could apply to several Goals. It lists them and suggests the
// command for each, but neither chooses nor judges one.
func (e *env) refuseAmbiguousGoal(ctx context.Context, g globals, several *goals.Several) (*answer.Answer, error) {
	set, err := goals.Open(several.Choice, e.readSurroundings)
	if err != nil {
		return nil, err
	}
	if g.postgres == "" { // JSON has each Goal's health, which must be the one that goals reports
		e.stores = plain.CurrentUser().WithFallback(e.stores, login.Read)
	}
	found, err := e.examineGoals(ctx, g, set, several.IDs[:min(maxGoalsInRefusal, len(several.IDs))])
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Ways: e.suggestGoals(found)}
	a.Next = a.Ways[0].Argv
	a.Fact("goals", found)
	a.Show(listGoalsWithStores(found))
	e.nameOtherGoals(a, nil)
	sentence := fmt.Sprintf("there are %d Goals; choose one with --goal-id", len(several.IDs))
	if len(several.IDs) > len(found) {
		sentence += ", from the list that loopx-migrate goals prints"
	}
	return a, usageError(goals.GoalOpen, "%s", sentence)
}

// listGoalsWithStores returns the first two columns of the list of Goals.
func listGoalsWithStores(found []goals.State) screen.Table {
	full := view.Goals(found)
	table := screen.Table{Head: full.Head[:2]}
	for _, row := range full.Rows {
		table.Add(row.Cells[:2]...)
	}
	return table
}

// suggestGoals returns the typed command for each of the Goals. A move leaves out those that are in its target
// already, and is also offered for all Goals.
func (e *env) suggestGoals(found []goals.State) (steps []answer.NextStep) {
	retry := e.retry().Without("yes")
	target, hasTarget := storename.ParseKind(retry.Value("to"))
	movesAll := hasTarget && retry.Name() == cutover.CommandCutover && !retry.Has("rehearsal", "operation-id")
	for _, one := range found {
		isThere := movesAll && one.Authority == string(target)
		if !isThere {
			steps = append(steps, answer.NextStep{Argv: retry.WithGlobal("goal-id", one.Goal).Argv()})
		}
	}
	if movesAll {
		steps = append(steps, answer.NextStep{Argv: retry.WithFirst(cmdline.On("all")).Argv()})
	}
	return steps
}

// suggestSimilarGoal returns the typed command with the unknown Goal id replaced by the most similar existing
// one, or nil if none is similar. alone reports that next includes the global flags.
func (e *env) suggestSimilarGoal(id string) (next []string, alone bool) {
	set, err := goals.Open(e.globals.Choice, e.readSurroundings)
	if err != nil || len(e.findUnlistedFiles(e.globals.Choice)) > 0 { // the id of such a file is not mistyped
		return nil, false
	}
	meant := cmdline.Nearest(id, slices.DeleteFunc(set.IDs, func(other string) bool { return other == id }))
	if meant == "" {
		return nil, false
	}
	return e.typed.Without("yes").WithGlobal("goal-id", meant).Argv(), true
}

// goalIDSuggestions returns a function that lists the possible values of --goal-id: the Goals of the registry
// or runtime root that the arguments name, or else of LoopX's default. The list is empty if they cannot be
// read.
func (e *env) goalIDSuggestions(program cmdline.Command, line []string) cmdline.Values {
	return func(flag string) (ids []cmdline.Candidate) {
		set, err := e.configuredFlags(program, cmdline.Line{})
		if flag != "goal-id" || err != nil {
			return nil
		}
		given := cmdline.Line{Options: slices.Concat(cmdline.SplitOptions(line), cmdline.SplitOptions(set))} // it may be incomplete
		g := goals.Choice{Registry: given.Value("registry"), RuntimeRoot: given.Value("runtime-root")}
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
