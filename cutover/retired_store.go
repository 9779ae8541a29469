package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/records"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// storeObserver queries one end of a migration. b is that end's binding.
type storeObserver func(m *manifest.Manifest, end side.End, b manifest.Binding) position.Glance

// newStoreObserver returns an observer that waits only briefly for a server that the Goal has left, if the command
// allows that. current may be nil.
func newStoreObserver(
	ctx context.Context,
	g *side.Goal,
	current *manifest.Manifest,
	seen position.Sight,
) storeObserver {
	return func(m *manifest.Manifest, end side.End, b manifest.Binding) position.Glance {
		if b.Tenant == "" || !reconcile.HasBriefWaits(ctx) || !isIndependentOfServers(g, current, seen) {
			return toPositionObservation(g.Stands(ctx, m, end), b)
		}
		var found side.Stand
		err := reconcile.AskBriefly(ctx, g.Live(b, side.AccessUntouched).Server, func(ctx context.Context) error {
			found = g.Stands(ctx, m, end)
			return found.Err
		})
		found.Err = err
		return toPositionObservation(found, b)
	}
}

// isIndependentOfServers reports whether the Goal has left PostgreSQL for a local store, and no recovery is due that
// would need the server's answer.
func isIndependentOfServers(g *side.Goal, m *manifest.Manifest, seen position.Sight) bool {
	selected := seen.Selector.Selection
	isInServer := selected != nil && selected.TenantID != ""
	if isInServer || seen.Authority().Blocked || seen.Copied || seen.Adopting || seen.Transfer != "" {
		return false
	}
	if m.Served() {
		return reconcile.HasLeftServer(m)
	}
	return reconcile.HasLeftACopy(g, m) || records.MayBeLostAddress(g.Folder, g.Server)
}

// findWritesToRetiredStore looks for commits that were added to the source after it was fenced or retired.
// Agents do not use that store, so a failure to read it is only a warning. sourceErr is from the source's last query.
func (f *Flow) findWritesToRetiredStore(
	ctx context.Context,
	s *Status,
	sourceErr error,
) (trips []side.Trip, err error) {
	if _, isWrongShell := errors.AsType[*login.ShellError](sourceErr); isWrongShell {
		return nil, nil
	}
	m := s.Manifest
	if !errors.Is(sourceErr, reconcile.ErrLate) {
		trips, err = f.Goal().Tripped(ctx, m, false)
	} else if m.Served() && m.Source.Tenant != "" {
		err = sourceErr
	}
	if ctx.Err() != nil || !diagnosis.IsUnread(err) && !isOtherDatabase(err) {
		return trips, err
	}
	remedy := ""
	if m.Source.Tenant != "" && m.Phase == manifest.PhasePromoted {
		remedy = ". If that database has moved, " + reconcile.AdviseRecordingAddress("URL") +
			"; if it is gone for good, run " +
			screen.GoalCommand(ctx, f.Place.GoalID(), "prune --accept rollback_given_up --reason WHY --confirm")
	}
	switch {
	case m.Final():
	case errors.Is(err, reconcile.ErrLate):
		s.Health.warn(string(authority.ReasonReadUnavailable),
			"it is unknown whether a rollback is possible: the server that the Goal was migrated from did not answer within a second"+remedy)
	default:
		s.Health.warn("retired_store_lost",
			"the store that the Goal was migrated from cannot be read, so a rollback is not possible now: "+
				hold.AsRefusal(err).Sentence+remedy)
	}
	return nil, nil
}
