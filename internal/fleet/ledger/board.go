package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// requestStateSQL is the state of request r with progress p in lists and counts, one of fleet.States.
const requestStateSQL = `CASE WHEN p.state IN ('moved', 'settled') THEN CASE
		WHEN r.verb = 'cutover' AND EXISTS (SELECT FROM loopx_fleet.request b JOIN loopx_fleet.progress q ON q.request = b.id JOIN loopx_fleet.plan o ON o.name = b.plan
			WHERE b.verb = 'rollback' AND q.state IN ('moved', 'settled')
				AND (coalesce(o.reverts, b.plan), b.host, b.registry, b.goal_id) = (r.plan, r.host, r.registry, r.goal_id)) THEN 'taken_back'
		WHEN EXISTS (SELECT FROM loopx_fleet.health f WHERE f.request = r.id AND f.failed) THEN 'unhealthy' ELSE p.state END
	WHEN r.closed_at IS NULL THEN coalesce(p.state, 'waiting') ELSE 'skipped' END`

// silentHostsSQL selects the hosts for which fleet.HostState.Silent is true.
const silentHostsSQL = `(SELECT a.host FROM loopx_fleet.agent a WHERE a.seen_at < now() - interval '2 minutes' OR a.seen_at < now() - interval '45 seconds' AND EXISTS (
	SELECT FROM loopx_fleet.request b JOIN loopx_fleet.progress q ON q.request = b.id
	WHERE b.host = a.host AND b.closed_at IS NULL AND b.released_at IS NOT NULL AND q.state = 'running'))`

// awaitsAgentSQL holds if the Goal of request r with progress p was being moved or checked at its agent's last report.
const awaitsAgentSQL = `(r.closed_at IS NULL AND p.state IN ('running', 'moved')
	OR r.id IN (SELECT request FROM loopx_fleet.health WHERE pending))`

// standingSQL is the current standing of Goal g. If its store takes writes, loopx-migrate's answer decides. A
// silent agent's last report still counts if it showed a problem, but no longer if it showed the Goal as live, or if
// the Goal was being moved or checked and is not known to be frozen.
const standingSQL = `CASE WHEN g.standing <> 'frozen' AND (g.host, g.registry, g.goal_id) IN (
		SELECT r.host, r.registry, r.goal_id FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id
		WHERE r.host IN ` + silentHostsSQL + ` AND ` + awaitsAgentSQL + `) THEN 'unknown'
	WHEN g.standing <> 'live' AND NOT (g.standing = 'unreadable' AND g.live AND g.agents_can_work <> '') THEN g.standing
	WHEN g.agents_can_work = 'no' THEN 'blocked'
	WHEN g.agents_can_work = 'unknown' OR g.host IN ` + silentHostsSQL + ` THEN 'unknown' WHEN g.live THEN 'live' END`

// stallsSQL expands the write stalls of all attempts in progress p to column ms. Older agents report only the last one.
const stallsSQL = `LATERAL (SELECT value::bigint AS ms FROM jsonb_array_elements_text(coalesce(p.said->'stalls_ms', jsonb_build_array(p.said->'stall_ms')))) s`

// entriesQuery selects Goals with a summary of their newest request, in the form of fleet.Entry. It applies the
// limit first, so that requests are looked up only for the page that is shown.
func entriesQuery(where, order string, offset, limit int) string {
	return withNewestRequest(fmt.Sprintf("SELECT * FROM loopx_fleet.goal g %s ORDER BY %s LIMIT %d OFFSET %d", where, order, limit, offset), "", order)
}

// withNewestRequest extends a query of Goals with each one's newest request r that meets condition.
func withNewestRequest(goals, condition, order string) string {
	return `SELECT to_jsonb(g) || jsonb_build_object('standing', coalesce(` + standingSQL + `, 'unknown'), 'move', to_jsonb(m))
		FROM (` + goals + `) g LEFT JOIN LATERAL (
			SELECT r.id AS request, r.plan, r.verb, r.wave, ` + requestStateSQL + ` AS state,
				coalesce(h.reason_code, p.said->>'reason_code') AS reason_code, coalesce(h.sentence, p.said->>'sentence') AS sentence,
				(SELECT max(ms) FROM loopx_fleet.request t JOIN loopx_fleet.progress p ON p.request = t.id, ` + stallsSQL + `
					WHERE (t.host, t.registry, t.goal_id, t.plan) = (r.host, r.registry, r.goal_id, r.plan)) AS stall_ms
			FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id LEFT JOIN loopx_fleet.health h ON h.request = r.id AND h.failed
			WHERE r.host = g.host AND r.registry = g.registry AND r.goal_id = g.goal_id ` + condition + ` ORDER BY r.asked_at DESC LIMIT 1) m ON true
		ORDER BY ` + order
}

