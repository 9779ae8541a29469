package ledger

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// View is a consistent, read-only view of a plan.
type View struct {
	fleet.Plan
	tx pgx.Tx
}

// View calls look with a view of a plan, in one read-only transaction.
func (l *Ledger) View(ctx context.Context, name string, look func(*View) error) error {
	return toRefusal(pgx.BeginTxFunc(ctx, l.Pool, readOnlySnapshot, func(tx pgx.Tx) error {
		plan, err := loadPlan(ctx, tx, name, "")
		if err != nil {
			return err
		}
		return look(&View{plan, tx})
	}))
}

func loadPlan(ctx context.Context, q querier, name, lock string) (fleet.Plan, error) {
	plans, err := queryJSON[fleet.Plan](ctx, q, "SELECT loopx_fleet.shown(p) FROM loopx_fleet.plan p WHERE name = $1 "+lock, name)
	if err != nil {
		return fleet.Plan{}, err
	}
	if len(plans) == 0 {
		return fleet.Plan{}, failure.Refuse(failure.KindRefused, "plan_unknown", "there is no plan %q", name)
	}
	return plans[0], nil
}

// fromOpenRequests is the FROM and WHERE of the open requests r of plan $1, with their progress p.
const fromOpenRequests = `FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id WHERE r.plan = $1 AND r.closed_at IS NULL `

// Forecast sums up what the agents found when they previewed the plan.
func (v *View) Forecast(ctx context.Context) (f fleet.Forecast, err error) {
	err = v.tx.QueryRow(ctx, `SELECT count(*), coalesce(sum((p.said->>'bytes')::bigint), 0)::bigint, coalesce(max((p.said->>'bytes')::bigint), 0),
		max((p.said->>'expected_stall_ms')::bigint), count(*) FILTER (WHERE $2 > 0 AND (p.said->>'expected_stall_ms')::bigint > $2) `+fromOpenRequests,
		v.Name, v.Limits.Stall.Milliseconds()).Scan(&f.Goals, &f.Bytes, &f.Largest, &f.Stall, &f.Slow)
	if err != nil {
		return f, err
	}
	if f.States, err = v.countOpenByState(ctx, ""); err != nil {
		return f, err
	}
	err = errors.Join(queryInto(ctx, v.tx, &f.Holds, holdCountsQuery, v.Name), queryInto(ctx, v.tx, &f.Accepted, acceptancesQuery, v.Name), queryInto(ctx, v.tx, &f.Clashes, clashesQuery, v.Name))
	return f, err
}

const acceptancesQuery = `SELECT to_jsonb(c) FROM (SELECT code, owner, reason, accepted_by, count(DISTINCT r.id) AS goals
	FROM loopx_fleet.accepted a JOIN loopx_fleet.request r ON r.id = a.request WHERE r.plan = $1 AND r.closed_at IS NULL GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4) c`

const clashesQuery = `SELECT to_jsonb(c) FROM (SELECT r.host, r.registry, r.goal_id, count(*) OVER (PARTITION BY r.goal_id, p.said->>'destination') AS n
	` + fromOpenRequests + `AND p.said ? 'destination') c WHERE n > 1 ORDER BY goal_id, host, registry`

// holdCountsQuery has one row for each kind of hold that agents found, and for each other reason why a Goal is not
// ready.
const holdCountsQuery = `SELECT jsonb_build_object('code', code, 'acceptable', acceptable, 'goals', count(DISTINCT id), 'records', count(record), 'sentence', min(sentence))
	FROM (SELECT r.id, coalesce(f.detail, p.said->>'sentence', '') AS sentence, coalesce(f.code, p.said->>'reason_code', '') AS code, coalesce(f.acceptable, false) AS acceptable, f.record
		FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id
		LEFT JOIN LATERAL jsonb_to_recordset(nullif(p.said->'findings', 'null')) AS f(code text, record text, acceptable boolean, detail text) ON true
		WHERE r.plan = $1 AND r.closed_at IS NULL AND p.state NOT IN ('ready', 'running', 'moved', 'settled')) h
	GROUP BY code, acceptable ORDER BY count(DISTINCT id) DESC, code, acceptable`

// countOpenByState counts the plan's open requests by state. more is an additional SQL condition.
func (v *View) countOpenByState(ctx context.Context, more string) (map[fleet.State]int, error) {
	return v.queryStateCounts(ctx, `SELECT coalesce(p.state, 'waiting'), count(*) `+fromOpenRequests+more+` GROUP BY 1`, v.Name)
}

// queryStateCounts runs a query whose rows are a state and a count.
func (v *View) queryStateCounts(ctx context.Context, sql string, args ...any) (map[fleet.State]int, error) {
	rows, err := v.tx.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	states := map[fleet.State]int{}
	var state fleet.State
	var count int
	_, err = pgx.ForEachRow(rows, []any{&state, &count}, func() error {
		states[state] = count
		return nil
	})
	return states, err
}

// Open returns the plan's open requests for one Goal or, if goal is nil, all that are in one of states.
func (v *View) Open(ctx context.Context, goal *fleet.Key, states ...fleet.State) ([]fleet.Item, error) {
	where, args := "WHERE r.plan = $1 AND r.closed_at IS NULL ", []any{v.Name}
	if goal != nil {
		where, args = where+"AND (r.host, r.registry, r.goal_id) = ($2, $3, $4) ", append(args, goal.Host, goal.Registry, goal.Goal)
	} else {
		where, args = where+"AND p.state = ANY ($2) ", append(args, states)
	}
	return queryJSON[fleet.Item](ctx, v.tx, itemQuery+where+"ORDER BY p.changed_at, r.id", args...)
}

// Listed calls each for the plan's open requests, ordered by Goal. The items have only their key, findings and
// accepted holds.
func (v *View) Listed(ctx context.Context, each func(fleet.Item) error) error {
	rows, err := v.tx.Query(ctx, `SELECT r.host, r.registry, r.goal_id, p.said->'findings',
			(SELECT jsonb_agg(jsonb_build_object('code', code, 'record', record, 'owner', owner, 'reason', reason)) FROM loopx_fleet.accepted a WHERE a.request = r.id)
		`+fromOpenRequests+`ORDER BY r.host COLLATE "C", r.registry COLLATE "C", r.goal_id COLLATE "C"`, v.Name)
	if err != nil {
		return err
	}
	var key fleet.Key
	var findings, accepted []byte
	_, err = pgx.ForEachRow(rows, []any{&key.Host, &key.Registry, &key.Goal, &findings, &accepted}, func() error {
		item := fleet.Item{Request: fleet.Request{Key: key}}
		for list, text := range map[*[]fleet.Finding][]byte{&item.Progress.Findings: findings, &item.Accepted: accepted} {
			if text == nil {
				continue
			}
			if err := json.Unmarshal(text, list); err != nil {
				return err
			}
		}
		return each(item)
	})
	return err
}
