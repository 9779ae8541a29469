package migrate

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/engine/adopt"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
)

// AdoptAll previews [Adopt] for each of the Goals that has something to adopt, or executes it if the request has
// Execute set. One plan covers them all: the request to execute is Next of the preview. The Goals must have different
// ids, and the same Options.Postgres.
func AdoptAll(ctx context.Context, goals []*Goal, r Request) (*Adoptions, error) {
	if len(goals) == 0 {
		return nil, failure.Refuse(failure.KindUsage, "usage", "AdoptAll needs at least one Goal")
	}
	var ids []string
	flows := map[string]*Flow{}
	for _, g := range goals {
		id := g.Flow.Place.GoalID()
		if flows[id] != nil || g.Flow.Server != goals[0].Flow.Server {
			return nil, failure.Refuse(failure.KindUsage, "usage", "AdoptAll got %s twice, or with another server", id)
		}
		flow, release := g.flowWithConnectionPool()
		defer release()
		ids, flows[id] = append(ids, id), flow
	}
	r.Command = Adopt
	r, err := goals[0].completeRequest(r)
	if err != nil {
		return nil, failure.Ensure(err)
	}
	ctx = login.WithURLs(ctx, goals[0].Flow.Server, r.To.Server)
	all, err := adopt.RunAll(ctx, ids, func(id string) (*Flow, error) { return flows[id], nil }, r)
	return all, failure.Ensure(err)
}
