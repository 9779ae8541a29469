package pgstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// Check is the result of one of Doctor's checks.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
	Fix    string `json:"fix,omitempty"`  // what to do when it is not OK; advice when it is
	Role   string `json:"role,omitempty"` // the role that can apply Fix, if the connecting one cannot

	// NeedsInstall is set for a failed check that Install repairs. InstallFormat is the format to give it, which is
	// empty if the database has LoopX's tables already.
	NeedsInstall  bool             `json:"-"`
	InstallFormat authority.Format `json:"-"`
}

// Checkup is the results of all of Doctor's checks, in a fixed order.
type Checkup []Check

// OK reports whether every check passed.
func (c Checkup) OK() bool { return !slices.ContainsFunc(c, func(one Check) bool { return !one.OK }) }

// DoctorOptions says which roles and clock Doctor checks.
type DoctorOptions struct {
	// Runtime is the role LoopX connects as. If it is empty, only the rights of the connecting role are checked.
	Runtime string
	// Operator is the role this tool connects as. If it is empty, the connecting role is checked if it is one.
	Operator string
	// Now is the clock that the server's is compared with; nil is time.Now.
	Now func() time.Time
}

// Doctor examines a database in a READ ONLY transaction, and reports anything that would break the
// guarantees of LoopX or this tool. It returns an error only if the server cannot be queried. Anything
// missing or wrong is a failed Check.
func Doctor(ctx context.Context, server Server, o DoctorOptions) (Checkup, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	d := &doctor{options: o, namedRuntime: o.Runtime}
	err := d.run(ctx, server)
	return d.checks, wrapStoreError("doctor", "", err, defaultReadError)
}

type doctor struct {
	options DoctorOptions
	conn    *pgx.Conn
	checks  Checkup
	format  authority.Format // of LoopX's tables; empty if there are none
	tables  []string         // LoopX's tables that hold tenant data
	// namedRuntime is the runtime role that the caller gave. options.Runtime defaults to the connecting role.
	namedRuntime string
	// halfDemoted are the roles that have a runtime role's privileges on the tables, and can alter fences all the same.
	halfDemoted []string
	whyStandby  diagnosis.Cause // applies only if the server is one
}

func (d *doctor) run(ctx context.Context, server Server) error {
	l, conn, err := dial(ctx, server)
	if err != nil {
		return err
	}
	d.conn, d.whyStandby = conn, l.diagnoseStandby(ctx, conn)
	defer d.conn.Close(context.WithoutCancel(ctx))
	ctx, cancel := context.WithTimeout(ctx, 2*answerWait)
	defer cancel()
	if err := requireVersion(ctx, conn); err != nil {
		return err // the other checks would expect the objects of the wrong release
	}
	if err := d.detectPooler(ctx, l); err != nil {
		return err
	}
	if _, err := d.conn.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"); err != nil {
		return err
	}
	for _, look := range []func(context.Context) error{
		d.checkServerSettings, d.checkClock, d.checkSchema, d.checkRowSecurity, d.checkRuntimeRole, d.checkWhoCanFence,
		d.checkFunctionsAndTriggers, d.checkIsOriginal, d.checkRequiredPrivileges, d.checkBindings, d.checkTableDefinitions,
		d.checkFunctionsOwnTables, d.noteFunctionsOfOtherOwner, d.notePublications, d.nameOwnerInFixes,
	} {
		if err := look(ctx); err != nil {
			return err
		}
	}
	_, err = d.conn.Exec(ctx, "ROLLBACK") // or a pooler would have to clean up the open transaction
	return err
}

// formatToInstall returns format v1 for a database without LoopX's tables, and otherwise "".
func (d *doctor) formatToInstall() authority.Format {
	if d.format == "" {
		return FormatV1
	}
	return ""
}

func (d *doctor) adviseInstall() string {
	if d.formatToInstall() == FormatV1 {
		return "run pg install --store-format v1"
	}
	return "run pg install"
}

// addInstallCheck adds a check that pg install repairs. how continues the advice to run that command.
func (d *doctor) addInstallCheck(name string, ok bool, how, detail string, args ...any) {
	d.addCheck(name, ok, d.adviseInstall()+how, detail, args...)
	if !ok {
		added := &d.checks[len(d.checks)-1]
		added.NeedsInstall = true
		added.InstallFormat = d.formatToInstall()
	}
}

func (d *doctor) addCheck(name string, ok bool, fix, detail string, args ...any) {
	c := Check{Name: name, OK: ok, Detail: fmt.Sprintf(detail, args...)}
	if !ok {
		c.Fix = fix
	}
	d.checks = append(d.checks, c)
}

