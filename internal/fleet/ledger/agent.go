package ledger

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// Host returns the host that this session's role belongs to.
func (l *Ledger) Host(ctx context.Context) (string, error) {
	var host *string
	if err := l.Pool.QueryRow(ctx, "SELECT loopx_fleet.my_host()").Scan(&host); err != nil {
		return "", toRefusal(err)
	}
	if host == nil {
		return "", failure.Refuse(failure.KindRefused, "host_unknown", "the role of this session speaks for no host; the owner of the database can run: loopx-fleet host add HOST ROLE")
	}
	return *host, nil
}

// Report stores an agent's report on itself and its Goals. Goals that it no longer lists are removed, and
// unchanged rows are not written. A wrong clock on the host is reported as the agent's problem, and does not
// distort how long a Goal has been frozen.
func (l *Ledger) Report(ctx context.Context, a fleet.Agent, goals []fleet.Goal) error {
	if goals == nil {
		goals = []fleet.Goal{}
	}
	l.correctForClockSkew(&a, goals)
	text, err := json.Marshal(goals)
	if err != nil {
		return err
	}
	return toRefusal(pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO loopx_fleet.agent (host, version, program, loopx, node, slots, problem, frozen_at_most_ns, started_at)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9) ON CONFLICT (host) DO UPDATE SET (version, program, loopx, node, slots, problem, frozen_at_most_ns, started_at, seen_at) =
			(excluded.version, excluded.program, excluded.loopx, excluded.node, excluded.slots, excluded.problem, excluded.frozen_at_most_ns, excluded.started_at, now())`,
			a.Host, a.Version, a.Program, a.LoopX, a.Node, a.Slots, a.Problem, a.FrozenAtMost, a.Started); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM loopx_fleet.goal g WHERE host = $1 AND NOT EXISTS (
			SELECT FROM jsonb_to_recordset($2::jsonb) AS n(registry text, goal_id text) WHERE (n.registry, n.goal_id) = (g.registry, g.goal_id))`,
			a.Host, text); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, reportGoals, a.Host, text)
		return err
	}))
}

const reportGoals = `INSERT INTO loopx_fleet.goal AS g
	(host, registry, goal_id, authority, phase, live, frozen_since, bytes, transactions, holds, elsewhere, orphan, problem, agents_can_work)
	SELECT $1, n.registry, n.goal_id, n.authority, n.phase, n.live, n.frozen_since, coalesce(n.bytes, 0), coalesce(n.transactions, 0),
		coalesce(n.holds, '{}'), coalesce(n.elsewhere, ''), coalesce(n.orphan, ''), coalesce(n.problem, ''), coalesce(n.agents_can_work, '')
	FROM jsonb_to_recordset($2::jsonb) AS n(registry text, goal_id text, authority text, phase text, live boolean, frozen_since timestamptz,
		bytes bigint, transactions bigint, holds jsonb, elsewhere text, orphan text, problem text, agents_can_work text)
	ON CONFLICT (host, registry, goal_id) DO UPDATE SET
		(authority, phase, live, frozen_since, bytes, transactions, holds, elsewhere, orphan, problem, agents_can_work, changed_at) =
		(excluded.authority, excluded.phase, excluded.live, excluded.frozen_since, excluded.bytes, excluded.transactions, excluded.holds,
		excluded.elsewhere, excluded.orphan, excluded.problem, excluded.agents_can_work, now())
	WHERE (g.authority, g.phase, g.live, g.frozen_since, g.bytes, g.transactions, g.holds, g.elsewhere, g.orphan, g.problem, g.agents_can_work) IS DISTINCT FROM
		(excluded.authority, excluded.phase, excluded.live, excluded.frozen_since, excluded.bytes, excluded.transactions, excluded.holds,
		excluded.elsewhere, excluded.orphan, excluded.problem, excluded.agents_can_work)`

// itemQuery selects requests with their progress and accepted holds, in the form of fleet.Item.
const itemQuery = `SELECT to_jsonb(r) || jsonb_build_object(
		'progress', coalesce(p.said, '{}') || jsonb_build_object('state', coalesce(p.state, 'waiting'), 'changed_at', coalesce(p.changed_at, r.asked_at)),
		'state', ` + requestStateSQL + `,
		'health', (SELECT to_jsonb(h) || jsonb_build_object('pending', h.pending AND NOT ` + movedSinceSQL + `)
			FROM loopx_fleet.health h WHERE h.request = r.id),
		'seal', (SELECT e.seal FROM loopx_fleet.evidence e WHERE e.request = r.id),
		'evidence_on_host', (SELECT e.bundle IS NULL FROM loopx_fleet.evidence e WHERE e.request = r.id),
		'accepted', (SELECT jsonb_agg(to_jsonb(a) ORDER BY code, record) FROM loopx_fleet.accepted a WHERE a.request = r.id))
	FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id `

