package health

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/observe"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// takeSecondLookAtUnselectedServer corrects the status of a Goal that has left PostgreSQL or is moving into it. If the
// findings in that server depend on this shell, the Goal is examined again without them, so that a fault of its local
// store is still reported. A status that has failed still fails.
func takeSecondLookAtUnselectedServer(
	ctx context.Context,
	env *observe.Env,
	first Status,
	firstErr error,
	record position.LoadedManifest,
	seen position.Facts,
	freshReport *loopx.Report,
) (Status, error) {
	m := record.Manifest
	failure := cmp.Or(firstErr, first.Health.err)
	needsServer := isMovingWithServer(m) || canRollBackIntoServer(m)
	if failure == nil && (!needsServer || isServerAsRecorded(m, first.Position)) {
		return first, nil
	}
	look := reconcile.CheckDatabase(ctx, env.Goal(), m, reconcile.Symptom{})
	if look.Err == nil {
		if look.Origin != "" {
			first.Health.warn("", look.Origin)
		}
		return first, firstErr
	}
	s, err := deriveStatus(ctx, env, record, withUnreadServer(record, seen, look.Err), freshReport)
	h := &s.Health
	h.look = look
	retry := []position.NextStep{s.Position.Remedy(look.Err.Remedy, position.Request{Command: "status"})}
	switch {
	case failure != nil && h.err == nil:
		h.failBecauseOfShell(hold.AsRefusal(failure), look.Err)
		s.Next = retry
		s.Idle = false
	case isMovingWithServer(m): // in this shell, even an abort would not reach the server
		s.Next = retry
		if !strings.Contains(s.Position.Describe(), look.Err.Cause) {
			h.warn("", look.Err.Cause)
		}
	case needsServer:
		h.warn("retired_store_lost", "a rollback is not possible from this shell: "+look.Err.Cause+
			". To check again, "+look.Err.Remedy)
	}
	return s, err
}

func (h *Health) failBecauseOfShell(first *hold.Refusal, shell *login.ShellError) {
	h.Live = false
	h.downgradeAnswer(Unknown, first.Reason, shell.Cause)
	h.err = &hold.Refusal{Kind: first.Kind, Reason: first.Reason, Sentence: shell.Cause, Err: shell}
}

// isMovingWithServer reports whether a move from or to PostgreSQL is unfinished. m may be nil.
func isMovingWithServer(m *manifest.Manifest) bool {
	return m.UsesServer() && (m.Intent != nil || !m.Phase.Closed() && m.Phase != manifest.PhasePromoted)
}

func canRollBackIntoServer(m *manifest.Manifest) bool {
	return m.UsesServer() && m.Source.Tenant != "" && m.Phase == manifest.PhasePromoted && !m.Final()
}

func isServerAsRecorded(m *manifest.Manifest, p position.Position) bool {
	if m.Source.Tenant != "" {
		return p.A.How == position.StoreMatches
	}
	return p.B.How == position.StoreMatches
}

// usesRecordedServer reports whether a command needs the database that the Goal has recorded. A new move may lead into
// any other.
func usesRecordedServer(env *observe.Env, r position.Request, m *manifest.Manifest) bool {
	isStage := slices.Contains(observe.MigrationCommands, r.Command)
	return reconcile.IsInServer(env.Goal(), m) || isStage && isMovingWithServer(m) ||
		r.Command == position.CommandRollback && canRollBackIntoServer(m)
}
