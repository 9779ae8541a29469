package migrate

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
)

// Prune is the Request.Command that removes old stores whose commits are all in the authority. Request.Free
// names them, as the command prune lists them. Without names, the plan includes every store that can be
// removed, and also the original store if the hold rollback_given_up is accepted.
const Prune = prune.CommandPrune

func runPrune(ctx context.Context, flow *cutover.Flow, r Request) (Result, error) {
	if len(r.Free) > 0 || r.Execute { // only a preview picks the stores, so none is removed without being shown
		return prune.Run(ctx, flow, r, r.Free)
	}
	all, err := prune.Leftovers(ctx, flow)
	if err != nil {
		return Result{}, err
	}
	var names []string
	for _, l := range all {
		accepted := l.Hold != "" && slices.ContainsFunc(r.Accept, func(a Acceptance) bool { return a.Hold == l.Hold })
		if l.Needed == "" || accepted {
			names = append(names, l.Name)
		}
	}
	return prune.Run(ctx, flow, r, names)
}
