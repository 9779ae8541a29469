package pgstore

import (
	"context"
	"crypto/rand"
	_ "embed" // the schema is SQL, to be read as such
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed sql/loopx.sql
var loopxSQL string

//go:embed sql/migrate.sql
var migrateSQL string

// Plan is SQL for an administrator to review. It runs in one transaction.
type Plan struct {
	Title string
	SQL   []string // scripts, each of one or more statements
}

// Text is the plan as a script that psql would run to the same effect.
func (p Plan) Text() string {
	return "BEGIN;\n" + strings.Join(p.SQL, "\n") + "\nCOMMIT;\n"
}

// Digest identifies the plan by its text.
func (p Plan) Digest() authority.Digest { return authority.DigestOf([]byte(p.Text())) }

// InstallOptions gives the identity, roles and bindings of an installation. Roles that do not exist are
// created. They may log in, and have no password and only the privileges that the plan grants.
type InstallOptions struct {
	// Identity is given to the database if it has none yet.
	Identity authority.Identity
	// Runtime lists the roles LoopX connects as. They read and insert rows and update heads, but cannot
	// change fences, seals or metadata.
	Runtime []string
	// Operators lists the roles this tool connects as. They can also fence Goals, load candidates and use
	// the quarantine. A role in both lists is an operator.
	Operators []string
	// Bind and Unbind add and remove bindings of roles to tenants. Other bindings are kept.
	Bind, Unbind []Binding
	// SameDatabase declares that a database whose location has changed, as after pg_upgrade, is the
	// original and not a copy.
	SameDatabase bool
	// Format is FormatV0 or FormatV1. Existing tables of the other format are refused, and never converted. If it is
	// empty, existing tables keep their format, and new ones get FormatV0.
	Format authority.Format
}

// NewIdentity generates a random identity for a database.
func NewIdentity() authority.Identity {
	var digits [16]byte
	_, _ = rand.Read(digits[:]) // documented never to fail
	return authority.Identity("postgresql:" + hex.EncodeToString(digits[:]))
}

// roleNamePattern excludes names that would need careful quoting in a script that is run by hand.
var roleNamePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_$-]{0,62}$`)
})

// InstallPlan returns the complete installation: LoopX's schema, this tool's objects, and the roles with
// their privileges. Every statement is idempotent.
func InstallPlan(o InstallOptions) (Plan, error) {
	plan := Plan{Title: "install"}
	if !o.Identity.Valid(authority.KindPostgreSQL) {
		return plan, wrapStoreError("install", "", violation("PostgreSQL store identity must match postgresql:<32 lowercase hex>").Field("store_identity"), defaultWriteError)
	}
	for _, role := range append(o.Runtime[:len(o.Runtime):len(o.Runtime)], o.Operators...) {
		if err := checkRole(role); err != nil {
			return plan, wrapStoreError("install", "", err, defaultWriteError)
		}
	}
	for _, binding := range append(o.Bind[:len(o.Bind):len(o.Bind)], o.Unbind...) {
		if err := binding.check(); err != nil {
			return plan, wrapStoreError("install", "", err, defaultWriteError)
		}
	}
	schema, err := loopxSchemaScripts(o.Format, o.Identity)
	if err != nil {
		return plan, wrapStoreError("install", "", err, defaultWriteError)
	}
	plan.SQL = slices.Concat(schema, []string{bindSQL, trailSQL, migrateSQL, hostsSQL, versionSQL()})
	for _, role := range o.Runtime {
		plan.SQL = append(plan.SQL, roleSQL(role), runtimeGrants(role))
	}
	for _, role := range o.Operators {
		plan.SQL = append(plan.SQL, roleSQL(role), runtimeGrants(role), operatorGrants(role))
		if o.Format == FormatV1 {
			plan.SQL = append(plan.SQL, substituteRole(role, operatorGrantsV1))
		}
	}
	if len(o.Bind)+len(o.Unbind) > 0 {
		plan.SQL = append(plan.SQL, bindingSQL(o.Bind, o.Unbind))
	}
	if o.SameDatabase {
		plan.SQL = append(plan.SQL, "UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place();\n")
	}
	return plan, nil
}

func checkRole(name string) error {
	if roleNamePattern().MatchString(name) {
		return nil
	}
	return refuse(authority.ClassFailed, ReasonDSN, "a role's name must be letters, digits, _, $ and -").Field("role")
}

func metadataSQL(schema string, id authority.Identity) string {
	return fmt.Sprintf(`INSERT INTO loopx_control_plane.authority_store_metadata (singleton, schema_version, store_identity)
    VALUES (TRUE, '%s', '%s') ON CONFLICT (singleton) DO NOTHING;
