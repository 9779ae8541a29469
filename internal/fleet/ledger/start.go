package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// Plan returns a plan by its name.
func (l *Ledger) Plan(ctx context.Context, name string) (fleet.Plan, error) {
	plan, err := loadPlan(ctx, l.Pool, name, "")
	return plan, toRefusal(err)
}

// Knows reports whether a host is registered in the fleet.
func (l *Ledger) Knows(ctx context.Context, host string) (known bool, err error) {
	err = l.Pool.QueryRow(ctx, "SELECT EXISTS (SELECT FROM loopx_fleet.host WHERE name = $1)", host).Scan(&known)
	return known, toRefusal(err)
}

// Candidates returns the Goals that a filter selects, ordered by key. If named is not nil, it returns only those
// among them.
func (l *Ledger) Candidates(ctx context.Context, f fleet.Filter, named []fleet.Key) ([]fleet.Candidate, error) {
	where, args, err := filterToSQL(f)
	if err != nil {
		return nil, err
	}
	if named != nil {
		keys, err := json.Marshal(named)
		if err != nil {
			return nil, err
		}
		args = append(args, keys)
		where += fmt.Sprintf(` AND (g.host, g.registry, g.goal_id) IN (
			SELECT host, registry, goal_id FROM jsonb_to_recordset($%d::jsonb) AS k(host text, registry text, goal_id text))`, len(args))
	}
	list, err := queryJSON[fleet.Candidate](ctx, l.Pool, `SELECT jsonb_build_object('host', g.host, 'registry', g.registry, 'goal_id', g.goal_id,
			'authority', g.authority, 'standing', g.standing, 'plan', (SELECT min(o.plan) FROM loopx_fleet.request o
				WHERE (o.host, o.registry, o.goal_id) = (g.host, g.registry, g.goal_id) AND o.closed_at IS NULL))
		FROM loopx_fleet.goal g `+where+` ORDER BY g.host, g.registry, g.goal_id`, args...)
	return list, toRefusal(err)
}

// waveLayoutQuery assigns each open request of a plan to a wave. The smallest Goal of each host comes first, then
// the second smallest, so that a wave spans as many hosts as possible. $2 holds the positions at which waves end.
const waveLayoutQuery = `SELECT id, host, registry, goal_id, bytes, place, (SELECT count(*) + 1 FROM unnest($2::int[]) AS ends WHERE ends < place) AS wave
	FROM (SELECT *, row_number() OVER (ORDER BY turn, bytes, host COLLATE "C") AS place
		FROM (SELECT *, row_number() OVER (PARTITION BY host ORDER BY bytes, registry COLLATE "C", goal_id COLLATE "C") AS turn
			FROM (SELECT r.id, r.host, r.registry, r.goal_id, coalesce((p.said->>'bytes')::bigint, 0) AS bytes ` + fromOpenRequests + `) a) b) c`

func cumulativeSizes(sizes []int) []int {
	all, end := make([]int, len(sizes)), 0
	for i, size := range sizes {
		end += size
		all[i] = end
	}
	return all
}

// Lots previews the waves that Begin would make.
func (v *View) Lots(ctx context.Context, sizes []int) ([]fleet.Lot, error) {
	return queryJSON[fleet.Lot](ctx, v.tx, `SELECT jsonb_build_object('wave', wave, 'goals', count(*), 'hosts', count(DISTINCT host), 'bytes', sum(bytes),
			'first', to_jsonb((array_agg(host || '/' || registry || '/' || goal_id ORDER BY place))[1:3]))
		FROM (`+waveLayoutQuery+`) l GROUP BY wave ORDER BY wave`, v.Name, cumulativeSizes(sizes))
}

// serverRunsSQL is true if a server of the fleet runs, and for a few seconds after one was killed. It reads
// River's table, because River has no stable API that names its leader.
const serverRunsSQL = "EXISTS (SELECT FROM loopx_fleet_river.river_leader WHERE expires_at > now())"

