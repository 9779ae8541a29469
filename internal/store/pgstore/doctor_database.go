package pgstore

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// addNote adds a check that passes, and has advice all the same.
func (d *doctor) addNote(name, advice, detail string) {
	d.checks = append(d.checks, Check{Name: name, OK: true, Detail: detail, Fix: advice})
}

// canOperateQuery has a row if the connecting role may fence Goals.
const canOperateQuery = `SELECT session_user::text FROM pg_catalog.pg_proc
	WHERE pronamespace = (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = 'loopx_control_plane')
		AND proname = 'loopx_migrate_lead' AND has_function_privilege(oid, 'EXECUTE') AND has_schema_privilege(pronamespace, 'USAGE')`

// checkIsOriginal fails for a database that was restored from a dump, or upgraded. It also makes the connecting role
// the operator to check, if it is one and no other was named.
func (d *doctor) checkIsOriginal(ctx context.Context) error {
	const name = driver.OriginalCheck
	operator, err := d.queryStrings(ctx, canOperateQuery)
	if err != nil || !d.hasPassed("schema") {
		return err
	}
	if len(operator) == 0 {
		d.addNote(name, "to check that, connect as an operator",
			"this role cannot move Goals, or see whether the database is a copy")
		return nil
	}
	if d.options.Operator == "" && !slices.Contains(d.halfDemoted, operator[0]) { // or the advice would promote it
		d.options.Operator = operator[0]
	}
	// An operator cannot read where the database was installed. The function that every move begins with compares
	// that before its first write, which this read-only transaction then refuses.
	_, refusal := d.conn.PgConn().Exec(ctx, `SAVEPOINT probe;
		SELECT loopx_control_plane.loopx_migrate_lead(
			set_config('loopx.tenant_id', coalesce((loopx_control_plane.loopx_migrate_bound())[1], 'doctor'), TRUE), '', '', 0, '')`).ReadAll()
	if _, err := d.conn.Exec(ctx, "ROLLBACK TO SAVEPOINT probe"); err != nil {
		return err
	}
	const readOnlyTransaction = "25006"
	switch _, reason := authority.DraftReason(translateOwnerError(refusal)); {
	case reason == ReasonCopy:
		d.addCheck(name, false, "if it replaces the original, as after an upgrade, run pg install --same-database",
			"the database is a copy, so every move and rollback is refused")
	case sqlStateOf(refusal) == readOnlyTransaction:
		d.addCheck(name, true, "", "the database is not a copy")
	default:
		d.addNote(name, "correct the failed checks first", "it is unknown whether the database is a copy")
	}
	return nil
}

func (d *doctor) hasPassed(name string) bool {
	return slices.ContainsFunc(d.checks, func(c Check) bool { return c.Name == name && c.OK })
}

// checkFunctionsOwnTables fails if a table was given to another role than the functions, which run as their owner.
func (d *doctor) checkFunctionsOwnTables(ctx context.Context) error {
	statements, err := d.queryStrings(ctx, `SELECT format('ALTER TABLE %s OWNER TO %s', c.oid::regclass, p.proowner::regrole)
		FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_class AS c ON c.relnamespace = p.pronamespace
		WHERE p.pronamespace = to_regnamespace('loopx_control_plane') AND p.proname = 'loopx_migrate_lead' AND c.relkind IN ('r', 'p')
			AND c.relname ~ '^(authority|loopx_migrate)_' AND NOT c.relispartition AND NOT pg_has_role(p.proowner, c.relowner, 'USAGE')
			AND (starts_with(c.relname::text, 'loopx_migrate_') OR EXISTS (
				SELECT FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege
				WHERE NOT has_table_privilege(p.proowner, c.oid, privilege)))
		ORDER BY 1`)
	if len(statements) > 0 {
		d.addCheck(driver.TableOwnersCheck, false, "as a member of both roles, run "+strings.Join(statements, "; "),
			"the functions that fence and move Goals belong to another role than %d of the tables", len(statements))
	}
	return err
}

// noteFunctionsOfOtherOwner names functions that the tables' owner cannot replace, as after a superuser has handed over
// only the tables. They work, but the owner cannot run pg install.
func (d *doctor) noteFunctionsOfOtherOwner(ctx context.Context) error {
	owners, err := d.queryStrings(ctx, `SELECT DISTINCT p.proowner::regrole::text
		FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_class AS c ON c.relnamespace = p.pronamespace
		WHERE p.pronamespace = to_regnamespace('loopx_control_plane') AND starts_with(p.proname::text, 'loopx_migrate_')
			AND c.relname = 'loopx_migrate_fences' AND NOT pg_has_role(c.relowner, p.proowner, 'USAGE') ORDER BY 1`)
	if len(owners) > 0 {
		d.addNote(driver.FunctionOwnersCheck,
			d.adviseInstall()+" as "+owners[0]+", or have that role hand the functions over as in docs/postgresql.md",
			"the functions in loopx_control_plane belong to the role "+strings.Join(owners, ", ")+
				", so the owner of the tables cannot replace them")
	}
	return err
}

// notePublications warns of logical replication: the installed triggers also fire on a subscriber, and stop it.
func (d *doctor) notePublications(ctx context.Context) error {
	names, err := d.queryStrings(ctx, `SELECT DISTINCT pubname::text FROM pg_catalog.pg_publication_tables
		WHERE schemaname = 'loopx_control_plane' ORDER BY 1`)
	if len(names) > 0 {
		d.addNote("logical_replication",
			"a subscriber that has this program's triggers stops; copy the database with pg_upgrade, a dump or a standby",
			"these publications include the Goals' tables: "+strings.Join(names, ", "))
	}
	return err
}

// nameOwnerInFixes says who must run pg install, if the connecting role cannot.
func (d *doctor) nameOwnerInFixes(ctx context.Context) error {
	owner, err := d.queryStrings(ctx, `SELECT pg_get_userbyid(relowner)::text FROM pg_catalog.pg_class
		WHERE relnamespace = to_regnamespace('loopx_control_plane') AND relname = 'authority_heads' AND NOT pg_has_role(relowner, 'USAGE')`)
	if len(owner) == 0 {
		return err
	}
	for i, c := range d.checks {
		needsOwner := c.NeedsInstall || c.Name == driver.OriginalCheck || c.Name == "table_definitions"
		if !c.OK && needsOwner {
			d.checks[i].Role = owner[0]
		}
	}
	return nil
}
