package pgstore

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// allowedRuntimePrivileges lists, by table, all privileges that the runtime role may have.
var allowedRuntimePrivileges = map[string]string{
	"authority_store_metadata": "SELECT",
	"authority_heads":          "SELECT INSERT",
	"authority_commits":        "SELECT INSERT",
	"authority_events":         "SELECT INSERT",
	"authority_checkpoints":    "SELECT INSERT",
	"authority_receipts":       "SELECT INSERT",
	"loopx_migrate_fences":     "SELECT",
	"loopx_migrate_seals":      "SELECT",
	"loopx_migrate_bindings":   "SELECT",
}

// checkRuntimeRole checks that the role LoopX connects as exists and has no more power than it needs.
func (d *doctor) checkRuntimeRole(ctx context.Context) error {
	role := d.options.Runtime
	if role == "" {
		// Hosting providers often supply a single role for everything. It must have the required
		// privileges, but it cannot be restricted.
		err := d.conn.QueryRow(ctx, "SELECT session_user::text").Scan(&d.options.Runtime)
		d.addCheck("runtime_role", true, "", "agents connect as %s; --runtime-role checks the limits of a separate role", d.options.Runtime)
		return err
	}
	var super, bypass, replication, creates bool
	rows, err := d.queryStrings(ctx, "SELECT rolname::text FROM pg_catalog.pg_roles WHERE rolname = $1", role)
	if err != nil {
		return err
	}
	d.addInstallCheck("runtime_role", len(rows) == 1, " with this runtime role",
		"role %s exists: %t", role, len(rows) == 1)
	if len(rows) != 1 {
		return nil
	}
	err = d.conn.QueryRow(ctx, "SELECT rolsuper, rolbypassrls, rolreplication, rolcreaterole OR rolcreatedb FROM pg_catalog.pg_roles WHERE rolname = $1", role).
		Scan(&super, &bypass, &replication, &creates)
	if err != nil {
		return err
	}
	d.addCheck("runtime_not_superuser", !super && !replication && !creates, "ALTER ROLE ... NOSUPERUSER NOREPLICATION NOCREATEROLE NOCREATEDB",
		"superuser %t, replication %t, creates roles or databases %t", super, replication, creates)
	d.addCheck("runtime_no_bypassrls", !bypass, "ALTER ROLE ... NOBYPASSRLS", "BYPASSRLS %t", bypass)
	if err := d.checkOwnership(ctx, role); err != nil {
		return err
	}
	if err := d.checkMemberships(ctx, role); err != nil {
		return err
	}
	return d.checkExcessPrivileges(ctx, role)
}

func (d *doctor) checkOwnership(ctx context.Context, role string) error {
	owned, err := d.queryStrings(ctx, `SELECT s.classid::regclass::text || ' ' || s.objid FROM pg_catalog.pg_shdepend AS s
		JOIN pg_catalog.pg_roles AS r ON r.oid = s.refobjid AND s.refclassid = 'pg_authid'::regclass
		WHERE r.rolname = $1 AND s.deptype = 'o' AND s.dbid IN (0, (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()))`, role)
	if err == nil {
		d.addCheck("runtime_owns_nothing", len(owned) == 0, "REASSIGN OWNED to the administrator", "it owns %d objects", len(owned))
	}
	return err
}

// checkMemberships checks that the runtime role is not a member of a more privileged role.
func (d *doctor) checkMemberships(ctx context.Context, role string) error {
	above, err := d.queryStrings(ctx, `SELECT r.rolname::text FROM pg_catalog.pg_roles AS r
		WHERE r.rolname <> $1 AND pg_has_role($1, r.oid, 'MEMBER') AND (r.rolsuper OR r.rolbypassrls
			OR r.oid = (SELECT nspowner FROM pg_catalog.pg_namespace WHERE nspname = 'loopx_control_plane')
			OR EXISTS (SELECT 1 FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
				WHERE n.nspname = 'loopx_control_plane' AND c.relname = 'loopx_migrate_fences' AND has_table_privilege(r.oid, c.oid, 'UPDATE'))
			OR EXISTS (SELECT 1 FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace
				WHERE n.nspname = 'loopx_control_plane' AND p.proname = 'loopx_migrate_turn' AND has_function_privilege(r.oid, p.oid, 'EXECUTE')))`, role)
	if err == nil {
		d.addCheck("runtime_memberships", len(above) == 0, "REVOKE these roles from it", "it can act as: %s", strings.Join(above, ", "))
	}
	return err
}

// grantedFunctionsQuery lists the functions that pg install would revoke from a runtime role.
const grantedFunctionsQuery = `SELECT p.proname::text FROM pg_catalog.pg_proc AS p, aclexplode(p.proacl) AS acl
	WHERE ` + isRestrictedFunction + ` AND acl.grantor = p.proowner AND pg_get_userbyid(acl.grantee) = $1`

