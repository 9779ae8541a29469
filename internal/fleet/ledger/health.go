package ledger

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// movedSinceSQL is true if a later request has moved the Goal of request r, or is moving it.
const movedSinceSQL = `EXISTS (SELECT FROM loopx_fleet.request n JOIN loopx_fleet.progress q ON q.request = n.id
	WHERE (n.host, n.registry, n.goal_id) = (r.host, r.registry, r.goal_id) AND n.released_at > r.released_at AND q.state IN ('running', 'moved', 'settled'))`

// fromGatedRequests selects the requests whose Goals a gate checks: the last request that moved each Goal, unless
// it is waived.
const fromGatedRequests = `FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id LEFT JOIN loopx_fleet.health h ON h.request = r.id
	WHERE p.state IN ('moved', 'settled') AND r.replaced_by IS NULL AND coalesce(h.waived, '') = '' AND NOT ` + movedSinceSQL + " "

// withdrawStaleChecksSQL withdraws checks that would look for a Goal in a store that it has left. Incrementing the
// round discards an answer that is already in transit.
const withdrawStaleChecksSQL = `UPDATE loopx_fleet.health h SET pending = false, round = round + 1 FROM loopx_fleet.request r
	WHERE r.id = h.request AND h.pending AND ` + movedSinceSQL

// reportedBrokenSQL narrows fromGatedRequests to Goals that the inventory has shown with a problem, or outside
// their plan's target, since their last check. An inventory entry older than the request's last report may predate
// the move, so it gets 30 seconds to be corrected.
const reportedBrokenSQL = `AND (h.failed OR h.pending) IS NOT TRUE AND EXISTS (SELECT FROM loopx_fleet.goal g, loopx_fleet.plan n
	WHERE (g.host, g.registry, g.goal_id, n.name) = (r.host, r.registry, r.goal_id, r.plan) AND g.problem <> 'inventory_outdated'
		AND (g.standing IN ('unreadable', 'blocked', 'orphan') OR r.verb = 'cutover' AND g.standing = 'live' AND g.authority <> n.target)
		AND g.changed_at > coalesce(h.checked_at, r.released_at)
		AND (g.changed_at > p.changed_at OR p.changed_at < now() - interval '30 seconds'))`

// requestHealthChecksSQL returns a statement that requests a health check for the gated requests that match which,
// and returns them as tasks.
func requestHealthChecksSQL(which string) string {
	return `WITH asked AS (INSERT INTO loopx_fleet.health AS old (request) SELECT r.id ` + fromGatedRequests + which + ` ORDER BY r.id
			ON CONFLICT (request) DO UPDATE SET round = old.round + 1, pending = true RETURNING request, round)
		SELECT to_jsonb(r) || jsonb_build_object('run', 'check ' || round) FROM asked JOIN loopx_fleet.request r ON r.id = asked.request`
}

// gateSQL computes the fleet.Gate of the row named plan. A result stays fresh for a minute, plus twice the time
// that the busiest host needs for its checks and their jobs: with a fixed limit a large plan could never pass.
const gateSQL = `(SELECT jsonb_build_object('goals', sum(goals), 'passed', sum(passed), 'pending', sum(pending), 'failed', sum(failed),
		'stale', min(oldest) < now() - interval '1 minute' - 2 * max(took) * interval '1 ms', 'blocker', (min(one))[2], 'sentence', (min(one))[3])
	FROM (SELECT count(*) AS goals, count(*) FILTER (WHERE NOT h.pending AND NOT h.failed AND h.checked_at >= plan.gate_at) AS passed,
			count(*) FILTER (WHERE h.pending) AS pending, count(*) FILTER (WHERE h.failed AND NOT h.pending) AS failed,
			min(h.checked_at) AS oldest, sum(h.took_ms::bigint + 100) AS took,
			min(ARRAY[h.pending::text, r.host || '/' || r.registry || '/' || r.goal_id, h.sentence]) FILTER (WHERE h.pending OR h.failed) AS one
		` + fromGatedRequests + `AND r.plan = plan.name GROUP BY r.host) hosts)`