// queryStrings returns the values of a query's only column.
func (d *doctor) queryStrings(ctx context.Context, query string, args ...any) ([]string, error) {
	rows, err := d.conn.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// forEachRow scans each row of a query into dest, and then calls see.
func (d *doctor) forEachRow(ctx context.Context, dest []any, see func(), query string, args ...any) error {
	rows, err := d.conn.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	_, err = pgx.ForEachRow(rows, dest, func() error { see(); return nil })
	return err
}

// detectPooler reports whether the connection goes through a pooler. It does if the backend's process id
// differs from the one announced at connection time. If a second connection reaches the same backend, the
// pooler is in transaction mode. Both modes work, since this package keeps no state between transactions.
func (d *doctor) detectPooler(ctx context.Context, l *txRunner) error {
	var first, second uint32
	if err := d.conn.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&first); err != nil {
		return err
	}
	other, err := l.connect(ctx)
	if err != nil {
		return err
	}
	defer other.Close(context.WithoutCancel(ctx))
	if err := other.QueryRow(ctx, "SELECT pg_backend_pid()").Scan(&second); err != nil {
		return err
	}
	switch {
	case first == second:
		d.addCheck("pooler", true, "", "there is a pooler in transaction mode before the server")
	case first != d.conn.PgConn().PID():
		d.addCheck("pooler", true, "", "there is a pooler before the server")
	default:
		d.addCheck("pooler", true, "", "connected to the server itself")
	}
	return nil
}

// minServerVersion is the first major version of PostgreSQL that has the features that the schema uses.
const minServerVersion = 14

func (d *doctor) checkServerSettings(ctx context.Context) error {
	settings := map[string]string{}
	var name, value string
	err := d.forEachRow(ctx, []any{&name, &value}, func() { settings[name] = value },
		`SELECT name, setting FROM pg_catalog.pg_settings WHERE name IN ('server_version', 'server_version_num',
		'server_encoding', 'default_transaction_isolation', 'fsync', 'full_page_writes', 'synchronous_commit', 'search_path',
		'default_transaction_read_only', 'neon.timeline_id')`)
	if err != nil {
		return err
	}
	major := 0
	_, _ = fmt.Sscanf(settings["server_version_num"], "%d", &major) // if it is not a number, major stays 0 and the check fails
	d.addCheck("server_version", major/10000 >= minServerVersion, "use PostgreSQL 14 or later", "PostgreSQL %s", settings["server_version"])
	d.addCheck("encoding", settings["server_encoding"] == "UTF8", "create the database with ENCODING 'UTF8'", "the database is %s", settings["server_encoding"])
	isolation := settings["default_transaction_isolation"]
	d.addCheck("isolation", isolation != "serializable", "set default_transaction_isolation to read committed for LoopX's role",
		"transactions that name none are %s", isolation)
	for _, name := range []string{"fsync", "full_page_writes", "synchronous_commit"} {
		if name != "synchronous_commit" && settings["neon.timeline_id"] != "" {
			d.addCheck(name, true, "", "%s is %s; on Neon the storage service makes commits durable", name, settings[name])
			continue
		}
		d.addCheck(name, settings[name] != "off" && settings[name] != "local", "set it to on", "%s is %s", name, settings[name])
	}
	d.addCheck("search_path", !strings.Contains(settings["search_path"], "loopx_control_plane"), "remove loopx_control_plane from search_path",
		"search_path is %s; every name is qualified", settings["search_path"])
	var standby bool
	if err := d.conn.QueryRow(ctx, "SELECT pg_is_in_recovery()").Scan(&standby); err != nil {
		return err
	}
	if !standby && settings["default_transaction_read_only"] == "on" {
		d.addCheck("primary", false, "set default_transaction_read_only to off", "transactions are read-only by default")
		return nil
	}
	found := fmt.Sprint("the server is in recovery: ", standby)
	if d.whyStandby != diagnosis.Standby {
		found = d.whyStandby.What
	}
	d.addCheck("primary", !standby, d.whyStandby.Remedy, "%s", found)
	return nil
}

// maxClockSkew is how far the clocks may differ. Lease expiry is decided to the second.
const maxClockSkew = 5 * time.Second

func (d *doctor) checkClock(ctx context.Context) error {
	var there time.Time
	before := d.options.Now()
	if err := d.conn.QueryRow(ctx, "SELECT clock_timestamp()").Scan(&there); err != nil {
		return err
	}
	after := d.options.Now()
	apart := there.Sub(before.Add(after.Sub(before) / 2)).Abs()
	d.addCheck("clock", apart <= maxClockSkew+after.Sub(before), "synchronize both clocks with NTP", "the clocks are %s apart", apart.Round(time.Millisecond))
	return nil
}

var tenantTables = []string{"authority_commits", "authority_events", "authority_heads", "authority_receipts"}

