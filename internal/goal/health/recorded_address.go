package health

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/goal/observe"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkRecordedAddress tells the operator to record a new address, if the Goal's database is not at the one that this
// host has. It asks no server if the database has answered there.
func checkRecordedAddress(ctx context.Context, env *observe.Env, s *Status) {
	selected := s.Observation.Selector.Selection
	if selected == nil || selected.TenantID == "" || selected.TenantID == gateway.ServiceTenant || ctx.Err() != nil {
		return
	}
	host, err := env.Folder.LoadHost()
	if err != nil || host.Postgres == "" || s.Health.look.Err != nil {
		return
	}
	store := manifest.Binding{Identity: selected.StoreIdentity, Tenant: selected.TenantID}
	askedRecorded := env.Server == "" || pgurl.SameAddress(pgurl.Effective(env.Server), host.Postgres)
	found := diagnosis.Of(s.Observation.SelectedErr).Condition
	switch {
	case askedRecorded && found.Gone() && s.Health.look.MovedTo == "":
		s.Health.warn("", "if the database was renamed or moved, "+reconcile.AdviseRecordingAddress("URL"))
	case askedRecorded && diagnosis.Of(s.Observation.SelectedErr).IsWrongPassword() && env.Server == "" &&
		!reconcile.OwnsGoalIn(env.Goal(), s.Manifest, store): // the owner's first step says so
		s.Health.warn("",
			"if the role was renamed or dropped, run `loopx-migrate adopt --all --postgres URL --confirm` with another")
	case !askedRecorded && s.Observation.SelectedErr == nil && s.Observation.Selected == store.Identity:
		if text := DescribeOutdatedAddress(ctx, env, store, host.Postgres); text != "" {
			s.Health.warn("", text)
		}
	}
}

// DescribeOutdatedAddress returns a warning if commands without this one's URL would not find the store at the
// recorded one, and otherwise "".
func DescribeOutdatedAddress(ctx context.Context, env *observe.Env, store manifest.Binding, recorded string) string {
	recorded = reconcile.LoginAtOldAddress(recorded, env.Server)
	var identity authority.Identity
	err := reconcile.AskBriefly(ctx, recorded, func(ctx context.Context) (err error) {
		identity, err = reconcile.ReadIdentityAt(ctx, env.Goal(), store.Tenant, recorded)
		return err
	})
	finding := "is not at"
	switch {
	case errors.Is(err, reconcile.ErrLate):
		finding = "did not answer within a second at"
	case diagnosis.Of(err).Condition.Gone(), err == nil && identity != store.Identity:
	default:
		return ""
	}
	return "the database " + finding + " the address that this host uses when no URL is given. If it has moved, " +
		reconcile.AdviseRecordingAddress(pgurl.Conceal(env.Server))
}