// unknownGoalsQuery selects the Goals of Snapshot.Unknown, beginning with those that may be frozen.
const unknownGoalsQuery = `SELECT to_jsonb(r) FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id
	WHERE r.plan = ANY($1) AND r.host IN ` + silentHostsSQL + ` AND ` + awaitsAgentSQL + `
		AND (r.host, r.registry, r.goal_id) NOT IN (
			SELECT host, registry, goal_id FROM loopx_fleet.goal WHERE standing = 'frozen')
	ORDER BY p.state <> 'running', r.host, r.registry, r.goal_id LIMIT $2`

// orderByKey ends every sort order, so that pages do not overlap.
const orderByKey = "g.host, g.registry, g.goal_id"

const fromPlanRequests = `FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id WHERE r.plan = ANY($1) AND r.replaced_by IS NULL `

// readOnlySnapshot makes all statements of a transaction see the same data.
var readOnlySnapshot = pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}

// maxDonePlans limits the finished plans in a snapshot, so that its cost does not grow with them. A plan whose
// Goals are being rolled back does not count as finished.
const maxDonePlans = 5

// Snapshot reads the whole fleet in one transaction. If plan is not empty, the plans, stalls, trouble and events
// are limited to that plan.
func (l *Ledger) Snapshot(ctx context.Context, plan string) (fleet.Snapshot, error) {
	var s fleet.Snapshot
	err := pgx.BeginTxFunc(ctx, l.Pool, readOnlySnapshot, func(tx pgx.Tx) (err error) {
		if err = tx.QueryRow(ctx, "SELECT now(), "+serverRunsSQL).Scan(&s.At, &s.Served); err != nil {
			return err
		}
		if s.Paused, err = l.pausedQueues(ctx, tx); err != nil {
			return err
		}
		if s.Plans, err = loadPlanStates(ctx, tx, plan); err != nil {
			return err
		}
		names := make([]string, len(s.Plans))
		for i, p := range s.Plans {
			names[i] = p.Name
		}
		if err = tx.QueryRow(ctx, `SELECT coalesce(jsonb_object_agg(kind, n), '{}') FROM (SELECT kind, count(*) AS n
			FROM loopx_fleet.goal, jsonb_object_keys(holds) AS kind WHERE holds <> '{}' GROUP BY 1) c`).Scan(&s.Holds); err != nil {
			return err
		}
		return errors.Join(
			queryInto(ctx, tx, &s.Goals, `SELECT to_jsonb(c) FROM (SELECT host, authority, `+standingSQL+` AS standing, count(*) AS goals FROM loopx_fleet.goal g GROUP BY 1, 2, 3 ORDER BY 1, 2, 3) c`),
			queryInto(ctx, tx, &s.Frozen, entriesQuery("WHERE g.standing = 'frozen'", "g.frozen_since, "+orderByKey, 0, fleet.FrozenListed)),
			queryInto(ctx, tx, &s.Unknown, unknownGoalsQuery, names, fleet.FrozenListed),
			queryInto(ctx, tx, &s.Hosts, hostsQuery),
			queryInto(ctx, tx, &s.Trouble, troubleQuery, names),
			queryInto(ctx, tx, &s.Events, "SELECT to_jsonb(e) FROM loopx_fleet.event e WHERE plan = ANY($1) ORDER BY id DESC LIMIT 20", names),
			loadStalls(ctx, tx, &s.Stalls, names))
	})
	return s, toRefusal(err)
}

// queryInto is queryJSON that stores its result in list.
func queryInto[T any](ctx context.Context, tx pgx.Tx, list *[]T, sql string, args ...any) (err error) {
	*list, err = queryJSON[T](ctx, tx, sql, args...)
	return err
}

