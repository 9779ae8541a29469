package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/gateway"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkRecordedAddress tells the operator to record a new address, if the Goal's database is not at the one that this
// host has. It asks no server if the database has answered there.
func (f *Flow) checkRecordedAddress(ctx context.Context, s *Status) {
	selected := s.Observation.Selector.Selection
	if selected == nil || selected.TenantID == "" || selected.TenantID == gateway.ServiceTenant || ctx.Err() != nil {
		return
	}
	host, err := f.Folder.LoadHost()
	if err != nil || host.Postgres == "" || s.Health.look.Err != nil {
		return
	}
	store := manifest.Binding{Identity: selected.StoreIdentity, Tenant: selected.TenantID}
	askedRecorded := f.Server == "" || pgurl.SameAddress(pgurl.Effective(f.Server), host.Postgres)
	found := diagnosis.Of(s.Observation.SelectedErr).Condition
	switch {
	case askedRecorded && found.Gone() && s.Health.look.MovedTo == "":
		s.Health.warn("", "if the database was renamed or moved, "+reconcile.AdviseRecordingAddress("URL"))
	case askedRecorded && diagnosis.Of(s.Observation.SelectedErr).IsWrongPassword() && f.Server == "":
		s.Health.warn("",
			"if the role was renamed or dropped, run `loopx-migrate adopt --all --postgres URL --confirm` with another")
	case !askedRecorded && s.Observation.SelectedErr == nil && s.Observation.Selected == store.Identity:
		if text := f.describeOutdatedAddress(ctx, store, host.Postgres); text != "" {
			s.Health.warn("", text)
		}
	}
}

func (f *Flow) readIdentityBriefly(
	ctx context.Context,
	store manifest.Binding,
	url string,
) (identity authority.Identity, err error) {
	err = reconcile.AskBriefly(ctx, url, func(ctx context.Context) (err error) {
		identity, err = reconcile.ReadIdentityAt(ctx, f.Goal(), store.Tenant, url)
		return err
	})
	return identity, err
}

// previewNotesOnAddress warns if the target of the open migration has left its recorded address. Only a migration's
// first stage records one, so agents would not find the Goal after the promotion.
func (f *Flow) previewNotesOnAddress(ctx context.Context, m *manifest.Manifest, p Plan) []Note {
	leadsIntoTarget := p.Command == CommandFreeze || p.Command == CommandPromote || p.Command == CommandCutover
	if !leadsIntoTarget || m == nil || m.MigrationID != p.MigrationID || m.Target.Tenant == "" || f.Server == "" {
		return nil
	}
	host, err := f.Folder.LoadHost()
	if err != nil || host.Postgres == "" || pgurl.SameAddress(pgurl.Effective(f.Server), host.Postgres) {
		return nil
	}
	text := f.describeOutdatedAddress(ctx, m.Target, reconcile.LoginAtOldAddress(host.Postgres, f.Server))
	if text == "" {
		return nil
	}
	return []Note{{screen.WarningLabel, text + " after the promotion, or agents may not find the Goal"}}
}

// describeOutdatedAddress returns a warning if commands without this one's URL would not find the store at the
// recorded one, and otherwise "".
func (f *Flow) describeOutdatedAddress(ctx context.Context, store manifest.Binding, recorded string) string {
	identity, err := f.readIdentityBriefly(ctx, store, recorded)
	finding := "is not at"
	switch {
	case errors.Is(err, reconcile.ErrLate):
		finding = "did not answer within a second at"
	case diagnosis.Of(err).Condition.Gone(), err == nil && identity != store.Identity:
	default:
		return ""
	}
	return "the database " + finding + " the address that this host uses when no URL is given. If it has moved, " +
		reconcile.AdviseRecordingAddress(pgurl.Conceal(f.Server))
}
