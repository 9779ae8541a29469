package health

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// hasDoubtfulServer reports whether a database that the Goal has left, or is moving into, may not be as recorded. A
// healthy Goal's status does not wait for such a server twice.
func (o observation) hasDoubtfulServer() bool {
	m := o.record.Manifest
	p := states.Locate(o.record, o.facts)
	needsServer := preflight.IsMovingWithServer(m) || preflight.CanRollBackIntoServer(m)
	return !p.Live() || (needsServer && !isServerAsRecorded(m, p))
}

// statusWithoutServer returns the status of a local Goal whose former or future database this command does not reach.
// A fault of the local store is still reported, and a status that would fail in that database still fails.
func (o observation) statusWithoutServer(ctx context.Context) (Status, error) {
	m := o.record.Manifest
	input := o.database.Err
	failure := o.findFailureInServer(ctx)
	o.facts = withUnreadServer(o.record, o.facts, input)
	s, err := o.deriveStatus(ctx)
	h := &s.Health
	retry := []states.NextStep{s.Position.Remedy(input.Remedy, request.Request{Command: "status"})}
	switch {
	case s.Nothing:
	case failure != nil && h.err == nil:
		h.failBecauseOfShell(failure)
		s.Next = retry
		s.Idle = false
	case preflight.IsMovingWithServer(m): // in this shell, even an abort would not reach the server
		s.Next = retry
		stateWithCause := states.RowTargetUnreachable
		if m.Source.Tenant != "" {
			stateWithCause = states.RowSourceUnavailable
		}
		if s.Position.Row().ID != stateWithCause {
			h.warn("", input.Cause)
		}
	case preflight.CanRollBackIntoServer(m):
		h.warn("retired_store_lost", "a rollback is not possible from this shell: "+input.Cause+
			". To check again, "+input.Remedy)
	}
	return s, err
}

func isServerAsRecorded(m *manifest.Manifest, p states.Position) bool {
	if m.Source.Tenant != "" {
		return p.A.How == states.StoreMatches
	}
	return p.B.How == states.StoreMatches
}