// hostsQuery reads River's table directly, because River's API can list jobs but not count them.
const hostsQuery = `SELECT coalesce(to_jsonb(a), '{}') || jsonb_build_object('host', h.name, 'jobs', j.jobs, 'moving', coalesce(m.moving, 0))
	FROM loopx_fleet.host h LEFT JOIN loopx_fleet.agent a ON a.host = h.name
	LEFT JOIN (SELECT queue, jsonb_object_agg(state, n) AS jobs FROM (SELECT queue, state, count(*) AS n FROM loopx_fleet_river.river_job
		WHERE state IN ('available', 'pending', 'retryable', 'running', 'scheduled') GROUP BY 1, 2) c GROUP BY 1) j
	ON j.queue = 'host_' || replace(h.name, '.', '_')
	LEFT JOIN (SELECT r.host, count(*) AS moving FROM loopx_fleet.progress p JOIN loopx_fleet.request r ON r.id = p.request
		WHERE p.state = 'running' AND r.closed_at IS NULL AND r.released_at IS NOT NULL GROUP BY 1) m ON m.host = h.name ORDER BY h.name`

// troubleQuery groups the requests that failed or are waiting, by plan, state and reason.
const troubleQuery = `SELECT jsonb_build_object('plan', plan, 'state', state, 'reason_code', code, 'goals', goals,
		'goal', jsonb_build_object('host', one[1], 'registry', one[2], 'goal_id', one[3]), 'sentence', one[4])
	FROM (SELECT plan, state, code, count(*) AS goals, min(ARRAY[host, registry, goal_id, sentence]) AS one FROM (
		SELECT r.*, p.state, coalesce(p.said->>'reason_code', '') AS code, coalesce(p.said->>'sentence', '') AS sentence
		FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id
		WHERE r.plan = ANY($1) AND r.closed_at IS NULL AND (p.state IN ('held', 'later', 'given_back', 'differs', 'incident')
			OR p.state = 'moved' AND p.said->>'exit' <> '0' AND p.said->>'reason_code' NOT IN ('not_used_yet', 'already_authority', 'wrong_phase')
				AND NOT EXISTS (SELECT FROM loopx_fleet.health h WHERE h.request = r.id AND h.failed))
		UNION ALL
		SELECT r.*, 'unhealthy', h.reason_code, h.sentence ` + fromGatedRequests + `AND h.failed AND r.plan = ANY($1)) t GROUP BY 1, 2, 3) c
	ORDER BY array_position(ARRAY['incident', 'unhealthy', 'differs', 'given_back', 'held', 'later'], state), goals DESC, plan, code`

// loadPlanStates returns the plans of a snapshot with their waves, the newest first.
func loadPlanStates(ctx context.Context, tx pgx.Tx, name string) ([]fleet.PlanState, error) {
	plans, err := queryJSON[fleet.PlanState](ctx, tx, `SELECT loopx_fleet.shown(plan) || jsonb_build_object('gate', CASE WHEN phase <> 'done' THEN `+gateSQL+` END,
			'released_at', (SELECT jsonb_object_agg(wave, at) FROM (SELECT wave, min(released_at) AS at FROM loopx_fleet.request r
				WHERE r.plan = plan.name AND released_at IS NOT NULL GROUP BY 1) w),
			'watched_since', (
			SELECT max((d.said->>'ended_at')::timestamptz) FROM loopx_fleet.request r JOIN loopx_fleet.progress d ON d.request = r.id
			WHERE r.plan = plan.name AND r.closed_at IS NULL AND d.state = 'moved'))
		FROM loopx_fleet.plan WHERE CASE WHEN $1 <> '' THEN name = $1 ELSE phase <> 'done'
		OR EXISTS (SELECT FROM loopx_fleet.request r WHERE r.plan = plan.name AND r.verb = 'rollback' AND r.closed_at IS NULL)
		OR name IN (SELECT r.plan `+fromGatedRequests+`AND h.failed)
		OR name IN (SELECT name FROM loopx_fleet.plan WHERE phase = 'done' ORDER BY made_at DESC LIMIT $2) END ORDER BY made_at DESC, name`, name, maxDonePlans)
	if err != nil {
		return nil, err
	}
	if name != "" && len(plans) == 0 {
		return nil, failure.Refuse(failure.KindRefused, "plan_unknown", "there is no plan %q", name)
	}
	names := make([]string, len(plans))
	for i, p := range plans {
		names[i] = p.Name
	}
	type wave struct {
		Plan string `json:"plan"`
		fleet.Wave
	}
	waves, err := queryJSON[wave](ctx, tx, `SELECT jsonb_build_object('plan', plan, 'verb', verb, 'wave', wave, 'states', jsonb_object_agg(state, n))
		FROM (SELECT r.plan, r.verb, r.wave, `+requestStateSQL+` AS state, count(*) AS n `+fromPlanRequests+`GROUP BY 1, 2, 3, 4) c GROUP BY plan, verb, wave ORDER BY verb, wave`, names)
	for _, w := range waves {
		at := slices.Index(names, w.Plan)
		plans[at].Waves = append(plans[at].Waves, w.Wave)
	}
	return plans, err
}

