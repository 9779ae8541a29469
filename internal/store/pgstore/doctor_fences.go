package pgstore

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// fencingRolesQuery lists the roles, other than superusers, that can alter a fence: through a function or in its table,
// and with their own privileges, inherited ones, or after SET ROLE. It also says whether each can commit, and whether
// it can read the quarantine. An operator can do both.
const fencingRolesQuery = `
WITH here AS (SELECT to_regnamespace('loopx_control_plane')::oid AS schema,
		to_regclass('loopx_control_plane.loopx_migrate_fences') AS fences,
		to_regclass('loopx_control_plane.loopx_migrate_quarantine') AS quarantine,
		to_regclass('loopx_control_plane.authority_commits') AS commits),
functions AS MATERIALIZED (SELECT p.oid FROM pg_catalog.pg_proc AS p, here
	WHERE p.pronamespace = schema AND p.proname ~ '^loopx_migrate_(turn|stand|take|claim|set_aside|bring_back)$'),
privileged AS MATERIALIZED (SELECT r.oid FROM pg_catalog.pg_roles AS r, here
	WHERE has_schema_privilege(r.oid, schema, 'USAGE') AND (has_any_column_privilege(r.oid, fences, 'INSERT, UPDATE')
		OR has_table_privilege(r.oid, fences, 'DELETE, TRUNCATE')
		OR EXISTS (SELECT FROM functions AS f WHERE has_function_privilege(r.oid, f.oid, 'EXECUTE'))))
SELECT r.rolname::text, has_table_privilege(r.oid, commits, 'INSERT') IS TRUE,
	has_table_privilege(r.oid, quarantine, 'SELECT') IS TRUE
FROM pg_catalog.pg_roles AS r, here
WHERE NOT r.rolsuper AND r.rolname !~ '^pg_'
	AND EXISTS (SELECT FROM privileged AS p WHERE pg_has_role(r.oid, p.oid, 'MEMBER'))
ORDER BY 1`

// checkWhoCanFence names the roles that can alter fences. It fails only for the runtime role that the caller gave,
// since the server does not know which role agents use.
func (d *doctor) checkWhoCanFence(ctx context.Context) error {
	if !d.hasPassed("schema") {
		return nil
	}
	var all, unexpected []string
	var role string
	var commits, readsQuarantine bool
	err := d.forEachRow(ctx, []any{&role, &commits, &readsQuarantine}, func() {
		all = append(all, role)
		if !commits || !readsQuarantine {
			unexpected = append(unexpected, role)
		}
		if commits && !readsQuarantine {
			d.halfDemoted = append(d.halfDemoted, role)
		}
	}, fencingRolesQuery)
	if err != nil {
		return err
	}
	const name = driver.FencingRolesCheck
	detail := "besides superusers, these roles can alter fences: " + cmp.Or(strings.Join(all, ", "), "none")
	runtimeCanFence := slices.Contains(all, d.namedRuntime)
	switch {
	case runtimeCanFence && d.hasPassed("runtime_memberships") && !d.hasPassed("runtime_privileges"):
		d.addInstallCheck(name, false, " with this runtime role", "%s", detail)
	case runtimeCanFence:
		d.addCheck(name, false, "for "+d.namedRuntime+", "+revokeFencing, "%s", detail)
	case len(unexpected) > 0:
		d.addNote(name, "run pg install --runtime-role ROLE for a role of agents; for another, "+revokeFencing,
			detail+". These are not operators: "+strings.Join(unexpected, ", "))
	default:
		d.addCheck(name, true, "", "%s", detail)
	}
	return nil
}

const revokeFencing = "REVOKE the membership or grant that gives it the functions and tables named loopx_migrate_*"
