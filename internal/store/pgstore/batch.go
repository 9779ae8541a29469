package pgstore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// batch is a group of rows that are inserted in one transaction. They are sent as one array per column.
// Unlike COPY, this can share a round trip with other statements, and is allowed under row-level
// security.
type batch struct {
	first, last                            int64 // cursors
	rows                                   int
	checkpoints, commits, events, receipts *tableRows
	head                                   []byte // projection of the last row
	headDigest                             authority.Digest

	previousDone <-chan struct{} // closed when the previous batch is durable
	done         chan struct{}   // closed when this batch is durable
}

func newBatch(format authority.Format) *batch {
	commits := []string{"cursor::bigint", "provider_revision::bigint", "operation_id::text", "projection::jsonb"}
	if format == FormatV1 {
		commits = append(commits[:3], "delta::jsonb", "projection_digest::text")
	}
	return &batch{
		checkpoints: newTableRows("authority_checkpoints", "cursor::bigint", "projection::jsonb", "projection_digest::text"),
		commits:     newTableRows("authority_commits", commits...),
		events:      newTableRows("authority_events", "cursor::bigint", "event_index::integer", "event::jsonb"),
		receipts:    newTableRows("authority_receipts", "cursor::bigint", "receipt_index::integer", "receipt::jsonb"),
	}
}

// add copies a row into the batch.
func (b *batch) add(c *Candidate, row authority.Row) error {
	b.last = int64(row.Cursor)
	if b.rows == 0 {
		b.first = b.last
	}
	b.rows++
	b.head, b.headDigest = append(b.head[:0], row.Projection...), row.StateDigest
	if b.headDigest.IsZero() {
		b.headDigest = authority.DigestOf(row.Projection)
	}
	cursor := []byte(row.Cursor.String())
	b.events.addList(cursor, row.Events)
	b.receipts.addList(cursor, row.Receipts)
	if c.format != FormatV1 {
		b.commits.add(cursor, cursor, []byte(row.OperationID), row.Projection)
		return nil
	}
	delta, err := computeDelta(b.last, c.state, row.Projection)
	if err != nil {
		return err
	}
	c.state = slices.Clone(row.Projection)
	digest := []byte(b.headDigest.String())
	b.commits.add(cursor, cursor, []byte(row.OperationID), delta, digest)
	if delta == nil {
		b.checkpoints.add(cursor, row.Projection, digest)
	}
	return nil
}

// hasRoomForRow reports whether another row of the average size fits. Several copies of several batches are in
// memory at once, so a large row beyond the limit would cost many times its size.
func (b *batch) hasRoomForRow() bool {
	size := b.checkpoints.size + b.commits.size + b.events.size + b.receipts.size
	return size+size/b.rows <= batchBytes
}

// buildInserts returns an insert for each table that has rows, parent tables first.
func (b *batch) buildInserts() (all []insert) {
	for _, t := range []*tableRows{b.checkpoints, b.commits, b.events, b.receipts} {
		if t.size > 0 {
			all = append(all, t.buildInsert())
		}
	}
	return all
}

// tableRows holds the rows for one of LoopX's tables, without the tenant and Goal columns.
type tableRows struct {
	name    string
	columns []string // name::type
	values  []textArray
	size    int // bytes
}

func newTableRows(name string, columns ...string) *tableRows {
	return &tableRows{name: name, columns: columns, values: make([]textArray, len(columns))}
}

func (t *tableRows) add(values ...[]byte) {
	for i, value := range values {
		t.values[i].add(value)
		t.size += len(value)
	}
}

func (t *tableRows) addList(cursor, list []byte) {
	i := int64(0)
	for element := range canonical.Elements(list) {
		t.add(cursor, strconv.AppendInt(nil, i, 10), element)
		i++
	}
}

// insert describes an INSERT: the table, its columns, and the query that yields the rows.
type insert struct {
	table, columns, query string
	args                  []any
}

// buildInsert returns the insert for these rows. It calls unnest in the select list, where the server
// reads the arrays in parallel and buffers nothing.
func (t *tableRows) buildInsert() insert {
	var names, selected []string
	var args []any
	for i, column := range t.columns {
		name, kind, _ := strings.Cut(column, "::")
		names = append(names, name)
		selected = append(selected, fmt.Sprintf("unnest($%d::text[])::%s AS %s", i+1, kind, name))
		args = append(args, &t.values[i])
	}
	return insert{t.name, strings.Join(names, ", "), "SELECT " + strings.Join(selected, ", "), args}
}
