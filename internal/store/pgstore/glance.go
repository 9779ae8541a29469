package pgstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

// GlanceWait is how long an idle connection has to answer Glance before it is replaced by a new one.
const GlanceWait = 2 * time.Second

var glanceTx = txOptions{singleFlush: true, glance: true, silenceLimit: GlanceWait}

const (
	// The owner's columns are read through JSON, because an older installation lacks them.
	glanceFenceQuery = `SELECT f.state, f.fence_id, coalesce(to_jsonb(f) ->> 'lead', ''), coalesce(to_jsonb(f) ->> 'lead_name', ''),
		coalesce(to_jsonb(f) ->> 'epoch', '0')::bigint, coalesce(to_jsonb(f) ->> 'step', ''), f.changed_at
		FROM loopx_control_plane.loopx_migrate_fences AS f WHERE f.tenant_id = $1 AND f.goal_id = $2`
	sealAtQuery = `SELECT encode(s.seal, 'hex') FROM loopx_control_plane.loopx_migrate_seals AS s WHERE s.tenant_id = $1 AND s.goal_id = $2 AND s.cursor = `
	headCursor  = `(SELECT h.cursor FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1 AND h.goal_id = $2)`
	// The fence id names the migration that fenced the Goal, and the log of commands has that migration's result.
	destinationQuery = `SELECT coalesce((SELECT o.facts ->> 'authority' FROM loopx_control_plane.loopx_migrate_outcomes AS o
		WHERE o.tenant_id = $1 AND o.goal_id = $2 AND o.migration_id = split_part($3, ':', 2) AND o.exit_status = 0
			AND o.facts ->> 'authority' IN ('file', 'sqlite', 'legacy') ORDER BY o.answered_at DESC LIMIT 1), '')`
)

// Glance reads the identity, the newest commit, the seals and the fence in one round trip, without
// verifying them. A Goal without rows has the zero End. A server that does not answer within ConnectWait
// is ClassUnavailable.
func (s *Store) Glance(ctx context.Context) (authority.Glance, error) {
	if s.options.Quarantine != "" {
		return authority.Glance{}, s.wrapError("glance",
			refuse(authority.ClassFailed, authority.ReasonReadUnavailable,
				"a quarantined copy is not an authority, so it has no status to read").
				Field("quarantine_id"), defaultReadError)
	}
	g, err := s.glance(ctx)
	if refused, is := errors.AsType[*pgconn.PgError](err); is && refused.Code == codeNoPrivilege {
		g.Lacks = refused.Message // safe to show: it names a table or a schema, and has no row data
	}
	return g, s.wrapError("glance", err, defaultReadError)
}

func (s *Store) glance(ctx context.Context) (g authority.Glance, err error) {
	now := Standing{State: FenceOpen}
	var changed time.Time
	var optional []string // SQLSTATEs that only mean that the remaining details are unavailable
	err = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
		head := in.queueHeadRow("NULL::text", "")
		in.queueCheck(func() error {
			g.Identity, g.End, g.Standby = in.identity, head.toApplied(in.identity), in.standby
			if in.hasPassedOverHosts() {
				g.NoPrimary = in.whyStandby
			}
			optional = []string{codeUndefinedTable} // LoopX's schema may be installed without this tool's tables
			return nil
		})
		in.queueScan([]any{&now.State, &now.ID, &g.Lead, &g.LeadName, &g.LeadEpoch, &g.LeadStep, &changed}, glanceFenceQuery, in.tenant, in.goal)
		in.queueCheck(func() error {
			optional = append(optional, codeNoPrivilege)
			return nil
		})
		in.queueScan([]any{&g.Mark}, sealAtQuery+headCursor, in.tenant, in.goal)
		in.queueScan([]any{&g.Marked}, sealAtQuery+"$3", in.tenant, in.goal, int64(s.options.Marked))
		return nil
	})
	if err != nil && !slices.Contains(optional, sqlStateOf(err)) {
		return authority.Glance{}, err
	}
	if g.Lead != "" {
		g.LeadAt = changed
	}
	switch now.State {
	case FenceOpen:
		g.Open = true
	case FenceEngaged:
		g.Fence, g.Went = now.ID, s.readDestinationKind(ctx, now.ID)
	case FenceCandidate:
		g.Candidate = now.ID
	}
	return g, nil
}

// readDestinationKind returns the kind of store to which the fence's migration moved the Goal. It is
// empty in an older installation, and for a role that may not read the log of commands.
func (s *Store) readDestinationKind(ctx context.Context, fence string) (kind authority.Kind) {
	_ = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
		return in.queryRow(ctx, []any{&kind}, destinationQuery, in.tenant, in.goal, fence)
	})
	return kind
}

// ClockSkew returns the server's clock minus this host's. The result is too high by the travel time of
// one request. It needs no round trip if a transaction began within the last minute.
func (s *Store) ClockSkew(ctx context.Context) (time.Duration, error) {
	if time.Since(s.runner.lastObservation().at) > time.Minute {
		if err := s.runner.withRolledBackTx(ctx, glanceTx, func(*session) error { return nil }); err != nil {
			return 0, s.wrapError("glance", err, defaultReadError)
		}
	}
	return s.runner.lastObservation().offset, nil
}

// RecentCommits returns, in one round trip, the operation ids of at most limit commits that end at a cursor, the
// newest first. mark is the seal of the commit at that cursor, or "" if it has none that this role can read.
func (s *Store) RecentCommits(
	ctx context.Context,
	through authority.Cursor,
	limit int,
) (operations []string, mark string, err error) {
	const query = `SELECT ARRAY(SELECT c.operation_id FROM loopx_control_plane.authority_commits AS c
		WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor <= $3 ORDER BY c.cursor DESC LIMIT $4)`
	err = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
		in.queueScan([]any{&operations}, query, in.tenant, in.goal, int64(through), limit)
		in.queueScan([]any{&mark}, sealAtQuery+"$3", in.tenant, in.goal, int64(through))
		return nil
	})
	if code := sqlStateOf(err); len(operations) > 0 && (code == codeUndefinedTable || code == codeNoPrivilege) {
		return operations, "", nil
	}
	return operations, mark, s.wrapError("glance", err, defaultReadError)
}
