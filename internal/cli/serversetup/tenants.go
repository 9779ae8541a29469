package serversetup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
)

// ListTenants returns the tenants that have writable Goals, the one with the most first. Only the owner of the tables
// can see them, and any other role gets none.
func (e *Examiner) ListTenants(ctx context.Context, url string) []string {
	rows, _ := pgstore.Goals(ctx, pgstore.Server{DSN: url}) // a new database has no tables yet
	counts := map[string]int{}
	for _, row := range rows {
		if row.State == pgstore.FenceOpen {
			counts[row.Tenant]++
		}
	}
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b))
	})
}