`, schema, id)
}

func roleSQL(role string) string {
	return fmt.Sprintf(`DO $$ BEGIN
    IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = '%s') THEN
        CREATE ROLE %s LOGIN NOSUPERUSER NOCREATEDB NOCREATEROLE NOREPLICATION NOBYPASSRLS;
    END IF;
END $$;
`, role, quoteIdentifier(role))
}

func quoteIdentifier(name string) string { return pgx.Identifier{name}.Sanitize() }

// isRestrictedFunction is true for a row p of pg_proc that is this tool's, and that agents may not call. Every role
// needs loopx_migrate_bound, because the policies call it.
const isRestrictedFunction = `p.pronamespace = to_regnamespace('loopx_control_plane') AND p.prokind = 'f'
                AND starts_with(p.proname::text, 'loopx_migrate_') AND p.proname <> 'loopx_migrate_bound'`

// runtimeGrants returns the grants that LoopX's statements need, plus read access to the tenant's fences
// and seals. It revokes any other privilege that the role has on these tables and on this tool's functions, as a
// former operator or by the database's default privileges.
func runtimeGrants(role string) string {
	return substituteRole(role, `DO $$ BEGIN EXECUTE format('GRANT CONNECT ON DATABASE %I TO %I', current_database(), '@name'); END $$;
DO $$
DECLARE
    ours regprocedure;
BEGIN
    -- The functions run as the owner of the tables, which must therefore keep its privileges.
    IF (SELECT pg_get_userbyid(relowner) FROM pg_catalog.pg_class WHERE oid = 'loopx_control_plane.loopx_migrate_fences'::regclass) <> '@name' THEN
        REVOKE ALL ON ALL TABLES IN SCHEMA loopx_control_plane FROM @role;
        REVOKE CREATE ON SCHEMA loopx_control_plane FROM @role;
        FOR ours IN SELECT p.oid FROM pg_catalog.pg_proc AS p
                WHERE `+isRestrictedFunction+`
                AND pg_get_userbyid(p.proowner) <> '@name' LOOP
            EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %I', ours, '@name');
        END LOOP;
    END IF;
END $$;
GRANT USAGE ON SCHEMA loopx_control_plane TO @role;
GRANT SELECT ON loopx_control_plane.authority_store_metadata TO @role;
GRANT SELECT, INSERT, UPDATE (provider_revision, cursor, head, updated_at) ON loopx_control_plane.authority_heads TO @role;
GRANT SELECT, INSERT ON loopx_control_plane.authority_commits, loopx_control_plane.authority_events,
    loopx_control_plane.authority_receipts TO @role;
GRANT SELECT ON loopx_control_plane.loopx_migrate_fences, loopx_control_plane.loopx_migrate_seals,
    loopx_control_plane.loopx_migrate_bindings TO @role;
DO $$
DECLARE
    needed regclass;
BEGIN
    IF to_regclass('loopx_control_plane.authority_checkpoints') IS NOT NULL THEN
        GRANT SELECT, INSERT ON loopx_control_plane.authority_checkpoints TO @role;
    END IF;
    FOR needed IN SELECT s.sequence FROM `+defaultSequences+` AS s
            WHERE has_sequence_privilege(s.sequence, 'USAGE WITH GRANT OPTION') LOOP
        EXECUTE format('GRANT USAGE ON SEQUENCE %s TO %I', needed, '@name');
    END LOOP;
END $$;
`)
}

// substituteRole replaces @role in statements with the quoted role, and @name with its plain name.
func substituteRole(role, statements string) string {
	return strings.NewReplacer("@role", quoteIdentifier(role), "@name", role).Replace(statements)
}

func operatorGrants(role string) string {
	return substituteRole(role, `DO $$ BEGIN EXECUTE format('GRANT TEMPORARY ON DATABASE %I TO %I', current_database(), '@name'); END $$;
GRANT SELECT ON loopx_control_plane.loopx_migrate_identities, loopx_control_plane.loopx_migrate_outcomes,
    loopx_control_plane.loopx_migrate_lost, loopx_control_plane.loopx_migrate_quarantine, loopx_control_plane.loopx_migrate_quarantine_heads,
    loopx_control_plane.loopx_migrate_quarantine_commits, loopx_control_plane.loopx_migrate_quarantine_events,
    loopx_control_plane.loopx_migrate_quarantine_receipts, loopx_control_plane.loopx_migrate_quarantine_seals TO @role;
GRANT SELECT, INSERT, DELETE, UPDATE (name) ON loopx_control_plane.loopx_migrate_hosts TO @role;
GRANT EXECUTE ON FUNCTION loopx_control_plane.loopx_migrate_lead, loopx_control_plane.loopx_migrate_turn,
    loopx_control_plane.loopx_migrate_claim, loopx_control_plane.loopx_migrate_adopt,
    loopx_control_plane.loopx_migrate_set_aside, loopx_control_plane.loopx_migrate_bring_back,
    loopx_control_plane.loopx_migrate_answered, loopx_control_plane.loopx_migrate_log,
    loopx_control_plane.loopx_migrate_reserve, loopx_control_plane.loopx_migrate_tenants TO @role;
