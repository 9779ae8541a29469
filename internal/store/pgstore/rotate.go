package pgstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Reasons why a rotation of the identity fails. All but the last are LoopX's own codes.
const (
	// ReasonInvalidIdentity: one of the identities is malformed.
	ReasonInvalidIdentity authority.Reason = "invalid_store_identity"
	// ReasonIdentityUnchanged: the new identity is the old one.
	ReasonIdentityUnchanged authority.Reason = "store_identity_unchanged"
	// ReasonRotationUnknown: whether the identity was rotated is not known.
	ReasonRotationUnknown authority.Reason = "store_identity_rotation_outcome_unknown"
	// ReasonMigrationOpen: the database has a fenced Goal or a candidate.
	ReasonMigrationOpen authority.Reason = "migration_open"
)

// RotatePlan returns the plan that gives a restored database a new identity, so that every revision
// issued before the restore is refused. It writes no row of any Goal.
func RotatePlan(expected, next authority.Identity) (Plan, error) {
	err := checkRotation(expected, next)
	return Plan{Title: "rotate identity", SQL: []string{
		"SELECT pg_advisory_xact_lock(5522768808912313929);\n",
		fmt.Sprintf("UPDATE loopx_control_plane.authority_store_metadata SET store_identity = '%s'\n"+
			"    WHERE singleton = TRUE AND store_identity = '%s';\n", next, expected),
		recordOldIdentitySQL(expected),
	}}, wrapStoreError("rotate", "", err, defaultWriteError)
}

// recordOldIdentitySQL returns SQL that saves the old identity, which selectors and manifests still use.
// It also records the database's current location as its home, since whoever rotates the identity knows
// that it is a copy.
func recordOldIdentitySQL(old authority.Identity) string {
	return fmt.Sprintf(`DO $$ BEGIN
    IF to_regclass('loopx_control_plane.loopx_migrate_home') IS NOT NULL THEN
        INSERT INTO loopx_control_plane.loopx_migrate_identities (store_identity) VALUES ('%s') ON CONFLICT DO NOTHING;
        UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place();
    END IF;
END $$;
`, old)
}

func checkRotation(expected, next authority.Identity) error {
	switch {
	case !expected.Valid(authority.KindPostgreSQL), !next.Valid(authority.KindPostgreSQL):
		return refuse(authority.ClassFailed, ReasonInvalidIdentity, "PostgreSQL store identities must match postgresql:<32 lowercase hex>").Field("store_identity")
	case expected == next:
		return refuse(authority.ClassFailed, ReasonIdentityUnchanged, "PostgreSQL store identity rotation requires a new incarnation").Field("store_identity")
	}
	return nil
}

// RotateIdentity does what RotatePlan describes. It must run as the owner of the metadata, and waits for
// running commits to end. It refuses a database that does not have the expected identity. It also refuses
// one with any fence or candidate (ReasonMigrationOpen, with their number), because that migration's
// manifest holds the old identity. Fences of quarantined Goals do not count.
func RotateIdentity(ctx context.Context, server Server, expected, next authority.Identity) error {
	err := checkRotation(expected, next)
	if err == nil {
		err = runAdminTransaction(ctx, server, "rotate identity", func(ctx context.Context, conn *pgx.Conn) error {
			return rotateIdentity(ctx, conn, expected, next)
		})
	}
	said := translateAdminCommitError(err)
	if class, _ := authority.DraftReason(said); class == authority.ClassAmbiguous {
		said = refuse(class, ReasonRotationUnknown, "it is not known whether the identity was rotated; read it before any retry").Because(err)
	}
	return wrapStoreError("rotate", "", said, defaultWriteError)
}

func rotateIdentity(ctx context.Context, conn *pgx.Conn, expected, next authority.Identity) error {
	if _, err := conn.Exec(ctx, "SELECT pg_advisory_xact_lock(5522768808912313929)"); err != nil {
		return err
	}
	if err := checkIdentity(ctx, conn, expected); err != nil {
		if _, reason := authority.DraftReason(err); reason == ReasonIdentityMismatch {
			return refuse(authority.ClassFailed, reason, "PostgreSQL store identity does not match the expected database incarnation").Field("store_identity")
		}
		return err
	}
	if err := checkNoGoalIsFenced(ctx, conn); err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, recordOldIdentitySQL(expected)); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, "UPDATE loopx_control_plane.authority_store_metadata SET store_identity = $1 WHERE singleton = TRUE", string(next))
	return err
}

// CheckRotateIdentity returns the refusal ReasonMigrationOpen if RotateIdentity would return it now. It locks and
// changes nothing. Only the owner of the tables sees every fence.
func CheckRotateIdentity(ctx context.Context, server Server) error {
	err := runAdminTransaction(ctx, server, "check rotation", checkNoGoalIsFenced)
	return wrapStoreError("rotate", "", err, defaultReadError)
}

const (
	// fencedGoalsQuery counts the candidates, and the fenced Goals that are not in quarantine.
	fencedGoalsQuery = `SELECT count(*) FROM loopx_control_plane.loopx_migrate_fences AS f WHERE f.state <> 'open'
		AND NOT (f.state = 'fenced' AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_quarantine AS q
			WHERE q.tenant_id = f.tenant_id AND q.goal_id = f.goal_id AND q.fence_id = f.fence_id AND q.restored_at IS NULL))`
	// hasLeftCondition limits it to those whose move out of the database has finished.
	hasLeftCondition = ` AND f.state = 'fenced' AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_outcomes AS o
		WHERE o.tenant_id = f.tenant_id AND o.goal_id = f.goal_id AND o.migration_id = split_part(f.fence_id, ':', 2)
			AND o.exit_status = 0 AND o.facts ->> 'authority' IN ('file', 'sqlite'))`
)

func checkNoGoalIsFenced(ctx context.Context, conn *pgx.Conn) error {
	var installed, hasOutcomes bool
	err := conn.QueryRow(ctx, `SELECT to_regclass('loopx_control_plane.loopx_migrate_fences') IS NOT NULL,
		to_regclass('loopx_control_plane.loopx_migrate_outcomes') IS NOT NULL`).Scan(&installed, &hasOutcomes)
	if err != nil || !installed {
		return err
	}
	var fenced, left int64
	if err := conn.QueryRow(ctx, fencedGoalsQuery).Scan(&fenced); err != nil || fenced == 0 {
		return err
	}
	if hasOutcomes { // an early installation has none
		if err := conn.QueryRow(ctx, fencedGoalsQuery+hasLeftCondition).Scan(&left); err != nil {
			return err
		}
	}
	var found []string
	if left > 0 {
		found = append(found, fmt.Sprintf("Goals that have left it (%d)", left))
	}
	if fenced > left {
		found = append(found, fmt.Sprintf("Goals that are being moved or were handed over (%d)", fenced-left))
	}
	return refuse(authority.ClassFailed, ReasonMigrationOpen,
		"the database must keep its identity for the fences of "+strings.Join(found, " and ")).Field("loopx_migrate_fences")
}
