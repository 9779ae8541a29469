package main

import (
	"context"
	"sync"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/programs"
	"github.com/loopx-project/loopx-migrate/view"
)

// sharedCache is shared by the commands of --all and --confirm, so that they ask each program only once.
type sharedCache struct {
	loopx         *loopx.Installation
	server        *serverSetup // of the move's target, if it has been examined
	locationShown bool         // the user was told which Goal or registry is meant
}

// startLocalProgramLookup asks for a project's LoopX, and its Node.js if that matters, while the caller does
// something else. It returns what waits for the result.
func startLocalProgramLookup(ctx context.Context, i *loopx.Installation, node bool) func() []programs.Program {
	ask := sync.OnceValue(func() (found []programs.Program) {
		if p, _ := i.Find(ctx); p.Release != "" { // the plan reports a --loopx that does not exist
			found = append(found, programs.Program{Name: programs.LoopX, Path: p.Path, Version: string(p.Release)})
		}
		if node {
			found = append(found, findLocalNode(ctx, i)...)
		}
		return found
	})
	go ask()
	return ask
}

// findLocalNode is the Node.js that LoopX takes, or nothing.
func findLocalNode(ctx context.Context, i *loopx.Installation) []programs.Program {
	node := i.Node(ctx)
	if node.Version == "" {
		return nil
	}
	p := programs.Program{Name: programs.Node, Path: node.Path, Version: node.Version, SQLite: node.SQLite}
	if problem := i.NodeProblem(ctx); problem != nil {
		p.Reason = problem.Code
	}
	return []programs.Program{p}
}

// showIncompatibleNode adds a Node.js that cannot open SQLite to a preview. The plan has a hold for it
// only where a LoopX was found. --loopx none ignores both.
func showIncompatibleNode(ctx context.Context, a *answer.Answer, i *loopx.Installation) {
	if i.Program == loopx.None {
		return
	}
	if node := findLocalNode(ctx, i); len(node) > 0 && node[0].Reason != "" {
		a.Fact("local_programs", node)
		a.Show(view.Programs(node))
	}
}
