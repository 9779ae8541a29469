package migrate

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// RehearsalOptions say what [Goal.Rehearse] tries. All are optional. Its main fields:
//
//	Arms    []authority.Kind  the kinds of store to move copies to; by default File and SQLite
//	Output  string            a new file for the result, which Request.Demand.File can name
//	Strict  bool              send LoopX every request that it must refuse, and leave nothing unchecked
type RehearsalOptions = rehearsal.Options

// RehearsalResult is the outcome of [Goal.Rehearse].
type RehearsalResult = rehearsal.Result

// Rehearse is [rehearsal.Run] for this Goal, with its progress reports and the logins that this host knows.
func (g *Goal) Rehearse(ctx context.Context, o RehearsalOptions) (RehearsalResult, error) {
	source := *g.Flow
	if g.OnProgress != nil {
		source.Watch = g.OnProgress
	}
	// Unlike other commands it uses no gateway, which would take the copies for the Goal that it serves.
	if opener, is := source.Stores.(stores.Opener); is {
		pooled := opener.Pooled()
		defer pooled.Close()
		source.Stores = pooled
	}
	g.allowHookLogin(&source)
	return rehearsal.Run(ctx, &source, o)
}