// Served reports whether a server of the fleet runs.
func (v *View) Served(ctx context.Context) (runs bool, err error) {
	err = v.tx.QueryRow(ctx, "SELECT "+serverRunsSQL).Scan(&runs)
	return runs, err
}

// Rivals counts, by plan name, the Goals of this plan that other plans are already moving.
func (v *View) Rivals(ctx context.Context) (map[string]int, error) {
	type rival struct {
		Plan  string
		Goals int
	}
	rivals, err := queryJSON[rival](ctx, v.tx, `SELECT jsonb_build_object('plan', o.plan, 'goals', count(*)) FROM loopx_fleet.request r
		JOIN loopx_fleet.request o ON (o.host, o.registry, o.goal_id) = (r.host, r.registry, r.goal_id) AND o.plan <> r.plan
			AND o.closed_at IS NULL AND (o.wave > 0 OR o.released_at IS NOT NULL)
		WHERE r.plan = $1 AND r.closed_at IS NULL AND (o.plan, o.verb) <> ($2, 'cutover') GROUP BY o.plan`, v.Name, v.Reverts)
	goals := map[string]int{}
	for _, r := range rivals {
		goals[r.Plan] = r.Goals
	}
	return goals, err
}

// Begin assigns the waves of a plan and starts it. digest is the plan's current digest.
func (c *Change) Begin(ctx context.Context, sizes []int, digest string) error {
	// Goals that are still being watched pass from their plan to the one that rolls them back.
	if _, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.request r SET closed_at = now(), closed_why = 'moved back' WHERE r.closed_at IS NULL AND "+revertedRequestsSQL, c.Name, c.Reverts); err != nil {
		return err
	}
	if _, err := c.tx.Exec(ctx, `UPDATE loopx_fleet.request r SET wave = l.wave FROM (`+waveLayoutQuery+`) l WHERE l.id = r.id`, c.Name, cumulativeSizes(sizes)); err != nil {
		return err
	}
	// An approval of another digest is removed. That can happen only in a plan that requires none.
	_, err := c.tx.Exec(ctx, `UPDATE loopx_fleet.plan SET phase = 'running', why = '', digest = $2, began_at = now(), began_by = session_user,
		approved_by = CASE WHEN digest = $2 THEN approved_by END WHERE name = $1`, c.Name, digest)
	return err
}

// Returning returns the requests of a wave, or of one Goal, that can be rolled back: they moved their Goal, and no
// later request has moved it or is about to. A held immediate rollback does not count as one, because a new one
// replaces it.
func (v *View) Returning(ctx context.Context, wave int, goal *fleet.Key) ([]fleet.Item, error) {
	where, args := "AND r.wave = $2", []any{v.Name, wave}
	if goal != nil {
		where, args = "AND (r.host, r.registry, r.goal_id) = ($2, $3, $4)", []any{v.Name, goal.Host, goal.Registry, goal.Goal}
	}
	return queryJSON[fleet.Item](ctx, v.tx, itemQuery+`WHERE r.plan = $1 AND r.verb = 'cutover' AND p.state IN ('moved', 'settled') AND r.replaced_by IS NULL `+where+`
		AND NOT EXISTS (SELECT FROM loopx_fleet.request n LEFT JOIN loopx_fleet.progress q ON q.request = n.id
			WHERE (n.host, n.registry, n.goal_id) = (r.host, r.registry, r.goal_id) AND n.id <> r.id AND n.released_at > r.released_at
			AND (n.closed_at IS NULL AND (n.plan = r.plan AND q.state = 'held') IS NOT TRUE OR q.state IN ('running', 'moved', 'settled'))) ORDER BY r.host, r.registry, r.goal_id`, args...)
}

// Waiting returns the requests of other plans that are waiting to move the same Goals as the given requests.
func (v *View) Waiting(ctx context.Context, requests []string) ([]fleet.Item, error) {
	return queryJSON[fleet.Item](ctx, v.tx, itemQuery+`WHERE r.plan <> $1 AND r.closed_at IS NULL AND r.wave > 0 AND (r.host, r.registry, r.goal_id) IN (
			SELECT host, registry, goal_id FROM loopx_fleet.request WHERE id = ANY ($2::uuid[])) ORDER BY r.plan, r.host, r.registry, r.goal_id`, v.Name, requests)
}

