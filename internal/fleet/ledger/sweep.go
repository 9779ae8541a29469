package ledger

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// Running returns the names of the running plans.
func (l *Ledger) Running(ctx context.Context) ([]string, error) {
	names, err := queryJSON[string](ctx, l.Pool, "SELECT to_jsonb(name) FROM loopx_fleet.plan WHERE phase = 'running' ORDER BY began_at, name")
	return names, toRefusal(err)
}

// Sweep does the periodic maintenance. It stops plans that were running before a failover or restore of the
// database, closes settled requests, and requests a health check of moved Goals that their agents report as
// broken. It then creates jobs for requests that need one and have none, as after a failover, unless an operator
// cancelled the last one. Each step has its own transaction, so that a role that holds a lock does not block the
// others.
func (l *Ledger) Sweep(ctx context.Context) error {
	var errs []error
	run := func(sql string, args ...any) {
		_, err := l.Pool.Exec(ctx, sql, args...)
		errs = append(errs, toRefusal(err))
	}
	run(stopPlansAfterFailoverSQL)
	run(closeSettledSQL)
	run(withdrawStaleChecksSQL)
	run(deleteAdvanceJobsSQL)
	requests, err := queryJSON[task](ctx, l.Pool, missingJobsQuery)
	errs = append(errs, toRefusal(err))
	checks, err := queryJSON[task](ctx, l.Pool, requestHealthChecksSQL(reportedBrokenSQL))
	errs = append(errs, toRefusal(err))
	hosts := map[string][]task{}
	for _, r := range slices.Concat(requests, checks) {
		if r.Cancelled {
			run("SELECT loopx_fleet.job_cancelled($1)", r.ID)
			continue
		}
		hosts[r.Host] = append(hosts[r.Host], r)
	}
	for _, requests := range hosts {
		err := pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error { return l.enqueue(ctx, tx, requests) })
		errs = append(errs, toRefusal(err))
	}
	return errors.Join(errs...)
}

// deleteAdvanceJobsSQL removes the server's completed jobs. At one per second, they would bury the Goals' jobs in
// River's list.
const deleteAdvanceJobsSQL = `DELETE FROM loopx_fleet_river.river_job WHERE kind = 'loopx_fleet_advance' AND state = 'completed'`

const stopPlansAfterFailoverSQL = `WITH older AS (UPDATE loopx_fleet.plan p SET phase = 'stopped', why = loopx_fleet.shown(p)->>'why'
		WHERE phase = 'running' AND life <> loopx_fleet.life() RETURNING name, why)
	INSERT INTO loopx_fleet.event (plan, what) SELECT name, 'stopped: ' || why FROM older`

const closeSettledSQL = `UPDATE loopx_fleet.request SET closed_at = now(), closed_why = 'settled' WHERE id IN (
	SELECT r.id FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = r.id
	WHERE p.state = 'settled' AND r.closed_at IS NULL AND r.released_at IS NOT NULL FOR NO KEY UPDATE OF r SKIP LOCKED)`

// missingJobsQuery selects the requests that need a job and have none. In a stopped plan these are immediate
// rollbacks and Goals that have begun to move, because agents start nothing else there. In a draft they are the
// requests without a preview result.
//
// It reads River's table, because River's API cannot list missing jobs. A job that was running before its agent's
// session began counts as missing: River rescues it only after the job timeout, which must outlast the longest
// migration. A cancellation does not apply to a Goal that may be frozen.
const missingJobsQuery = `SELECT to_jsonb(r) || jsonb_build_object('run', 'session ' || extract(epoch FROM a.since),
		'cancelled', r.state NOT IN ('running', 'incident') AND (SELECT j.state = 'cancelled' FROM loopx_fleet_river.river_job j
			WHERE j.args->>'request' = r.id::text AND j.kind = 'loopx_fleet_request' ORDER BY j.id DESC LIMIT 1))
	FROM (
		SELECT r.*, coalesce(p.state, 'waiting') AS state
		FROM loopx_fleet.request r JOIN loopx_fleet.plan n ON n.name = r.plan LEFT JOIN loopx_fleet.progress p ON p.request = r.id
		WHERE r.closed_at IS NULL AND r.released_at IS NOT NULL AND (p.state IN ('running', 'moved', 'incident')
				OR coalesce(p.state, 'ready') IN ('ready', 'later') AND (n.phase IN ('running', 'paused') OR r.verb = 'rollback' AND n.reverts IS NULL))
			AND NOT EXISTS (SELECT FROM loopx_fleet.health h WHERE h.request = r.id AND (h.failed OR h.pending))
		UNION ALL
		SELECT r.*, 'waiting' FROM loopx_fleet.request r JOIN loopx_fleet.plan n ON n.name = r.plan LEFT JOIN loopx_fleet.progress p ON p.request = r.id
		WHERE r.closed_at IS NULL AND r.released_at IS NULL AND n.phase = 'draft' AND coalesce(p.state, 'later') = 'later'
		UNION ALL
		SELECT r.*, 'moved' FROM loopx_fleet.request r JOIN loopx_fleet.health h ON h.request = r.id WHERE h.pending) r
	LEFT JOIN loopx_fleet.agent a ON a.host = r.host
	WHERE NOT EXISTS (SELECT FROM loopx_fleet_river.river_job j WHERE j.args->>'request' = r.id::text AND j.kind = 'loopx_fleet_request'
			AND j.state IN ('available', 'pending', 'retryable', 'running', 'scheduled') AND (j.state = 'running' AND j.attempted_at < a.since) IS NOT TRUE)
	ORDER BY r.id` // two servers that make the same jobs in different orders would wait for each other

// Begun counts the open requests of all released waves by state. waiting is the first wave that has not been
// released, or 0 if there is none.
func (v *View) Begun(ctx context.Context) (begun map[fleet.State]int, waiting int, err error) {
	if err := v.tx.QueryRow(ctx, `SELECT coalesce(min(wave), 0) FROM loopx_fleet.request
		WHERE plan = $1 AND closed_at IS NULL AND released_at IS NULL`, v.Name).Scan(&waiting); err != nil {
		return nil, 0, err
	}
	begun, err = v.countOpenByState(ctx, "AND r.released_at IS NOT NULL")
	return begun, waiting, err
}

// Left reports whether the plan has open requests.
func (v *View) Left(ctx context.Context) (left bool, err error) {
	err = v.tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM loopx_fleet.request WHERE plan = $1 AND closed_at IS NULL)", v.Name).Scan(&left)
	return left, err
}

// Release lets the Goals of a wave move, and returns their number.
func (c *Change) Release(ctx context.Context, wave int) (int, error) {
	if _, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.plan SET gate_at = NULL WHERE name = $1", c.Name); err != nil {
		return 0, err
	}
	requests, err := queryJSON[task](ctx, c.tx, `UPDATE loopx_fleet.request r SET released_at = now()
		WHERE plan = $1 AND wave = $2 AND closed_at IS NULL AND released_at IS NULL RETURNING to_jsonb(r)`, c.Name, wave)
	if err != nil {
		return 0, err
	}
	return len(requests), c.ledger.enqueue(ctx, c.tx, requests)
}
