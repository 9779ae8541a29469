package storecheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

// checkTenants gives a second tenant a Goal of the same name. Neither may see the other's, through the adapter or,
// on LoopX's own schema, through a statement of the adapter's role.
func (w *writeCheck) checkTenants(ctx context.Context) {
	if w.store.Kind != authority.KindPostgreSQL || w.stopped() {
		return
	}
	first, second := w.location.Tenant, w.location.Tenant+"-2"
	w.location.Tenant = second
	other := &writeCheck{checker: w.checker}
	t := plainCommit("second-tenant", trialState(`"tenant":2`))
	t.OperationID = w.commits[0].OperationID
	w.expectHead("loadAuthority by another tenant", authority.Head{})
	w.expectReceipt("readReceipt by another tenant", t)
	other.commit("commitAuthority by another tenant", t)
	w.expectReceipt("readReceipt by another tenant", other.lastCommit())
	w.location.Tenant = first
	w.expectHead("loadAuthority after another tenant's commit", w.head())
	w.expectReceipt("readReceipt after another tenant's commit", w.commits[0])
	if w.store.Admin == nil {
		return
	}
	for _, c := range historyTables {
		w.fail(w.checkRowSecurity(ctx, c, second))
	}
}

// checkRowSecurity uses the adapter's own pool, so it also sees a tenant that the adapter has left set.
func (c *checker) checkRowSecurity(ctx context.Context, table, tenant string) (err error) {
	tx, err := c.store.Database.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()
	// run returns how many rows a statement has reached, or the code with which the server refused it.
	run := func(statement string) (rows int64, code string) {
		c.Compared++
		_, err := tx.ExecContext(ctx, "SAVEPOINT probe")
		c.fail(err)
		result, err := tx.ExecContext(ctx, fmt.Sprintf(statement, "loopx_control_plane."+table, quoteLiteral(tenant)))
		if refused, is := errors.AsType[*pgconn.PgError](err); is {
			code = refused.Code
			_, err = tx.ExecContext(ctx, "ROLLBACK TO probe")
		} else if err == nil {
			rows, err = result.RowsAffected()
		}
		c.fail(err)
		return rows, code
	}
	s := subject{about: table}
	if rows, _ := run("SELECT FROM %[1]s"); rows > 0 {
		c.recordDifference(s, "rows that a pooled connection sees without naming a tenant", 0, rows)
	}
	run("SELECT set_config('loopx.tenant_id', %[2]s, TRUE)")
	if rows, _ := run("SELECT FROM %s WHERE tenant_id <> %s"); rows > 0 {
		c.recordDifference(s, "rows that one tenant sees of others", 0, rows)
	}
	// Policies are checked before foreign keys, so a row that violates one has passed the policy.
	if rows, code := run("UPDATE %[1]s SET tenant_id = 'another'"); rows > 0 || code == foreignKeyViolation {
		c.recordDifference(s, "a row that one tenant writes for another", "refused by the policy", "admitted")
	}
	return nil
}

// historyTables hold a history in both of LoopX's formats.
var historyTables = []string{"authority_heads", "authority_commits", "authority_events", "authority_receipts"}
