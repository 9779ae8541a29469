package pgstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
)

// session is a transaction with its tenant set. Statements are queued, beginning with BEGIN, and flush sends
// them in one round trip.
type session struct {
	layout
	runner  *txRunner
	conn    *pgx.Conn
	options txOptions
	tag     int64 // see taggedBackendsQuery
	tenant  string
	goal    string
	lead    authority.Lead
	epoch   int64 // the fence row's epoch after this transaction changed it; otherwise zero
	// identity is empty until the first flush has read it, which is before any queued check runs.
	identity   authority.Identity
	standby    bool            // known once the first flush has begun
	whyStandby diagnosis.Cause // likewise
	readOnly   bool            // likewise: default_transaction_read_only is on
	// waitsForStandby, likewise, says that the server takes writes, and that a COMMIT waits for a synchronous standby.
	waitsForStandby bool
	// tables rewrites LoopX's table names to read the quarantine instead; normally nil.
	tables *strings.Replacer
	states stateReader // tracks the state across the rows read

	hostWatch *hostWatch // of the first flush; nil if the DSN has one host

	queued []statement
	ended  bool // ROLLBACK was sent
}

// layout is the properties of the database on which the SQL text depends. A session assumes the layout
// last seen, and verifies it.
type layout struct {
	format    authority.Format
	installed bool // this tool's tables are in the database
}

// statement is a queue entry: either SQL with a callback for its rows, or a check of the earlier results.
type statement struct {
	text  string
	args  []any
	read  func(*pgconn.ResultReader) error
	check func() error
}

// queue adds a statement whose rows do not matter.
func (s *session) queue(text string, args ...any) {
	s.queued = append(s.queued, statement{text: text, args: args})
}

// queueScan adds a query of at most one row. Without a row dest stays as it is, and found stays false.
func (s *session) queueScan(dest []any, text string, args ...any) (found *bool) {
	found = new(bool)
	s.queued = append(s.queued, statement{text: text, args: args, read: func(r *pgconn.ResultReader) error {
		*found = true
		return pgx.ScanRow(s.conn.TypeMap(), r.FieldDescriptions(), r.Values(), dest...)
	}})
	return found
}

// queueQueryWithVisitor adds a query whose rows may be many or large. The values are in PostgreSQL's binary format,
// and valid until visit returns.
func (s *session) queueQueryWithVisitor(visit func(values [][]byte) error, text string, args ...any) {
	s.queued = append(s.queued, statement{text: text, args: args, read: func(r *pgconn.ResultReader) error { return visit(r.Values()) }})
}

// queueCheck adds a check of the results so far. If it fails, the server has still run the statements
// queued after it. They have no effect, because COMMIT is never queued.
func (s *session) queueCheck(judge func() error) {
	s.queued = append(s.queued, statement{check: judge})
}

// queryRow flushes the queue and scans the only row of a query. It returns pgx.ErrNoRows if there is none.
func (s *session) queryRow(ctx context.Context, dest []any, text string, args ...any) error {
	found := s.queueScan(dest, text, args...)
	if err := s.flush(ctx); err != nil || *found {
		return err
	}
	return pgx.ErrNoRows
}

var errEnded = errors.New("a statement was queued after the end of its transaction")

// flush sends the queued statements, and returns the error of the first statement or check that fails.
func (s *session) flush(ctx context.Context) error {
	switch {
	case len(s.queued) == 0:
		return nil
	case s.ended:
		return errEnded
	case s.options.singleFlush:
		s.queue("ROLLBACK")
		s.ended = true
	}
	queued := s.queued
	s.queued = nil
	batch := &pgconn.Batch{}
	for _, q := range queued {
		if q.check == nil {
			values, formats := encodeParameters(q.args)
			batch.ExecParams(s.rewriteQuery(q.text), values, nil, formats, []int16{pgx.BinaryFormatCode})
		}
	}
	w := s.runner.startWait(ctx, s.responseTimeout())
	w.watchLocks(s.tag, min(s.runner.server.LockWait, s.responseTimeout()))
	if s.hostWatch == nil && s.runner.hosts > 1 {
		s.hostWatch = w.watchHost(s.conn)
	}
	results := s.conn.PgConn().ExecBatch(w.ctx, batch)
	refused := readResults(w, results, queued)
	err := translateOwnerError(w.end(results.Close()))
	return cmp.Or(refused, explainMissingOperatorRights(err, s.runner.dsn, s.runner.config.ConnConfig.User))
}

// readResults runs the row callbacks and checks, and returns their first error. An error of the server or
// the connection is left for results.Close to report.
func readResults(w *wait, results *pgconn.MultiResultReader, queued []statement) error {
	for _, q := range queued {
		if q.check != nil {
			if err := q.check(); err != nil {
				return err
			}
			continue
		}
		if !results.NextResult() {
			break
		}
		rows := results.ResultReader()
		for q.read != nil && rows.NextRow() {
			if err := w.withoutSilenceTimer(func() error { return q.read(rows) }); err != nil {
				return err
			}
		}
		if _, failed := rows.Close(); failed != nil {
			break
		}
	}
	return nil
}

// encodeParameters encodes query arguments: strings, numbers and lists of strings.
func encodeParameters(args []any) (values [][]byte, formats []int16) {
	values, formats = make([][]byte, len(args)), make([]int16, len(args))
	for i, arg := range args {
		switch arg := arg.(type) {
		case []byte: // text; nil is NULL
			values[i] = arg
		case []string:
			var list textArray
			for _, text := range arg {
				list.add([]byte(text))
			}
			values[i], formats[i] = list.encoded(), pgx.BinaryFormatCode
		case *textArray:
			values[i], formats[i] = arg.encoded(), pgx.BinaryFormatCode
		default:
			values[i] = fmt.Append([]byte{}, arg)
		}
	}
	return values, formats
}

// textArray builds PostgreSQL's binary form of a text[], which needs no escaping.
type textArray struct {
	data     []byte
	elements uint32
}

// arrayHeader is the size of the header: dimensions, null flag, element type, length and lower bound.
const arrayHeader = 5 * 4

// add appends an element; nil is NULL.
func (a *textArray) add(text []byte) {
	if a.data == nil {
		a.data = make([]byte, arrayHeader)
	}
	length := int32(len(text))
	if text == nil {
		length = -1
	}
	a.data = append(binary.BigEndian.AppendUint32(a.data, uint32(length)), text...)
	a.elements++
}

func (a *textArray) encoded() []byte {
	const textOID = 25
	if a.data == nil {
		a.data = make([]byte, arrayHeader)
	}
	for i, field := range []uint32{1, 1, textOID, a.elements, 1} {
		binary.BigEndian.PutUint32(a.data[4*i:], field)
	}
	return a.data
}