// Staying counts a wave's migrations by state, except the requests in but.
func (v *View) Staying(ctx context.Context, wave int, but []string) (map[fleet.State]int, error) {
	return v.queryStateCounts(ctx, `SELECT `+requestStateSQL+`, count(*) FROM loopx_fleet.request r LEFT JOIN loopx_fleet.progress p ON p.request = r.id
		WHERE r.plan = $1 AND r.wave = $2 AND $2 > 0 AND r.replaced_by IS NULL AND r.verb = 'cutover' AND r.id <> ALL ($3::uuid[]) GROUP BY 1`, v.Name, wave, but)
}

// Return requests an immediate rollback of the Goals that the given requests moved.
func (c *Change) Return(ctx context.Context, requests []string) error {
	if err := errors.Join(c.Skip(ctx, "moved back", requests...), c.closeHeldRollbacks(ctx, requests, "requested again")); err != nil {
		return err
	}
	return c.enqueueRequestsFromQuery(ctx, `INSERT INTO loopx_fleet.request AS n (plan, verb, host, registry, goal_id, wave, released_at)
		SELECT plan, 'rollback', host, registry, goal_id, wave, now() FROM loopx_fleet.request WHERE id = ANY ($1::uuid[]) RETURNING to_jsonb(n)`, requests)
}

// closeHeldRollbacks closes the plan's held rollbacks of the Goals of the given requests.
func (c *Change) closeHeldRollbacks(ctx context.Context, requests []string, why string) error {
	_, err := c.tx.Exec(ctx, `UPDATE loopx_fleet.request SET closed_at = now(), closed_why = $3 WHERE plan = $1 AND verb = 'rollback' AND closed_at IS NULL
		AND (host, registry, goal_id) IN (SELECT host, registry, goal_id FROM loopx_fleet.request WHERE id = ANY ($2::uuid[]))`, c.Name, requests, why)
	return err
}

// DraftRollback makes a plan that rolls back the Goals of some requests of this one.
func (c *Change) DraftRollback(ctx context.Context, plan fleet.Plan, requests []string, goals []fleet.Key) error {
	if err := c.closeHeldRollbacks(ctx, requests, "taken over by plan "+plan.Name); err != nil {
		return err
	}
	return c.ledger.insertDraftPlan(ctx, c.tx, plan, goals)
}

// RollbackName returns an unused name for a plan that rolls back a part of this one.
func (v *View) RollbackName(ctx context.Context) (name string, err error) {
	err = v.tx.QueryRow(ctx, `SELECT free FROM generate_series(1, (SELECT count(*) FROM loopx_fleet.plan)) i, concat(rtrim(left($1, 44), '.-'), '-rollback-', i) free
		WHERE free NOT IN (SELECT name FROM loopx_fleet.plan) ORDER BY i LIMIT 1`, v.Name).Scan(&name)
	return name, err
}

// revertedRequestsSQL narrows requests r to the migrations of plan $2 that rollback plan $1 undoes.
const revertedRequestsSQL = `r.plan = $2 AND r.verb = 'cutover' AND r.replaced_by IS NULL AND (r.host, r.registry, r.goal_id) IN (
	SELECT host, registry, goal_id FROM loopx_fleet.request WHERE plan = $1 AND closed_at IS NULL)`

// Overtaken returns the Goals of a rollback plan that have moved since it was drafted.
func (v *View) Overtaken(ctx context.Context) ([]fleet.Key, error) {
	return queryJSON[fleet.Key](ctx, v.tx, "SELECT to_jsonb(r) FROM loopx_fleet.request r WHERE "+revertedRequestsSQL+" AND "+movedSinceSQL+" ORDER BY host, registry, goal_id", v.Name, v.Reverts)
}
