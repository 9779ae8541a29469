package pgstore

import (
	"context"
	_ "embed" // SQL, to be read as such
	"errors"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed sql/unused.sql
var unusedSQL string

//go:embed sql/uninstall.sql
var uninstallSQL string

const (
	// ReasonInUse: a fence, a candidate or the quarantine still needs this tool's objects.
	ReasonInUse authority.Reason = "loopx_migrate_in_use"
	// ReasonNotOwner: the role neither owns the tables nor is a superuser.
	ReasonNotOwner authority.Reason = "owner_required"
)

// UninstallPlan returns the plan that removes this tool's objects from a database. It waits for running
// commits to end, and keeps fences from changing meanwhile. LoopX's tables and rows are not changed.
func UninstallPlan() Plan {
	return Plan{Title: "uninstall", SQL: []string{
		"SELECT pg_advisory_xact_lock(5522768808912313930), pg_advisory_xact_lock(5522768808912313929);\n", unusedSQL, uninstallSQL,
	}}
}

// Uninstall runs UninstallPlan. It must run as the owner of the tables (ReasonNotOwner). It is refused
// while any Goal is fenced, a candidate or in quarantine (ReasonInUse, with their number). A table that
// stays locked for LockWait is ReasonLockTimeout. It does nothing if nothing is installed.
func Uninstall(ctx context.Context, server Server) error {
	return runAsOwner(ctx, server, "uninstall", UninstallPlan().SQL)
}

// CheckUninstall refuses what Uninstall would refuse now. It locks and changes nothing.
func CheckUninstall(ctx context.Context, server Server) error {
	return runAsOwner(ctx, server, "check uninstall", []string{"SET TRANSACTION READ ONLY", unusedSQL})
}

func runAsOwner(ctx context.Context, server Server, label string, scripts []string) error {
	server.setDefaults()
	err := runAdminTransaction(ctx, server, label, func(ctx context.Context, conn *pgx.Conn) error {
		if err := requireTableOwner(ctx, conn); err != nil {
			return err
		}
		// Limit the wait: LoopX's statements queue behind a session that waits for a table lock.
		if _, err := conn.Exec(ctx, "SELECT set_config('lock_timeout', $1, TRUE)", strconv.FormatInt(server.LockWait.Milliseconds(), 10)); err != nil {
			return err
		}
		for _, script := range scripts {
			if _, err := conn.PgConn().Exec(ctx, script).ReadAll(); err != nil {
				return translateUninstallError(err)
			}
		}
		return nil
	})
	return wrapStoreError("uninstall", "", translateAdminCommitError(err), defaultWriteError)
}

// requireTableOwner refuses a role that does not own every table of LoopX's schema. Row-level security
// would show such a role only some of the rows, which would be mistaken for all of them.
func requireTableOwner(ctx context.Context, conn *pgx.Conn) error {
	var all bool
	err := conn.QueryRow(ctx, `SELECT coalesce(bool_and(pg_has_role(c.relowner, 'USAGE')), TRUE) FROM pg_catalog.pg_class AS c
		WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind IN ('r', 'p')`).Scan(&all)
	if err == nil && !all {
		return refuse(authority.ClassFailed, ReasonNotOwner,
			"this needs access to all tenants, which only the owner of the tables or a superuser has; connect as that role").Field("role")
	}
	return err
}

// translateUninstallError turns the scripts' "in use" error and a lock time-out into refusals.
func translateUninstallError(err error) error {
	server, is := errors.AsType[*pgconn.PgError](err)
	if !is {
		return err
	}
	if found, ours := strings.CutPrefix(server.Message, string(ReasonInUse)+":"); ours {
		return refuse(authority.ClassFailed, ReasonInUse, found).Field("loopx_migrate_fences")
	}
	if server.Code == codeLockTimeout {
		return refuse(authority.ClassFailed, authority.ReasonLockTimeout, "a table stayed locked for too long").Because(err)
	}
	return err
}