// Gate sums up the health of the Goals that the plan has moved. Only checks since CheckAll count as passed.
func (v *View) Gate(ctx context.Context) (g fleet.Gate, err error) {
	err = v.tx.QueryRow(ctx, "SELECT "+gateSQL+" FROM loopx_fleet.plan WHERE name = $1", v.Name).Scan(&g)
	return g, err
}

// IdleWave returns the plan's last released wave if none of its Goals was written to during the soak, and otherwise 0.
// It returns each wave once.
func (c *Change) IdleWave(ctx context.Context) (int, error) {
	waves, err := queryJSON[int](ctx, c.tx, `UPDATE loopx_fleet.plan SET idle_wave = w.wave FROM (
			SELECT r.wave, bool_and(coalesce(p.said->>'reason_code', '') = 'not_used_yet') AS idle
			FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id
			WHERE r.plan = $1 AND r.verb = 'cutover' AND p.state = 'settled' GROUP BY 1 ORDER BY 1 DESC LIMIT 1) w
		WHERE name = $1 AND w.idle AND w.wave > idle_wave RETURNING to_jsonb(idle_wave)`, c.Name)
	if len(waves) == 0 {
		return 0, err
	}
	return waves[0], err
}

// skipLoopXSQL limits the health checks that start LoopX to a plan's last wave and one random earlier Goal of each
// host. Otherwise the cost would grow with Goals times waves.
const skipLoopXSQL = `UPDATE loopx_fleet.health SET skip_loopx_round = round WHERE request IN (SELECT id FROM (
	SELECT r.id, row_number() OVER (PARTITION BY r.host ORDER BY random()) AS n ` + fromGatedRequests + `AND r.plan = $1
		AND r.wave < (SELECT max(wave) FROM loopx_fleet.request WHERE plan = $1 AND released_at IS NOT NULL)) earlier WHERE n > 1)`

// CheckAll asks the agents to check every Goal that the plan has moved, and some of them with LoopX.
func (c *Change) CheckAll(ctx context.Context) error {
	if _, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.plan SET gate_at = now() WHERE name = $1", c.Name); err != nil {
		return err
	}
	if err := c.enqueueRequestsFromQuery(ctx, requestHealthChecksSQL("AND r.plan = $1"), c.Name); err != nil {
		return err
	}
	_, err := c.tx.Exec(ctx, skipLoopXSQL, c.Name)
	return err
}

// Check asks an agent to check the Goal of one request again.
func (c *Change) Check(ctx context.Context, request string) error {
	return c.enqueueRequestsFromQuery(ctx, requestHealthChecksSQL("AND r.id = $1"), request)
}

// Waive takes the Goal of a request out of all later gates.
func (c *Change) Waive(ctx context.Context, request, why string) error {
	_, err := c.tx.Exec(ctx, `INSERT INTO loopx_fleet.health (request, pending, waived) VALUES ($1, false, $2)
		ON CONFLICT (request) DO UPDATE SET pending = false, waived = $2`, request, why)
	return err
}

// Unchecked returns the plan's requests whose health check has failed or is pending.
func (v *View) Unchecked(ctx context.Context) ([]fleet.Item, error) {
	return queryJSON[fleet.Item](ctx, v.tx, itemQuery+"WHERE r.id IN (SELECT r.id "+fromGatedRequests+"AND r.plan = $1 AND (h.failed OR h.pending)) ORDER BY r.host, r.registry, r.goal_id", v.Name)
}

// ReportHealth stores an agent's check of a Goal. A failure stops the plan.
func (l *Ledger) ReportHealth(ctx context.Context, request string, h fleet.Health) error {
	_, err := l.Pool.Exec(ctx, "SELECT loopx_fleet.report_health($1, $2)", request, h)
	return toRefusal(err)
}
