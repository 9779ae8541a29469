package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

var _ driver.FootprintReader = (*Store)(nil)

// roleTimeoutQuery returns the session's statement_timeout in milliseconds, as it was before this transaction set it.
const roleTimeoutQuery = `SELECT reset_val::bigint FROM pg_catalog.pg_settings WHERE name = 'statement_timeout'`

// storedBytesQuery adds up one column of a table. pg_column_size reads only the length of a long value. 500 bytes
// stand for the other columns, the index entries and a share of the seal.
const storedBytesQuery = `SELECT coalesce(sum(500::bigint + pg_column_size(t.%s)), 0)::bigint
	FROM loopx_control_plane.authority_%s AS t WHERE t.tenant_id = $1 AND t.goal_id = $2`

// Footprint returns the database's format, the approximate room of the Goal's rows outside the quarantine, and the
// role's statement_timeout, which is zero if there is none. It reads no state.
func (s *Store) Footprint(ctx context.Context) (
	format authority.Format, bytes int64, statementTimeout time.Duration, err error,
) {
	var milliseconds int64
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		format, bytes = in.format, 0
		columns := [][2]string{
			{"head", "heads"}, {"projection", "commits"}, {"event", "events"}, {"receipt", "receipts"},
		}
		if format == FormatV1 {
			columns = append(columns, [2]string{"delta", "commits"}, [2]string{"projection", "checkpoints"})
		}
		for _, c := range columns {
			var sum int64
			in.queueScan([]any{&sum}, fmt.Sprintf(storedBytesQuery, c[0], c[1]), in.tenant, in.goal)
			in.queueCheck(func() error {
				bytes += sum
				return nil
			})
		}
		return in.queryRow(ctx, []any{&milliseconds}, roleTimeoutQuery)
	})
	return format, bytes, time.Duration(milliseconds) * time.Millisecond, s.wrapError("glance", err, defaultReadError)
}
