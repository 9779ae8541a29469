package main

import (
	"context"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// startLocalProgramLookup looks up a project's LoopX in the background, and also its Node.js if node is set.
// It returns a function that waits for the result.
func startLocalProgramLookup(ctx context.Context, i *loopx.Installation, node bool) func() []loopx.FoundProgram {
	ask := sync.OnceValue(func() (found []loopx.FoundProgram) {
		if p, _ := i.Find(ctx); p.Release != "" { // the plan reports a --loopx that does not exist
			found = append(found, loopx.FoundProgram{Name: loopx.NameLoopX, Path: p.Path, Version: string(p.Release)})
		}
		if node {
			found = append(found, findLocalNode(ctx, i)...)
		}
		return found
	})
	go ask()
	return ask
}

// findLocalNode returns the Node.js that LoopX uses, or nil if there is none.
func findLocalNode(ctx context.Context, i *loopx.Installation) []loopx.FoundProgram {
	node := i.Node(ctx)
	if node.Version == "" {
		return nil
	}
	p := loopx.FoundProgram{Name: loopx.NameNode, Path: node.Path, Version: node.Version, SQLite: node.SQLite}
	if problem := i.NodeProblem(ctx); problem != nil {
		p.Reason = problem.Code
	}
	return []loopx.FoundProgram{p}
}

// showIncompatibleNode adds a warning to a preview if the installed Node.js cannot open SQLite. Without a
// LoopX, this Node.js need not be the agents', so the plan has no hold, and only JSON output names it. --loopx none
// disables all three.
func showIncompatibleNode(ctx context.Context, a *output.Answer, i *loopx.Installation) {
	if i.Program == loopx.None {
		return
	}
	if node := findLocalNode(ctx, i); len(node) > 0 && node[0].Reason != "" {
		a.Fact("local_programs", node)
		if installed, _ := i.Find(ctx); installed.Release != "" { // the plan reports a --loopx that does not exist
			a.Show(render.Programs(node))
		}
	}
}