func loadStalls(ctx context.Context, tx pgx.Tx, s *fleet.Stalls, plans []string) error {
	s.Counts = make([]int, len(fleet.StallBounds)+1)
	rows, err := tx.Query(ctx, `WITH stall AS MATERIALIZED (SELECT ms, CASE WHEN ms * 1000000 > nullif((n.limits->>'stall_ns')::bigint, 0) THEN ARRAY[r.host, r.registry, r.goal_id] END AS over
			FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id JOIN loopx_fleet.plan n ON n.name = r.plan, `+stallsSQL+`
			WHERE r.plan = ANY($1) AND ms IS NOT NULL)
		SELECT width_bucket(ms - 1, $2::bigint[]), count(*), sum(ms)::bigint, count(over), min(over),
			(SELECT percentile_disc(ARRAY[0.5, 0.95, 1]) WITHIN GROUP (ORDER BY ms) FROM stall) FROM stall GROUP BY 1 ORDER BY 1`, plans, fleet.StallBounds)
	if err != nil {
		return err
	}
	var bucket, count, over int
	var sum int64
	var one []string
	var parts []int64
	_, err = pgx.ForEachRow(rows, []any{&bucket, &count, &sum, &over, &one, &parts}, func() error {
		s.Counts[bucket] = count
		s.Sum += sum
		s.Median, s.P95, s.Longest = parts[0], parts[1], parts[2]
		s.Over += over
		if over > 0 {
			s.One = &fleet.Key{Host: one[0], Registry: one[1], Goal: one[2]}
		}
		return nil
	})
	return err
}

// sortOrderSQL maps each of fleet.Orders to the start of an ORDER BY clause.
var sortOrderSQL = map[string]string{
	"goal": "", "frozen": "g.frozen_since, ", "size": "g.bytes DESC, ", "transactions": "g.transactions DESC, ", "changed": "g.changed_at DESC, ",
}

// Goals returns one page of the Goals that a filter selects, and their total number.
func (l *Ledger) Goals(ctx context.Context, f fleet.Filter, order string, offset, limit int) (list []fleet.Entry, total int, err error) {
	by, known := sortOrderSQL[order]
	if !known {
		return nil, 0, failure.Refuse(failure.KindUsage, "sort_unknown", "a list of Goals cannot be sorted by %q; choose one of %s", order, strings.Join(fleet.Orders, ", "))
	}
	where, args, err := filterToSQL(f)
	if err != nil {
		return nil, 0, err
	}
	err = pgx.BeginTxFunc(ctx, l.Pool, readOnlySnapshot, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, "SELECT count(*) FROM loopx_fleet.goal g "+where, args...).Scan(&total); err != nil {
			return err
		}
		return queryInto(ctx, tx, &list, entriesQuery(where, by+orderByKey, offset, limit), args...)
	})
	return list, total, toRefusal(err)
}

// newestRequestSQL begins a condition on a Goal's newest request; the caller closes its parenthesis. All
// conditions on that request share one subquery, because the planner estimates the result of two badly.
const newestRequestSQL = `(g.host, g.registry, g.goal_id) IN (SELECT r.host, r.registry, r.goal_id
	FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id WHERE NOT EXISTS (
		SELECT FROM loopx_fleet.request n WHERE n.host = r.host AND n.registry = r.registry AND n.goal_id = r.goal_id AND n.asked_at > r.asked_at)`

