package follow

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Todo is a Todo as read from the candidate, which is a copy and not the authority.
type Todo struct {
	Kind   authority.Kind   // the kind of the candidate's store
	Cursor authority.Cursor // the cursor of the head, which is the same in source and candidate
	Head   authority.Digest // the digest of that head
	Record authority.Canonical
	Lease  authority.Canonical // empty if the Todo has no lease
}

// Read returns a Todo from the candidate of the open migration. It refuses unless the candidate has
// the same head as the source.
func Read(ctx context.Context, flow *cutover.Flow, id string) (Todo, error) {
	if id == "" {
		return Todo{}, failure.Refuse(failure.KindUsage, "todo_id_required", "no Todo was named: give --todo-id")
	}
	now, err := flow.ReadState(ctx)
	if err != nil {
		return Todo{}, err
	}
	m := now.Snapshot.Manifest
	if m == nil || m.Copied == nil || m.Promotion != nil {
		return Todo{}, failure.Refuse(failure.KindRefused, "candidate_missing", "there is no copy to read from").
			WithRemedy("run `import --follow --to sqlite`, which makes one and keeps it up to date")
	}
	copied, err := readHead(ctx, flow, flow.Goal().Endpoint(m, storeops.Target), storeops.Staged)
	if err != nil {
		return Todo{}, err
	}
	source, err := readHead(ctx, flow, flow.Goal().Endpoint(m, storeops.Source), storeops.DefaultLocation)
	if err != nil {
		return Todo{}, err
	}
	digest := authority.DigestOf(copied.Projection)
	switch {
	case copied.Cursor != source.Cursor:
		return Todo{}, failure.Refuse(failure.KindRefused, "candidate_behind", "the copy ends at cursor %s and the source at cursor %s, so the Todo may be outdated and is not shown",
			copied.Cursor, source.Cursor)
	case digest != authority.DigestOf(source.Projection):
		return Todo{}, failure.Refuse(failure.KindDiffers, "parity_differs", "the copy and the source differ at cursor %s", copied.Cursor)
	}
	state := head.Of(copied.Projection)
	found := Todo{Kind: m.Target.Kind, Cursor: copied.Cursor, Head: digest, Record: state.Todos.Text(id), Lease: state.Leases.Text(id)}
	if len(found.Record) == 0 {
		return found, failure.Refuse(failure.KindRefused, "todo_unknown", "neither store has a Todo with this id")
	}
	return found, nil
}

func readHead(ctx context.Context, flow *cutover.Flow,
	store storeops.Endpoint, place storeops.Location) (authority.Head, error) {
	ref, err := store.Ref(place, driver.AccessReadOnly)
	if err != nil {
		return authority.Head{}, err
	}
	return storeops.ReadWithFallback(ctx, ref, func(ref driver.Ref) (authority.Head, error) {
		return storeops.Query(ctx, flow.Stores, ref, authority.History.Load)
	})
}
