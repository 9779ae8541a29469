package pgstore

import (
	"bytes"
	"context"
	"errors"
	"math"

	"github.com/loopx-project/loopx-migrate/authority"
)

// A server's statement_timeout also runs while the client is not reading. So a history is read in pages, each by a
// statement of its own, and a page is received completely before any of its rows is verified.
const (
	pageBytes = 4 << 20 // a page ends with the row at which its states, events and receipts reach this size
	pageRows  = 512
	unlimited = math.MaxInt64
)

// stateBytesByFormat is the SQL for the size of a row's state, delta and checkpoint. The empty path makes the server
// decompress a value, whose stored size can be a hundredth of what is sent.
var stateBytesByFormat = map[authority.Format]string{
	FormatV0: `pg_column_size(c.projection #> '{}')`,
	FormatV1: `pg_column_size(coalesce(c.projection, c.delta, (SELECT k.projection
		FROM loopx_control_plane.authority_checkpoints AS k
		WHERE k.tenant_id = c.tenant_id AND k.goal_id = c.goal_id AND k.cursor = c.cursor)) #> '{}')`,
}

// listBytes is the same for the row's events and receipts.
const listBytes = `(SELECT coalesce(sum(pg_column_size(e.event #> '{}')), 0)
	FROM loopx_control_plane.authority_events AS e
	WHERE e.tenant_id = c.tenant_id AND e.goal_id = c.goal_id AND e.cursor = c.cursor)
	+ (SELECT coalesce(sum(pg_column_size(x.receipt #> '{}')), 0)
	FROM loopx_control_plane.authority_receipts AS x
	WHERE x.tenant_id = c.tenant_id AND x.goal_id = c.goal_id AND x.cursor = c.cursor)`

// pageEndQuery returns the last cursor of a page, or $7 if no page follows. It leaves that in a setting of the
// transaction, so that the page's query can be sent in the same round trip.
func pageEndQuery(format authority.Format) string {
	rowBytes := stateBytesByFormat[format] + " + " + listBytes
	return `SELECT set_config('loopx_migrate.page_end', coalesce((SELECT r.cursor - 1 FROM (
		SELECT c.cursor, sum(` + rowBytes + `) OVER earlier AS bytes, count(*) OVER earlier AS n
		FROM loopx_control_plane.authority_commits AS c` + rangeClause + `
		WINDOW earlier AS (ORDER BY c.cursor ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)` + orderClause + `
	) AS r WHERE r.bytes >= $5 OR r.n >= $6 ORDER BY r.cursor LIMIT 1), $7)::text, TRUE)::bigint`
}

const (
	rangeClause    = " WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor > $3"
	orderClause    = " ORDER BY c.cursor LIMIT $4"
	pageEndSetting = "current_setting('loopx_migrate.page_end')::bigint"
	// pageClause selects nothing if the page ends before the cursor $5.
	pageClause = rangeClause + " AND c.cursor <= " + pageEndSetting + " AND $5 <= " + pageEndSetting + orderClause
)

// pagedQuery selects consecutive commits.
type pagedQuery struct {
	selectFrom  string // the query without its WHERE clause; c is authority_commits
	after       int64
	limit       int64
	rowsPerPage int64
}

// rawRow is a row's values in PostgreSQL's binary format.
type rawRow = [][]byte

var errSeveralPages = errors.New("the rows do not fit into one page")

// withPagedTx runs work, which calls readPages, on one snapshot. Most reads have a single page, so it first tries a
// transaction of one round trip. If there are more, that transaction reads no commit, and work runs again.
func (l *txRunner) withPagedTx(ctx context.Context, how txOptions, work func(*session) error) error {
	how.singleFlush = false
	err := l.withRolledBackTx(ctx, how, func(s *session) error {
		s.options.singleFlush = true
		return work(s)
	})
	if !errors.Is(err, errSeveralPages) {
		return err
	}
	return l.withRolledBackTx(ctx, how, work)
}

// readPages flushes the queue, and passes each page of a query to visit, which may keep it.
func (s *session) readPages(ctx context.Context, q pagedQuery, visit func([]rawRow) error) error {
	for q.after != unlimited {
		page, end, err := s.fetchPage(ctx, q)
		if err != nil {
			return err
		}
		if err := visit(page); err != nil {
			return err
		}
		q.after = end
		q.limit -= int64(len(page))
	}
	return nil
}

// fetchPage returns a query's first page and the cursor at which it ends, which is unlimited for the last page.
func (s *session) fetchPage(ctx context.Context, q pagedQuery) (page []rawRow, end int64, err error) {
	var requiredEnd int64
	if s.options.singleFlush {
		requiredEnd = unlimited
	}
	limit := min(q.limit, q.rowsPerPage+1)
	s.queueScan([]any{&end}, pageEndQuery(s.format),
		s.tenant, s.goal, q.after, limit, pageBytes, q.rowsPerPage, int64(unlimited))
	s.queueQueryWithVisitor(func(values [][]byte) error {
		page = append(page, copyValues(values))
		return nil
	}, q.selectFrom+pageClause, s.tenant, s.goal, q.after, limit, requiredEnd)
	if err := s.flush(ctx); err != nil {
		return nil, 0, err
	}
	if end < requiredEnd {
		return nil, 0, errSeveralPages
	}
	return page, end, nil
}

// copyValues copies a row's values, because the driver overwrites them with the next row.
func copyValues(values [][]byte) rawRow {
	row := make(rawRow, len(values))
	for i, value := range values {
		row[i] = bytes.Clone(value)
	}
	return row
}