`)
}

// Install runs InstallPlan as the connecting role, which becomes the owner of the new objects. Like
// LoopX's own installer, it refuses a database with another identity (ReasonIdentityMismatch) and leaves
// it unchanged. It returns the database's identity.
func Install(ctx context.Context, server Server, o InstallOptions) (authority.Identity, error) {
	plan, err := InstallPlan(o)
	if err != nil {
		return "", err
	}
	err = runAdminTransaction(ctx, server, "install", func(ctx context.Context, conn *pgx.Conn) error {
		// One installer at a time: two would fail on each other's catalog rows.
		if _, err := conn.Exec(ctx, "SELECT pg_advisory_xact_lock(5522768808912313930)"); err != nil {
			return err
		}
		if o.Format, err = chooseFormat(ctx, conn, o.Format); err != nil {
			return err
		}
		if plan, err = InstallPlan(o); err != nil {
			return err
		}
		if err := runInstallScripts(ctx, conn, plan); err != nil {
			return err
		}
		return checkIdentity(ctx, conn, o.Identity)
	})
	return o.Identity, wrapStoreError("install", "", translateAdminCommitError(err), defaultWriteError)
}

const createSchemaSQL = "CREATE SCHEMA IF NOT EXISTS loopx_control_plane;"

// runInstallScripts skips createSchemaSQL if the schema exists. That statement would then do nothing, but still need
// the CREATE privilege on the database. It stays in the plan, so that the digest is the same after a first execution.
func runInstallScripts(ctx context.Context, conn *pgx.Conn, plan Plan) error {
	var hasSchema bool
	err := conn.QueryRow(ctx, "SELECT to_regnamespace('loopx_control_plane') IS NOT NULL").Scan(&hasSchema)
	if err != nil {
		return err
	}
	for _, script := range plan.SQL {
		if hasSchema {
			script = strings.Replace(script, "\n"+createSchemaSQL, "", 1)
		}
		if _, err := conn.PgConn().Exec(ctx, script).ReadAll(); err != nil {
			return err
		}
	}
	return nil
}

// checkIdentity locks the metadata row, and fails unless the database has the wanted identity.
func checkIdentity(ctx context.Context, conn *pgx.Conn, want authority.Identity) error {
	var schema, identity string
	err := conn.QueryRow(ctx, "SELECT schema_version, store_identity FROM loopx_control_plane.authority_store_metadata WHERE singleton = TRUE FOR UPDATE").
		Scan(&schema, &identity)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return violation(sentenceMetadata).Field("authority_store_metadata")
	case err != nil:
		return err
	case formats[schema] == "":
		return violation(sentenceMetadata).Field("authority_store_metadata.schema_version")
	case authority.Identity(identity) != want:
		return refuse(authority.ClassFailed, ReasonIdentityMismatch,
			"PostgreSQL store identity does not match the installed database incarnation").Field("authority_store_metadata.store_identity")
	}
	return nil
}

func translateAdminCommitError(err error) error {
	return translateAmbiguousCommit(err,
		"PostgreSQL COMMIT outcome is unknown; check any synchronous standby, and run it again")
}

// translateAmbiguousCommit turns an unanswered COMMIT into a ClassAmbiguous refusal with the given
// detail. It returns other errors unchanged.
func translateAmbiguousCommit(err error, detail string) error {
	unknown, is := errors.AsType[*ambiguousCommitError](err)
	if !is {
		return err
	}
	return refuse(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, detail).Because(unknown)
}

// runAdminTransaction runs work in one transaction on a dedicated connection.
func runAdminTransaction(ctx context.Context, server Server, label string, work func(context.Context, *pgx.Conn) error) error {
	l, conn, err := dial(ctx, server)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	if err := requireVersion(ctx, conn); err != nil {
		return err
	}
	// Limit the idle time: an installation locks whole tables, and LoopX waits for those locks.
	if _, err := conn.Exec(ctx, fmt.Sprintf("BEGIN; SET LOCAL row_security = on; SET LOCAL idle_in_transaction_session_timeout = %d",
		lockedIdleTimeout.Milliseconds())); err != nil {
		return err
	}
	if err := work(ctx, conn); err != nil {
		return l.explainIfAtStandby(ctx, conn, err) // the transaction ends with the connection
	}
	return l.commit(ctx, conn, untagged, label)
}

// hashFunctionBody returns the SHA-256 of an SQL function's source, for comparison with the catalog.
func hashFunctionBody(text string) string {
	return authority.DigestOf([]byte(text)).String()
}
