package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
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
func (e *env) defaultToEnclosingProject(c locate.Choice) locate.Choice {
	if around, err := e.readSurroundings(); err == nil && c.Registry == "" && c.RuntimeRoot == "" && around.Registry == "" {
		c.Registry = registry.Enclosing(around.Folder)
	}
	return c
}

// maxGoalsInRefusal limits how many Goals refuseAmbiguousGoal examines. The goals command lists all of them.
const maxGoalsInRefusal = 10

// refuseAmbiguousGoal refuses a command that could apply to several Goals. It lists them and suggests the
// command for each, but neither chooses nor judges one.
func (e *env) refuseAmbiguousGoal(ctx context.Context, g globals, several *locate.Several) (*output.Answer, error) {
	set, err := locate.Open(several.Choice, e.readSurroundings)
	if err != nil {
		return nil, err
	}
	if g.postgres == "" { // JSON has each Goal's health, which must be the one that goals reports
		e.stores = hook.CurrentUser().WithFallback(e.stores, login.Read)
	}
	found, err := e.examineGoals(ctx, g, set, several.IDs[:min(maxGoalsInRefusal, len(several.IDs))])
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Ways: e.suggestGoals(found)}
	a.Next = a.Ways[0].Argv
	a.Fact("goals", found)
	a.Show(listGoalsWithStores(found))
	e.nameOtherGoals(a, nil)
	sentence := fmt.Sprintf("there are %d Goals; choose one with --goal-id", len(several.IDs))
	if len(several.IDs) > len(found) {
		sentence += ", from the list that loopx-migrate goals prints"
	}
	return a, usageError(locate.GoalOpen, "%s", sentence)
}

// listGoalsWithStores returns the first two columns of the list of Goals.
func listGoalsWithStores(found []render.GoalState) screen.Table {
	full := render.Goals(found)
	table := screen.Table{Head: full.Head[:2]}
	for _, row := range full.Rows {
		table.Add(row.Cells[:2]...)
	}
	return table
}

// suggestGoals returns the typed command for each of the Goals. A move leaves out those that are in its target
// already, and is also offered for all Goals.
func (e *env) suggestGoals(found []render.GoalState) (steps []output.NextStep) {
	retry := e.retry().Without("yes")
	target, hasTarget := storename.ParseKind(retry.Value("to"))
	movesAll := hasTarget && retry.Name() == request.CommandCutover && !retry.Has("rehearsal", "operation-id")
	for _, one := range found {
		isThere := movesAll && one.Authority == string(target)
		if !isThere {
			steps = append(steps, output.NextStep{Argv: retry.WithGlobal("goal-id", one.Goal).Argv()})
		}
	}
	if movesAll {
		steps = append(steps, output.NextStep{Argv: retry.WithFirst(cmdline.On("all")).Argv()})
	}
	return steps
}

// suggestSimilarGoal returns the typed command with the unknown Goal id replaced by the most similar existing
// one, or nil if none is similar. alone reports that next includes the global flags.
func (e *env) suggestSimilarGoal(id string) (next []string, alone bool) {
	set, err := locate.Open(e.globals.Choice, e.readSurroundings)
	if err != nil || len(e.findUnlistedFiles(e.globals.Choice)) > 0 { // the id of such a file is not mistyped
		return nil, false
	}
	meant := argparse.Nearest(id, slices.DeleteFunc(set.IDs, func(other string) bool { return other == id }))
	if meant == "" {
		return nil, false
	}
	return e.typed.Without("yes").WithGlobal("goal-id", meant).Argv(), true
}

// goalIDSuggestions returns a function that lists the possible values of --goal-id: the Goals of the registry
// or runtime root that the arguments name, or else of LoopX's default. The list is empty if they cannot be
// read.
func (e *env) goalIDSuggestions(program argparse.Command, line []string) argparse.Values {
	return func(flag string) (ids []argparse.Candidate) {
		set, err := e.configuredFlags(program, cmdline.Line{})
		if flag != "goal-id" || err != nil {
			return nil
		}
		given := cmdline.Line{Options: slices.Concat(cmdline.SplitOptions(line), cmdline.SplitOptions(set))} // it may be incomplete
		g := locate.Choice{Registry: given.Value("registry"), RuntimeRoot: given.Value("runtime-root")}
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
			ids = append(ids, argparse.Candidate{Word: id})
		}
		return ids
	}
}