// filterToSQL converts a filter to a WHERE clause and its arguments.
func filterToSQL(f fleet.Filter) (where string, args []any, err error) {
	add := func(to *string, value, condition string) {
		if value != "" {
			args = append(args, value)
			*to += fmt.Sprintf(" AND "+condition, len(args))
		}
	}
	where = "WHERE true"
	add(&where, f.Host, "g.host = $%d")
	add(&where, f.Registry, "g.registry = $%d")
	add(&where, f.Authority, "g.authority = $%d")
	add(&where, f.Hold, "(g.holds ? $%[1]d OR "+newestRequestSQL+` AND r.closed_at IS NULL AND p.state = 'held' AND (p.said->>'reason_code' = $%[1]d
		OR p.said->'findings' @> jsonb_build_array(jsonb_build_object('code', $%[1]d::text)))))`)
	add(&where, strings.ToLower(f.Text), "strpos(lower(g.host || '/' || g.registry || '/' || g.goal_id), $%d) > 0")
	requests := ""
	add(&requests, f.Plan, "r.plan = $%d")
	for _, s := range fleet.States { // accept a state's display name too
		if fleet.Word(s) == fleet.Word(f.State) {
			f.State = string(s)
		}
	}
	switch {
	case f.State == "":
	case slices.Contains(fleet.Standings, fleet.Standing(f.State)):
		add(&where, f.State, standingSQL+" = $%d")
	case slices.Contains(fleet.States, fleet.State(f.State)):
		add(&requests, f.State, requestStateSQL+" = $%d")
	default:
		return "", nil, failure.Refuse(failure.KindUsage, "state_unknown", "no Goal can be %q; choose one of %s", f.State, strings.Join(filterStateNames(), ", "))
	}
	if requests != "" {
		where += " AND " + newestRequestSQL + requests + ")"
	}
	return where, args, nil
}

func filterStateNames() (words []string) {
	for _, s := range fleet.Standings {
		words = append(words, string(s))
	}
	for _, s := range fleet.States {
		words = append(words, string(s))
	}
	return words
}

// History returns a Goal as its agent last reported it, and all of its requests, the newest first. A Goal that is
// no longer reported has only its key.
func (l *Ledger) History(ctx context.Context, key fleet.Key) (fleet.Entry, []fleet.Item, error) {
	args := []any{key.Host, key.Registry, key.Goal}
	found, err := queryJSON[fleet.Entry](ctx, l.Pool, entriesQuery("WHERE g.host = $1 AND g.registry = $2 AND g.goal_id = $3", orderByKey, 0, 1), args...)
	if err != nil {
		return fleet.Entry{}, nil, toRefusal(err)
	}
	items, err := queryJSON[fleet.Item](ctx, l.Pool, itemQuery+"WHERE r.host = $1 AND r.registry = $2 AND r.goal_id = $3 ORDER BY r.asked_at DESC, r.id", args...)
	switch {
	case err != nil:
		return fleet.Entry{}, nil, toRefusal(err)
	case len(found)+len(items) == 0:
		return fleet.Entry{}, nil, failure.Refuse(failure.KindRefused, "goal_unknown", "the fleet has no Goal %s", key)
	case len(found) == 0:
		return fleet.Entry{Goal: fleet.Goal{Key: key}}, items, nil
	}
	return found[0], items, nil
}

// Record reads the complete history of a plan.
func (l *Ledger) Record(ctx context.Context, plan string) (r fleet.Record, err error) {
	err = pgx.BeginTxFunc(ctx, l.Pool, readOnlySnapshot, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, "SELECT now()").Scan(&r.At); err != nil {
			return err
		}
		plans, err := loadPlanStates(ctx, tx, plan)
		if err != nil {
			return err
		}
		r.Plan = plans[0]
		return errors.Join(
			loadStalls(ctx, tx, &r.Stalls, []string{plan}),
			queryInto(ctx, tx, &r.Goals, withNewestRequest(`SELECT * FROM (SELECT DISTINCT host, registry, goal_id FROM loopx_fleet.request WHERE plan = $1) k
				LEFT JOIN loopx_fleet.goal USING (host, registry, goal_id)`, "AND r.plan = $1", orderByKey), plan),
			queryInto(ctx, tx, &r.Requests, itemQuery+"WHERE r.plan = $1 ORDER BY r.wave, r.host, r.registry, r.goal_id, r.asked_at, r.id", plan),
			queryInto(ctx, tx, &r.Events, "SELECT to_jsonb(e) FROM loopx_fleet.event e WHERE plan = $1 ORDER BY id", plan))
	})
	return r, toRefusal(err)
}

// Evidence returns the bundle of a request as a ZIP, or nil if none is stored.
func (l *Ledger) Evidence(ctx context.Context, request string) (bundle []byte, err error) {
	err = l.Pool.QueryRow(ctx, "SELECT bundle FROM loopx_fleet.evidence WHERE request = $1", request).Scan(&bundle)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return bundle, toRefusal(err)
}
