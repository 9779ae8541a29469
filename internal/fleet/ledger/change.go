package ledger

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

// Change is a transaction that holds the lock on a plan and may modify it.
type Change struct {
	View
	Me     string // the session user
	ledger *Ledger
}

// Change locks a plan and calls change in one transaction.
func (l *Ledger) Change(ctx context.Context, name string, change func(*Change) error) error {
	return toRefusal(pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error {
		plan, err := loadPlan(ctx, tx, name, "FOR UPDATE")
		if err != nil {
			return err
		}
		c := &Change{View: View{plan, tx}, ledger: l}
		if err := tx.QueryRow(ctx, "SELECT session_user").Scan(&c.Me); err != nil {
			return err
		}
		return change(c)
	}))
}

// Draft makes a plan for some Goals. Their agents preview each one.
func (l *Ledger) Draft(ctx context.Context, plan fleet.Plan, goals []fleet.Key) error {
	return toRefusal(pgx.BeginFunc(ctx, l.Pool, func(tx pgx.Tx) error { return l.insertDraftPlan(ctx, tx, plan, goals) }))
}

func (l *Ledger) insertDraftPlan(ctx context.Context, tx pgx.Tx, plan fleet.Plan, goals []fleet.Key) error {
	limits, err := json.Marshal(plan.Limits)
	if err != nil {
		return err
	}
	keys, err := json.Marshal(goals)
	if err != nil {
		return err
	}
	made, err := tx.Exec(ctx, "INSERT INTO loopx_fleet.plan (name, target, limits, reverts) VALUES ($1, $2, $3, nullif($4, '')) ON CONFLICT DO NOTHING",
		plan.Name, plan.Target, limits, plan.Reverts)
	if err != nil {
		return err
	}
	if made.RowsAffected() == 0 {
		return failure.Refuse(failure.KindRefused, "plan_exists", "there is a plan %q already; choose another name", plan.Name)
	}
	c := &Change{View: View{plan, tx}, ledger: l}
	verb, what := fleet.Cutover, "move "+fleet.Goals(len(goals))+" to "+plan.Target
	if plan.Reverts != "" {
		verb, what = fleet.Rollback, "roll back "+fleet.Goals(len(goals))+" of plan "+plan.Reverts
	}
	if err := c.enqueueRequestsFromQuery(ctx, `INSERT INTO loopx_fleet.request AS r (plan, verb, host, registry, goal_id)
			SELECT $1, $3, host, registry, goal_id FROM jsonb_to_recordset($2::jsonb) AS k(host text, registry text, goal_id text)
			RETURNING to_jsonb(r)`, plan.Name, keys, verb); err != nil {
		return err
	}
	return c.Note(ctx, "planned to %s", what)
}

// enqueueRequestsFromQuery runs a statement and enqueues a job for each request that it returns.
func (c *Change) enqueueRequestsFromQuery(ctx context.Context, sql string, args ...any) error {
	requests, err := queryJSON[task](ctx, c.tx, sql, args...)
	if err != nil {
		return err
	}
	return c.ledger.enqueue(ctx, c.tx, requests)
}

// Note adds an event to the plan's log.
func (c *Change) Note(ctx context.Context, format string, args ...any) error {
	_, err := c.tx.Exec(ctx, "INSERT INTO loopx_fleet.event (plan, what) VALUES ($1, $2)", c.Name, fmt.Sprintf(format, args...))
	return err
}

// Become sets the plan's phase, with the reason.
func (c *Change) Become(ctx context.Context, phase fleet.Phase, why string) error {
	c.Phase, c.Why = phase, why
	_, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.plan SET phase = $2, why = $3, gate_at = NULL WHERE name = $1", c.Name, phase, why)
	return err
}

// Limit replaces the plan's limits.
func (c *Change) Limit(ctx context.Context, limits fleet.Limits) error {
	text, err := json.Marshal(limits)
	if err != nil {
		return err
	}
	_, err = c.tx.Exec(ctx, "UPDATE loopx_fleet.plan SET limits = $2 WHERE name = $1", c.Name, text)
	return err
}

// Edited reports whether the session user changed the plan's limits or waves, or accepted one of its holds.
func (c *Change) Edited(ctx context.Context) (edited bool, err error) {
	err = c.tx.QueryRow(ctx, "SELECT session_user = ANY (loopx_fleet.editors(p)) FROM loopx_fleet.plan p WHERE name = $1", c.Name).Scan(&edited)
	return edited, err
}

// Approve records that the session user approves this digest of the plan.
func (c *Change) Approve(ctx context.Context, digest string) error {
	_, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.plan SET digest = $2, approved_by = session_user WHERE name = $1", c.Name, digest)
	return err
}