// privilegeSource is PUBLIC or a group through which the role $1 has p.privilege on the table c, or else empty.
const privilegeSource = `CASE WHEN has_table_privilege('public', c.oid, p.privilege) THEN 'PUBLIC' ELSE coalesce((
	SELECT min(pg_get_userbyid(m.roleid)::text) FROM pg_catalog.pg_auth_members AS m
	WHERE pg_get_userbyid(m.member) = $1::name AND pg_has_role(m.member, m.roleid, 'USAGE')
		AND has_table_privilege(m.roleid, c.oid, p.privilege)), '') END`

func (d *doctor) checkExcessPrivileges(ctx context.Context, role string) error {
	var excess, inheritedFrom []string
	var table, privilege, source string
	err := d.forEachRow(ctx, []any{&table, &privilege, &source}, func() {
		if !strings.Contains(" "+allowedRuntimePrivileges[table]+" ", " "+privilege+" ") {
			excess = append(excess, privilege+" on "+table)
			if source != "" && !slices.Contains(inheritedFrom, source) {
				inheritedFrom = append(inheritedFrom, source)
			}
		}
	}, `SELECT c.relname::text, p.privilege, `+privilegeSource+` FROM pg_catalog.pg_class AS c
		JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
		CROSS JOIN unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'REFERENCES', 'TRIGGER']) AS p (privilege)
		WHERE n.nspname = 'loopx_control_plane' AND c.relkind IN ('r', 'p') AND has_table_privilege($1, c.oid, p.privilege)`, role)
	if err != nil {
		return err
	}
	functions, err := d.queryStrings(ctx, grantedFunctionsQuery, role)
	if err != nil {
		return err
	}
	if len(functions) > 0 {
		excess = append(excess, "EXECUTE on "+human.Count(len(functions), "function"))
	}
	d.addExcessPrivilegesCheck(excess, inheritedFrom)
	var creates bool
	err = d.conn.QueryRow(ctx, `SELECT coalesce(bool_or(has_schema_privilege($1, oid, 'CREATE')), FALSE) FROM pg_catalog.pg_namespace
		WHERE nspname = 'loopx_control_plane'`, role).Scan(&creates)
	d.addCheck("runtime_no_create", !creates, "REVOKE CREATE ON SCHEMA loopx_control_plane", "it may create objects in the schema: %t", creates)
	return err
}

var functionPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)CREATE OR REPLACE FUNCTION loopx_control_plane\.(\w+)\(.*? AS \$\$(.*?)\$\$`)
})

// earlierBringBack is the hash of loopx_migrate_bring_back as releases up to 0.9.0 installed it. It fails only on
// a table with a computed column, so other databases need no new installation.
const earlierBringBack = "28f633a350816f3e26e4fd7d16dbcddfd2538f43674296f5d34f4d9f3e9c635a"

const computedColumnsQuery = `SELECT a.attname::text FROM pg_catalog.pg_attribute AS a JOIN pg_catalog.pg_class AS c ON c.oid = a.attrelid
	WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND starts_with(c.relname::text, 'authority_')
		AND NOT a.attisdropped AND (a.attgenerated <> '' OR a.attidentity = 'a')`

// checkFunctionsAndTriggers checks that this tool's functions and triggers are installed and unchanged.
func (d *doctor) checkFunctionsAndTriggers(ctx context.Context) error {
	want := map[string]string{}
	for _, match := range functionPattern().FindAllStringSubmatch(bindSQL+trailSQL+migrateSQL+hostsSQL, -1) {
		want[match[1]] = hashFunctionBody(match[2])
	}
	computed, err := d.queryStrings(ctx, computedColumnsQuery)
	if err != nil {
		return err
	}
	right, wrong := 0, []string{}
	var name, text string
	var guarded bool
	err = d.forEachRow(ctx, []any{&name, &text, &guarded}, func() {
		hash := hashFunctionBody(text)
		stillServes := name == "loopx_migrate_bring_back" && hash == earlierBringBack && len(computed) == 0
		if guarded && (hash == want[name] || stillServes) {
			right++
			return
		}
		wrong = append(wrong, name)
	}, `SELECT p.proname::text, p.prosrc, p.prosecdef AND coalesce(p.proconfig @> ARRAY['search_path=pg_catalog, pg_temp'], FALSE)
			AND has_function_privilege('public', p.oid, 'EXECUTE') = (p.proname = 'loopx_migrate_bound')
		FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace
		WHERE n.nspname = 'loopx_control_plane' AND p.proname LIKE 'loopx\_migrate\_%'`)
	if err != nil {
		return err
	}
	d.addInstallCheck("functions", right == len(want) && len(wrong) == 0, "",
		"%d of %d are unchanged, others: %v", right, len(want), wrong)
	var found triggers
	if err := d.conn.QueryRow(ctx, triggersQuery).Scan(found.scanTargets()...); err != nil {
		return err
	}
	if found.check() == nil && d.format == FormatV1 && !found.coverCheckpoints {
		d.addNote("triggers", d.adviseInstall(), "LoopX has added "+checkpointsTable+", which has none yet")
	} else {
		d.addInstallCheck("triggers", found.check() == nil, "",
			"there must be %d triggers, enabled ALWAYS", found.required())
	}
	refuses, err := d.queryStrings(ctx, `SELECT t.tgname::text FROM pg_catalog.pg_trigger AS t
		WHERE t.tgrelid = to_regclass('loopx_control_plane.authority_commits') AND t.tgname = 'loopx_migrate_refuse_lost' AND t.tgenabled = 'A'`)
	d.addInstallCheck("lost_operations", len(refuses) == 1, "",
		"a retry of an operation whose commit was lost is refused: %t", len(refuses) == 1)
	return err
}

// operatorFunctions are the functions that an operator role needs.
var operatorFunctions = []string{"loopx_migrate_lead", "loopx_migrate_turn", "loopx_migrate_claim", "loopx_migrate_adopt",
	"loopx_migrate_set_aside", "loopx_migrate_bring_back", "loopx_migrate_answered", "loopx_migrate_log", "loopx_migrate_reserve",
	"loopx_migrate_tenants"}

// checkRequiredPrivileges checks that both roles have the privileges that they need, so that a missing
// one is not first discovered while the Goal is fenced.
func (d *doctor) checkRequiredPrivileges(ctx context.Context) error {
	for i, role := range []string{d.options.Runtime, d.options.Operator} {
		if role == "" {
			continue
		}
		name, operates := []string{"runtime_rights", "operator_rights"}[i], i == 1
		lacks, err := d.queryStrings(ctx, `SELECT r.what FROM pg_catalog.pg_roles AS o, LATERAL (
			SELECT p.privilege || ' on the database' AS what, has_database_privilege(o.oid, current_database(), p.privilege) AS has
				FROM unnest(ARRAY['CONNECT', 'TEMPORARY']) AS p (privilege) WHERE p.privilege = 'CONNECT' OR $2
			UNION ALL SELECT 'USAGE on the schema', has_schema_privilege(o.oid, to_regnamespace('loopx_control_plane')::oid, 'USAGE')
			UNION ALL SELECT p.privilege || ' on ' || c.relname, has_any_column_privilege(o.oid, c.oid, p.privilege)
				FROM pg_catalog.pg_class AS c CROSS JOIN unnest(ARRAY['SELECT', 'INSERT', 'UPDATE']) AS p (privilege)
				WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind IN ('r', 'p') AND NOT c.relispartition
					AND (c.relname LIKE 'authority%' OR $2 AND c.relname ~ 'quarantine|outcomes|lost')
					AND (p.privilege = 'SELECT' OR p.privilege = 'INSERT' AND c.relname LIKE 'authority%' AND c.relname <> 'authority_store_metadata'
						OR p.privilege = 'UPDATE' AND c.relname = 'authority_heads')
			UNION ALL SELECT 'EXECUTE on ' || f.proname, has_function_privilege(o.oid, f.oid, 'EXECUTE') FROM pg_catalog.pg_proc AS f
				WHERE f.pronamespace = to_regnamespace('loopx_control_plane') AND $2 AND f.proname = ANY ($3)
			) AS r WHERE o.rolname = $1 AND NOT r.has ORDER BY 1`, role, operates, operatorFunctions)
		if err != nil {
			return err
		}
		if len(lacks) == 0 {
			d.addCheck(name, true, "", "%s has what it needs", role)
			continue
		}
		said := role + " lacks: " + strings.Join(lacks, ", ")
		// The owner of the tables need not own the database, and pg install then grants nothing on it.
		grants, err := d.queryStrings(ctx, `SELECT format('as %s, run GRANT %s ON DATABASE %I TO %I',
				d.datdba::regrole, string_agg(p, ', ' ORDER BY p), d.datname, o.rolname)
			FROM pg_catalog.pg_database AS d, pg_catalog.pg_roles AS o, unnest(ARRAY['CONNECT', 'TEMPORARY']) AS p
			WHERE d.datname = current_database() AND o.rolname = $1 AND (p = 'CONNECT' OR $2)
				AND NOT has_database_privilege(o.oid, d.oid, p)
			GROUP BY d.datdba, d.datname, o.rolname HAVING count(*) = $3`, role, operates, int64(len(lacks)))
		switch {
		case err != nil:
			return err
		case len(grants) > 0: // nothing else is missing
			d.addCheck(name, false, grants[0], "%s", said)
		default:
			d.addInstallCheck(name, false, " with this role", "%s", said)
		}
	}
	return nil
}

func (d *doctor) addExcessPrivilegesCheck(excess, inheritedFrom []string) {
	const name, detail = "runtime_privileges", "more than it needs: %s"
	ok := len(excess) == 0
	found := cmp.Or(strings.Join(excess, ", "), "nothing")
	switch {
	case !d.hasPassed("runtime_memberships"):
		const fix = "REVOKE its memberships first, since pg install leaves inherited privileges"
		d.addCheck(name, ok, fix, detail, found)
	case len(inheritedFrom) > 0:
		fix := "REVOKE the membership or grant by which it inherits them from " + strings.Join(inheritedFrom, ", ") +
			"; pg install leaves inherited privileges"
		d.addCheck(name, ok, fix, detail, found)
	default:
		d.addInstallCheck(name, ok, ", which revokes them", detail, found)
	}
}
