package writable

import (
	"context"

	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

type runtimeRoleFinder interface {
	HasRuntimeRole(context.Context) (bool, error)
}

// HasRuntimeRole reports whether agents have a role of their own in a store's database.
func HasRuntimeRole(ctx context.Context, g *side.Goal, store manifest.Binding) (has bool, err error) {
	err = g.With(ctx, g.Live(store, side.AccessReadOnly), func(opened side.History) (err error) {
		if server, able := opened.(runtimeRoleFinder); able {
			has, err = server.HasRuntimeRole(ctx)
		}
		return err
	})
	return has, err
}
