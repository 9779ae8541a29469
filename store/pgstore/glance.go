package pgstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

// GlanceWait is how long a connection that was idle has to answer a glance. It is then replaced.
const GlanceWait = 2 * time.Second

var glancing = stance{once: true, glance: true, patience: GlanceWait}

const (
	// The lead is asked for as JSON, since an older installation has no such columns.
	glanceFence = `SELECT f.state, f.fence_id, coalesce(to_jsonb(f) ->> 'lead', ''), coalesce(to_jsonb(f) ->> 'lead_name', ''),
		coalesce(to_jsonb(f) ->> 'epoch', '0')::bigint, coalesce(to_jsonb(f) ->> 'step', ''), f.changed_at
		FROM loopx_control_plane.loopx_migrate_fences AS f WHERE f.tenant_id = $1 AND f.goal_id = $2`
	sealAt     = `SELECT encode(s.seal, 'hex') FROM loopx_control_plane.loopx_migrate_seals AS s WHERE s.tenant_id = $1 AND s.goal_id = $2 AND s.cursor = `
	headCursor = `(SELECT h.cursor FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1 AND h.goal_id = $2)`
	// The fence names the migration that closed the place, and the trail what became of that one.
	wentQuery = `SELECT coalesce((SELECT o.facts ->> 'authority' FROM loopx_control_plane.loopx_migrate_outcomes AS o
		WHERE o.tenant_id = $1 AND o.goal_id = $2 AND o.migration_id = split_part($3, ':', 2) AND o.exit_status = 0
			AND o.facts ->> 'authority' IN ('file', 'sqlite', 'legacy') ORDER BY o.answered_at DESC LIMIT 1), '')`
)

// Glance asks identity, newest transaction, seals and fence in one round trip. A Goal that has no row yet has
// the zero End. A server that did not answer within ConnectWait is ClassUnavailable.
func (s *Store) Glance(ctx context.Context) (authority.Glance, error) {
	if s.options.Quarantine != "" {
		return authority.Glance{}, s.answer("glance",
			refuse(authority.ClassFailed, authority.ReasonReadUnavailable,
				"what was set aside is nobody's authority and cannot be glanced at").
				Field("quarantine_id"), unreadable)
	}
	g, err := s.glance(ctx)
	if refused, is := errors.AsType[*pgconn.PgError](err); is && refused.Code == codeNoPrivilege {
		g.Lacks = refused.Message // it names a table or a schema, and no content
	}
	return g, s.answer("glance", err, unreadable)
}

func (s *Store) glance(ctx context.Context) (g authority.Glance, err error) {
	now := Standing{State: FenceOpen}
	var changed time.Time
	var optional []string // the errors that only mean that the rest is not there to be read
	err = s.link.reading(ctx, glancing, func(in *session) error {
		head := in.queuePlace("NULL::text", "")
		in.check(func() error {
			g.Identity, g.End, g.Standby = in.identity, head.applied(in.identity), in.standby
			optional = []string{codeUndefinedTable} // LoopX's schema may stand there without our tables
			return nil
		})
		in.queueScan([]any{&now.State, &now.ID, &g.Lead, &g.LeadName, &g.LeadEpoch, &g.LeadStep, &changed}, glanceFence, in.tenant, in.goal)
		in.check(func() error {
			optional = append(optional, codeNoPrivilege)
			return nil
		})
		in.queueScan([]any{&g.Mark}, sealAt+headCursor, in.tenant, in.goal)
		in.queueScan([]any{&g.Marked}, sealAt+"$3", in.tenant, in.goal, int64(s.options.Marked))
		return nil
	})
	if err != nil && !slices.Contains(optional, codeOf(err)) {
		return authority.Glance{}, err
	}
	if g.Lead != "" {
		g.LeadAt = changed
	}
	switch now.State {
	case FenceOpen:
		g.Open = true
	case FenceEngaged:
		g.Fence, g.Went = now.ID, s.wentTo(ctx, now.ID)
	case FenceCandidate:
		g.Candidate = now.ID
	}
	return g, nil
}

// wentTo is where the migration behind a fence took the Goal. An older installation does not know, and no more
// does a role that may not read the trail.
func (s *Store) wentTo(ctx context.Context, fence string) (kind authority.Kind) {
	_ = s.link.reading(ctx, glancing, func(in *session) error {
		return in.row(ctx, []any{&kind}, wentQuery, in.tenant, in.goal, fence)
	})
	return kind
}

// ClockSkew is the server's clock minus this host's, too high by the time that a request travels.
// It costs no round trip if a transaction began within the last minute.
func (s *Store) ClockSkew(ctx context.Context) (time.Duration, error) {
	if time.Since(s.link.latest().at) > time.Minute {
		if err := s.link.reading(ctx, glancing, func(*session) error { return nil }); err != nil {
			return 0, s.answer("glance", err, unreadable)
		}
	}
	return s.link.latest().offset, nil
}
