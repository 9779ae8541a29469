package pgstore

import (
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"

	"github.com/jackc/pgx/v5"
)

// Deprecated: Use the names of package authority.
//
//go:fix inline
const (
	ReasonFenceHeld = authority.ReasonFenceHeld
	ReasonFenceID   = authority.ReasonFenceID
)

// Deprecated: Use authority.ReasonDepth.
const FindingDepth = "nesting_too_deep"

// Tenant is the tenant the store was opened for.
//
// Deprecated: Use Options.Tenant.
func (s *Store) Tenant() string { return s.options.Tenant }

// Adopt runs the plan of AdoptPlan, as the owner of the objects.
//
// Deprecated: Use Store.AdoptRows.
func Adopt(ctx context.Context, server Server, tenant, goal string) error {
	err := checkNames(tenant, goal, "")
	if err == nil {
		err = runAdminTransaction(ctx, server, "adopt", func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "SELECT loopx_control_plane.loopx_migrate_adopt($1, $2)", tenant, goal)
			return err
		})
	}
	return wrapStoreError("adopt", goal, translateAdminCommitError(err), defaultWriteError)
}

// AdoptPlan returns the plan that seals a Goal's rows with their current content, including rows that
// LoopX committed before this tool was installed. Their earlier content cannot be verified, and an audit
// reports that.
//
// Deprecated: Use Store.AdoptRows.
func AdoptPlan(tenant, goal string) Plan {
	return Plan{Title: "adopt", SQL: []string{fmt.Sprintf("SELECT loopx_control_plane.loopx_migrate_adopt(%s, %s);\n", quoteLiteral(tenant), quoteLiteral(goal))}}
}