// Again closes requests and replaces them with new ones that keep their accepted holds. Agents get jobs for those
// at once.
func (c *Change) Again(ctx context.Context, why string, requests ...string) error {
	return c.enqueueRequestsFromQuery(ctx, "SELECT to_jsonb(r) FROM loopx_fleet.ask_again($1::uuid[], $2) r", requests, why)
}

// AgainAll calls Again for all open requests of the plan.
func (c *Change) AgainAll(ctx context.Context, why string) error {
	return c.enqueueRequestsFromQuery(ctx, `SELECT to_jsonb(r) FROM loopx_fleet.ask_again(
		ARRAY (SELECT id FROM loopx_fleet.request WHERE plan = $1 AND closed_at IS NULL), $2) r`, c.Name, why)
}

// Accept accepts the holds with these codes, but only the acceptable ones that the agents listed. It replaces the
// held requests with new ones, and returns the numbers of holds and requests.
func (c *Change) Accept(ctx context.Context, codes []string, owner, reason string) (holds, requests int, err error) {
	ids, err := queryJSON[string](ctx, c.tx, `SELECT DISTINCT to_jsonb(r.id) `+fromAcceptableHolds, c.Name, codes)
	if err != nil || len(ids) == 0 {
		return 0, 0, err
	}
	// An earlier approval does not cover these holds.
	if _, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.plan SET approved_by = NULL WHERE name = $1 AND phase = 'draft' AND approved_by IS NOT NULL", c.Name); err != nil {
		return 0, 0, err
	}
	// The holds are read from the old requests, which ask_again leaves as they were.
	if err := c.Again(ctx, "accepted "+fmt.Sprint(codes), ids...); err != nil {
		return 0, 0, err
	}
	done, err := c.tx.Exec(ctx, `INSERT INTO loopx_fleet.accepted (request, code, record, owner, reason)
		SELECT r.replaced_by, f.code, f.record, $3, $4 `+fromFindings+`WHERE r.id = ANY ($1::uuid[]) AND f.code = ANY ($2) AND f.acceptable ON CONFLICT DO NOTHING`,
		ids, codes, owner, reason)
	return int(done.RowsAffected()), len(ids), err
}

// fromFindings joins each request with the findings of its last preview, which may belong to the request that it
// replaced.
const fromFindings = `FROM loopx_fleet.request r JOIN loopx_fleet.progress p ON p.request = coalesce((SELECT o.request FROM loopx_fleet.progress o WHERE o.request = r.id), r.listed),
	LATERAL jsonb_to_recordset(nullif(p.said->'findings', 'null')) AS f(code text, record text, acceptable boolean) `

const fromAcceptableHolds = fromFindings + `WHERE r.plan = $1 AND r.closed_at IS NULL AND p.state = 'held' AND f.code = ANY ($2) AND f.acceptable`

// Acceptable returns the codes of the holds that agents listed for the open requests, each with whether any hold
// of that code can be accepted.
func (c *Change) Acceptable(ctx context.Context) (map[string]bool, error) {
	type kind struct {
		Code string
		May  bool
	}
	kinds, err := queryJSON[kind](ctx, c.tx, `SELECT jsonb_build_object('code', f.code, 'may', coalesce(bool_or(f.acceptable), false)) `+fromFindings+`
		WHERE r.plan = $1 AND r.closed_at IS NULL AND p.state = 'held' GROUP BY f.code`, c.Name)
	all := map[string]bool{}
	for _, k := range kinds {
		all[k.Code] = k.May
	}
	return all, err
}

// Silent reports whether a host's agent has not reported for ten minutes.
func (v *View) Silent(ctx context.Context, host string) (silent bool, err error) {
	err = v.tx.QueryRow(ctx, "SELECT NOT EXISTS (SELECT FROM loopx_fleet.agent WHERE host = $1 AND seen_at > now() - interval '10 minutes')", host).Scan(&silent)
	return silent, err
}

// Skip closes requests without moving their Goals any further.
func (c *Change) Skip(ctx context.Context, why string, requests ...string) error {
	_, err := c.tx.Exec(ctx, "UPDATE loopx_fleet.request SET closed_at = now(), closed_why = $2 WHERE id = ANY ($1::uuid[]) AND closed_at IS NULL", requests, why)
	return err
}

// SkipRest closes the requests whose Goals have not begun to move, and returns how many.
func (c *Change) SkipRest(ctx context.Context, why string) (int, error) {
	done, err := c.tx.Exec(ctx, `UPDATE loopx_fleet.request r SET closed_at = now(), closed_why = $2 WHERE plan = $1 AND closed_at IS NULL
		AND NOT EXISTS (SELECT FROM loopx_fleet.progress p WHERE p.request = r.id AND r.released_at IS NOT NULL AND p.state IN ('running', 'moved', 'settled'))`, c.Name, why)
	return int(done.RowsAffected()), err
}
