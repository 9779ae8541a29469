package pgstore

import (
	"context"
	_ "embed" // the schema is SQL, to be read as such
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed sql/bind.sql
var bindSQL string

// ReasonBound: the role is bound to tenants other than the requested one.
const ReasonBound authority.Reason = "tenant_not_bound"

// Binding restricts a role to a tenant. A role without bindings may use every tenant.
type Binding struct {
	Role   string // the login role
	Tenant string
}

// String formats the binding as on the command line: ROLE=TENANT.
func (b Binding) String() string { return b.Role + "=" + b.Tenant }

func (b Binding) check() error {
	if err := checkRole(b.Role); err != nil {
		return err
	}
	return checkTenant(b.Tenant)
}

// bindingSQL returns the statements that add and remove bindings. The cast to regrole fails for a role
// that does not exist. Otherwise a typo would bind a nonexistent role, and leave the intended one
// unrestricted.
func bindingSQL(bind, unbind []Binding) string {
	var b strings.Builder
	for _, one := range bind {
		fmt.Fprintf(&b, `INSERT INTO loopx_control_plane.loopx_migrate_bindings (role, tenant_id)
    SELECT r.rolname, %s FROM pg_catalog.pg_roles AS r WHERE r.oid = '%s'::regrole ON CONFLICT DO NOTHING;
`, quoteLiteral(one.Tenant), quoteIdentifier(one.Role))
	}
	if len(unbind) > 0 {
		b.WriteString("-- A role whose last binding goes may name every tenant again.\n")
	}
	for _, one := range unbind {
		fmt.Fprintf(&b, "DELETE FROM loopx_control_plane.loopx_migrate_bindings WHERE role = '%s' AND tenant_id = %s;\n", one.Role, quoteLiteral(one.Tenant))
	}
	return b.String()
}

// quoteLiteral returns text as an SQL string literal that is valid whatever standard_conforming_strings is set to.
func quoteLiteral(text string) string {
	return "E'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(text) + "'"
}

// The name of the policy that enforces bindings, and its expression as the server prints it.
const (
	bindingPolicyName = "loopx_migrate_bound"
	bindingPolicyText = "COALESCE((tenant_id = ANY (( SELECT loopx_control_plane.loopx_migrate_bound() AS loopx_migrate_bound)::text[])), true)"
)

// checkBindings checks that every table with tenant data enforces the bindings, and reports which tenants
// the roles are bound to.
func (d *doctor) checkBindings(ctx context.Context) error {
	open, err := d.queryStrings(ctx, `SELECT c.relname::text FROM pg_catalog.pg_class AS c
		JOIN pg_catalog.pg_attribute AS a ON a.attrelid = c.oid AND a.attname = 'tenant_id' AND NOT a.attisdropped
		WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind IN ('r', 'p') AND NOT c.relispartition
			AND c.relname <> 'loopx_migrate_bindings'
			AND NOT (c.relrowsecurity AND EXISTS (SELECT 1 FROM pg_catalog.pg_policies AS p WHERE p.schemaname = 'loopx_control_plane'
				AND p.tablename = c.relname AND p.policyname = $1 AND p.permissive = 'RESTRICTIVE' AND p.cmd = 'ALL' AND p.roles = '{public}'
				AND p.qual = $2 AND p.with_check = $2)) ORDER BY 1`, bindingPolicyName, bindingPolicyText)
	if err != nil {
		return err
	}
	d.addInstallCheck("row_security_bound", len(open) == 0, "",
		"tables that do not restrict bound roles to their tenants: %s", strings.Join(open, ", "))
	readable, err := d.queryStrings(ctx, `SELECT 'yes' WHERE has_table_privilege(to_regclass('loopx_control_plane.loopx_migrate_bindings'), 'SELECT')
		AND to_regproc('loopx_control_plane.loopx_migrate_bound') IS NOT NULL`)
	if err != nil {
		return err
	}
	for i, role := range []string{d.options.Runtime, d.options.Operator} {
		name := []string{"runtime_tenants", "operator_tenants"}[i]
		switch {
		case role == "":
		case len(readable) == 0:
			d.addInstallCheck(name, false, " with the role that you connect as",
				"what %s is bound to cannot be read", role)
		default:
			if err := d.checkTenantsOfRole(ctx, name, role); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTenantsOfRole reports which tenants a role is bound to. The check fails if the role is bound but
// can bypass row-level security.
func (d *doctor) checkTenantsOfRole(ctx context.Context, name, role string) error {
	tenants, err := d.queryStrings(ctx, "SELECT tenant_id FROM loopx_control_plane.loopx_migrate_bindings WHERE role = $1 ORDER BY 1", role)
	if err != nil {
		return err
	}
	if len(tenants) == 0 {
		hidden, err := d.queryStrings(ctx, "SELECT session_user::text WHERE session_user <> $1 AND loopx_control_plane.loopx_migrate_bound() IS NOT NULL", role)
		if len(hidden) > 0 {
			d.addCheck(name, true, "", "what %s is bound to is not shown to %s, which is bound itself", role, hidden[0])
		} else if err == nil {
			d.addCheck(name, true, "", "%s is not bound: it may name every tenant", role)
		}
		return err
	}
	free, err := d.queryStrings(ctx, `SELECT r.rolname::text FROM pg_catalog.pg_roles AS r, pg_catalog.pg_roles AS o WHERE o.rolname = $1
		AND pg_has_role(o.oid, r.oid, 'MEMBER') AND (r.rolsuper OR r.rolbypassrls
			OR r.oid = (SELECT relowner FROM pg_catalog.pg_class WHERE oid = to_regclass('loopx_control_plane.loopx_migrate_bindings'))) ORDER BY 1`, role)
	d.addCheck(name, len(free) == 0, "bind a role that is not a superuser, has no BYPASSRLS, does not own the tables and is in no such role",
		"%s is bound to %s; %d roles that it is or may become can bypass row-level security", role, strings.Join(tenants, ", "), len(free))
	return err
}
