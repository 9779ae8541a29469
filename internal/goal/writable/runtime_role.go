package writable

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

type runtimeRoleFinder interface {
	HasRuntimeRole(context.Context) (bool, error)
}

// HasRuntimeRole reports whether agents have a role of their own in a store's database.
func HasRuntimeRole(ctx context.Context, g *storeops.Goal, store manifest.Binding) (has bool, err error) {
	err = g.With(ctx, g.Live(store, driver.AccessReadOnly), func(opened authority.History) (err error) {
		if server, able := opened.(runtimeRoleFinder); able {
			has, err = server.HasRuntimeRole(ctx)
		}
		return err
	})
	return has, err
}
