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

// UninstallPlan takes this tool's objects out of a database, when commits in flight have ended and while no
// fence is turned. LoopX's tables and rows stay as they are.
func UninstallPlan() Plan {
	return Plan{Title: "uninstall", SQL: []string{
		"SELECT pg_advisory_xact_lock(5522768808912313930), pg_advisory_xact_lock(5522768808912313929);\n", unusedSQL, uninstallSQL,
	}}
}

// Uninstall does what UninstallPlan says, as the owner of the tables; any other role is ReasonNotOwner.
// While a place is fenced or holds a candidate, or a Goal is in the quarantine, it is refused (ReasonInUse,
// with how many). A table that stays locked for LockWait is ReasonLockTimeout. Where nothing is installed
// there is nothing to do.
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
		// LoopX waits behind whoever waits for a whole table.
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

// requireTableOwner refuses a role that does not own every table of LoopX's schema: row-level security would show it a
// part of them, and that would pass for the whole.
func requireTableOwner(ctx context.Context, conn *pgx.Conn) error {
	var all bool
	err := conn.QueryRow(ctx, `SELECT coalesce(bool_and(pg_has_role(c.relowner, 'USAGE')), TRUE) FROM pg_catalog.pg_class AS c
		WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind = 'r'`).Scan(&all)
	if err == nil && !all {
		return refuse(authority.ClassFailed, ReasonNotOwner,
			"this needs access to all tenants, which only the owner of the tables or a superuser has; connect as that role").Field("role")
	}
	return err
}

// translateUninstallError turns what the scripts are stopped by into a refusal.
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