// Item returns a request and its plan. An agent finds those of its own host only.
func (l *Ledger) Item(ctx context.Context, id string) (fleet.Item, fleet.Plan, error) {
	items, err := queryJSON[fleet.Item](ctx, l.Pool, `SELECT one || jsonb_build_object('skip_loopx', one #> '{health,skip_loopx_round}' = one #> '{health,round}')
		FROM (`+itemQuery+"WHERE r.id = $1) AS items(one)", id)
	if err != nil {
		return fleet.Item{}, fleet.Plan{}, toRefusal(err)
	}
	if len(items) == 0 {
		return fleet.Item{}, fleet.Plan{}, failure.Refuse(failure.KindRefused, "request_unknown", "there is no request %s for this host", id)
	}
	plan, err := l.Plan(ctx, items[0].Plan)
	return items[0], plan, err
}

// Retake announces that a host's agent has a new session. Sweep then replaces the jobs that were running before.
func (l *Ledger) Retake(ctx context.Context, host string) error {
	_, err := l.Pool.Exec(ctx, "UPDATE loopx_fleet.agent SET since = now() WHERE host = $1", host)
	return toRefusal(err)
}

// maxProgressBytes is the most that Say sends. The database allows twice as much, because its JSON is less compact.
const maxProgressBytes = 2 << 20

// Say stores the progress of one of this host's requests. If the findings are too large, it stores the first ones
// and says how many are left out. Once those are accepted or resolved, the next preview lists the others.
func (l *Ledger) Say(ctx context.Context, host string, p fleet.Progress) error {
	text, err := json.Marshal(p)
	for all := len(p.Findings); err == nil && len(text) > maxProgressBytes && len(p.Findings) > 0; text, err = json.Marshal(p) {
		p.Findings = p.Findings[:len(p.Findings)/2]
		p.Sentence = fmt.Sprintf("%d more holds are listed once these are accepted or solved", all-len(p.Findings))
	}
	if err != nil {
		return err
	}
	_, err = l.Pool.Exec(ctx, `INSERT INTO loopx_fleet.progress (request, host, state, said) VALUES ($1, $2, $3, $4)
		ON CONFLICT (request) DO UPDATE SET (state, said, changed_at) = (excluded.state, excluded.said, now())`, p.Request, host, string(p.State), text)
	return toRefusal(err)
}

// LargestBundle is the size limit, in bytes, of a request's evidence in the database.
const LargestBundle = 16 << 20

// Keep stores a request's evidence: the bundle of `loopx-migrate report` as a ZIP, and its seal. bundle is nil if
// it exceeds LargestBundle and stays on its host.
func (l *Ledger) Keep(ctx context.Context, host, request, seal string, bundle []byte) error {
	_, err := l.Pool.Exec(ctx, `INSERT INTO loopx_fleet.evidence (request, host, seal, bundle) VALUES ($1, $2, $3, $4)
		ON CONFLICT (request) DO UPDATE SET (seal, bundle, made_at) = (excluded.seal, excluded.bundle, now())`, request, host, seal, bundle)
	return toRefusal(err)
}

// Unseen returns the Goals that have an open request for this host but are missing from its agent's report.
func (l *Ledger) Unseen(ctx context.Context, host string) ([]string, error) {
	names, err := queryJSON[string](ctx, l.Pool, `SELECT DISTINCT to_jsonb(r.registry || '/' || r.goal_id) FROM loopx_fleet.request r WHERE r.host = $1 AND r.closed_at IS NULL
		AND NOT EXISTS (SELECT FROM loopx_fleet.goal g WHERE (g.host, g.registry, g.goal_id) = (r.host, r.registry, r.goal_id)) ORDER BY 1`, host)
	return names, toRefusal(err)
}

// Kept reports whether the evidence of a request is stored. It may have been lost in a failover.
func (l *Ledger) Kept(ctx context.Context, request string) (kept bool, err error) {
	err = l.Pool.QueryRow(ctx, "SELECT EXISTS (SELECT FROM loopx_fleet.evidence WHERE request = $1)", request).Scan(&kept)
	return kept, toRefusal(err)
}