func (d *doctor) checkSchema(ctx context.Context) error {
	if err := d.conn.QueryRow(ctx, tablesFormatQuery).Scan(&d.format); err != nil {
		return err
	}
	d.tables = tenantTables
	if d.format == FormatV1 {
		d.tables = append([]string{checkpointsTable}, tenantTables...)
	}
	found, err := d.queryStrings(ctx, `SELECT c.relname::text FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
		WHERE n.nspname = 'loopx_control_plane' AND c.relkind IN ('r', 'p') AND c.relname = ANY ($1) ORDER BY 1`, append(d.tables, "authority_store_metadata"))
	if err != nil {
		return err
	}
	d.addInstallCheck("schema", len(found) == len(d.tables)+1, "",
		"%d of %d tables of LoopX are there", len(found), len(d.tables)+1)
	if len(found) <= len(d.tables) {
		return nil
	}
	// Test the privilege first, so that a role without it gets a failed check instead of an error.
	readable, err := d.queryStrings(ctx, "SELECT 'yes' WHERE has_table_privilege('loopx_control_plane.authority_store_metadata', 'SELECT')")
	if err != nil || len(readable) == 0 {
		d.addInstallCheck("metadata", false, " with this role", "the metadata cannot be read")
		return err
	}
	identities, err := d.queryStrings(ctx, "SELECT store_identity FROM loopx_control_plane.authority_store_metadata WHERE singleton AND schema_version = ANY ($1)", slices.Collect(maps.Keys(formats)))
	ok := len(identities) == 1 && authority.Identity(identities[0]).Valid(authority.KindPostgreSQL)
	d.addInstallCheck("metadata", ok, "", "identity %s", strings.Join(identities, ", "))
	return err
}

// checkTableDefinitions reports the changes to LoopX's tables that hold a migration. Added objects pass, since their
// hold can be accepted.
func (d *doctor) checkTableDefinitions(ctx context.Context) error {
	var text []byte
	if err := d.conn.QueryRow(ctx, catalogQuery).Scan(&text); err != nil {
		return err
	}
	var tables catalog
	if err := json.Unmarshal(text, &tables); err != nil || len(tables) == 0 {
		return err
	}
	added, err := d.queryStrings(ctx, "SELECT name FROM ("+foreignObjectsQuery+") AS f (name) ORDER BY 1")
	if err != nil {
		return err
	}
	var changed, remedies []string
	for _, f := range tables.findChanges() {
		if f.Code == findingExtraObject {
			added = append(added, f.Field)
			continue
		}
		changed = append(changed, f.Field)
		remedies = append(remedies, f.Field+": "+f.Detail)
	}
	d.addCheck("table_definitions", len(changed) == 0, strings.Join(remedies, ". "),
		"changes that can lose or refuse commits: %s", cmp.Or(strings.Join(changed, ", "), "none"))
	if len(added) > 0 {
		d.addNote("foreign_objects", "drop them, or accept the hold foreign_object",
			"a migration asks you to accept: "+strings.Join(added, ", "))
	}
	return nil
}

// policyText is the expression of LoopX's policies, as the server prints it.
const policyText = "(tenant_id = current_setting('loopx.tenant_id'::text, true))"

func (d *doctor) checkRowSecurity(ctx context.Context) error {
	forced, err := d.queryStrings(ctx, `SELECT c.relname::text FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
		WHERE n.nspname = 'loopx_control_plane' AND c.relrowsecurity AND c.relforcerowsecurity AND c.relname = ANY ($1) ORDER BY 1`, d.tables)
	if err != nil {
		return err
	}
	d.addInstallCheck("row_security_forced", len(forced) == len(d.tables), "",
		"forced on %s", strings.Join(forced, ", "))
	right, wrong := 0, []string{}
	var table, policy, kind, using, check string
	err = d.forEachRow(ctx, []any{&table, &policy, &kind, &using, &check}, func() {
		if policy == table+"_tenant_scope" && kind == "PERMISSIVE ALL public" && using == policyText && check == policyText {
			right++
			return
		}
		if policy != bindingPolicyName || kind != "RESTRICTIVE ALL public" || using != bindingPolicyText || check != bindingPolicyText {
			wrong = append(wrong, policy)
		}
	}, `SELECT tablename::text, policyname::text, permissive || ' ' || cmd || ' ' || array_to_string(roles, ','), qual, coalesce(with_check, '')
		FROM pg_catalog.pg_policies WHERE schemaname = 'loopx_control_plane' AND tablename = ANY ($1)`, d.tables)
	d.addInstallCheck("row_security_policies", right == len(d.tables) && len(wrong) == 0, " and drop other policies",
		"%d tenant policies as they should be, others: %v", right, wrong)
	return err
}
