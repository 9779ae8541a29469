package storecheck

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/stdlib"
)

// statement is a query of LoopX's PostgreSQL adapter.
type statement struct {
	Query      int       `json:"query"`
	Connection int       `json:"connection"`
	Text       string    `json:"text"`
	Values     []*string `json:"values"`
}

// rows is the result of a statement, as node-postgres gives it.
type rows struct {
	Query    int              `json:"query"`
	Rows     []map[string]any `json:"rows"`
	RowCount int64            `json:"rowCount"`
	Error    string           `json:"error,omitempty"`
	Code     string           `json:"code,omitempty"`
}

// outage is a failure that the relay simulates.
type outage int

const (
	noOutage     outage = iota
	unreachable         // every statement fails
	updateFails         // an UPDATE fails, after the inserts of its transaction
	commitIsLost        // COMMIT succeeds, but its answer does not arrive
)

// relay runs the adapter's statements on this program's connections, so that LoopX needs neither a
// Node.js driver nor credentials.
type relay struct {
	db        *sql.DB
	ownSchema bool // the adapter has installed the schema itself

	mu        sync.Mutex
	conns     map[int]*sql.Conn
	outage    outage
	outageHit bool            // the outage has hit a statement
	leaked    bool            // a connection was kept, or given back inside a transaction
	failure   error           // a real failure of the server, which says nothing about the adapter
	lastError *pgconn.PgError // of the newest call
}

func (r *relay) execute(ctx context.Context, s statement) rows {
	verb, _, _ := strings.Cut(strings.ToUpper(strings.TrimSpace(s.Text)), " ")
	r.mu.Lock()
	outage, conn := r.outage, r.conns[s.Connection]
	hit := outage == unreachable || outage == updateFails && verb == "UPDATE" || outage == commitIsLost && verb == "COMMIT"
	r.outageHit = r.outageHit || hit
	r.mu.Unlock()
	lost := rows{Query: s.Query, Error: "connection terminated unexpectedly", Code: "08006"}
	if hit && outage != commitIsLost {
		return lost
	}
	var err error
	if conn == nil {
		conn, err = r.db.Conn(ctx)
	}
	result := &pgconn.Result{Err: err}
	if err == nil {
		result = query(ctx, conn, s)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if conn != nil {
		r.conns[s.Connection] = conn
	}
	if result.Err == nil && hit {
		return lost
	}
	if result.Err == nil {
		return rows{Query: s.Query, Rows: decodeRows(result), RowCount: result.CommandTag.RowsAffected()}
	}
	refused, is := errors.AsType[*pgconn.PgError](result.Err)
	switch {
	// The classes are: connection, resources, operator intervention and system.
	case !is, slices.Contains([]string{"08", "53", "57", "58"}, refused.Code[:min(2, len(refused.Code))]), !r.ownSchema && refused.Code == insufficientPrivilege:
		r.failure = cmp.Or(r.failure, result.Err)
		return lost
	case !r.ownSchema && slices.Contains([]string{undefinedColumn, undefinedTable, undefinedFunction}, refused.Code):
		r.failure = &UnavailableError{"it needs more than the schema of pg install: " + refused.Message}
	case refused.Code != inFailedTransaction:
		r.lastError = refused
	}
	return rows{Query: s.Query, Error: refused.Message, Code: refused.Code}
}

// Error codes of PostgreSQL.
const (
	foreignKeyViolation   = "23503"
	inFailedTransaction   = "25P02"
	insufficientPrivilege = "42501"
	undefinedColumn       = "42703"
	undefinedFunction     = "42883"
	undefinedTable        = "42P01"
)

func query(ctx context.Context, conn *sql.Conn, s statement) (result *pgconn.Result) {
	params := make([][]byte, len(s.Values))
	for i, value := range s.Values {
		if value != nil {
			params[i] = []byte(*value)
		}
	}
	err := withPgConn(conn, func(pg *pgconn.PgConn) {
		if len(params) > 0 {
			result = pg.ExecParams(ctx, s.Text, params, nil, nil, nil).Read()
			return
		}
		// As in node-postgres, a text without parameters may hold several statements.
		all, err := pg.Exec(ctx, s.Text).ReadAll()
		result = &pgconn.Result{Err: err}
		if err == nil && len(all) > 0 {
			result = all[len(all)-1]
		}
	})
	if err != nil {
		return &pgconn.Result{Err: err}
	}
	return result
}

func withPgConn(conn *sql.Conn, use func(*pgconn.PgConn)) error {
	return conn.Raw(func(raw any) error {
		pg, is := raw.(*stdlib.Conn)
		if !is {
			return errors.ErrUnsupported
		}
		use(pg.Conn().PgConn())
		return nil
	})
}

func decodeRows(result *pgconn.Result) []map[string]any {
	all := make([]map[string]any, len(result.Rows))
	for n, values := range result.Rows {
		all[n] = map[string]any{}
		for i, field := range result.FieldDescriptions {
			var value any = string(values[i])
			switch oid := field.DataTypeOID; {
			case values[i] == nil:
				value = nil
			case oid == pgtype.BoolOID:
				value = string(values[i]) == "t"
			case oid == pgtype.JSONBOID, oid == pgtype.JSONOID, oid == pgtype.Int2OID, oid == pgtype.Int4OID:
				value = json.RawMessage(values[i])
			}
			all[n][field.Name] = value
		}
	}
	return all
}

// release gives a connection back to the pool, or closes it if its state is not known.
func (r *relay) release(id int, broken bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	conn := r.conns[id]
	if conn == nil {
		return
	}
	delete(r.conns, id)
	_ = withPgConn(conn, func(pg *pgconn.PgConn) { // a closed connection needs no clean-up
		inTransaction := pg.TxStatus() != 'I'
		r.leaked = r.leaked || inTransaction && !broken
		if inTransaction || broken {
			_ = pg.Close(context.Background()) // the server rolls back
		}
	})
	_ = conn.Close() // it fails only if it was closed
}

// finish ends a call. It closes the connections that the adapter has kept.
func (r *relay) finish() (leaked bool, failure error) {
	kept := len(r.conns) > 0
	for id := range r.conns {
		r.release(id, true)
	}
	return kept || r.leaked, r.failure
}
