package witness

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
)

// LoopX's PostgreSQL formats, and the schema that holds their tables.
const (
	postgresV0     = "loopx_postgresql_authority_store_v0"
	postgresV1     = "loopx_postgresql_authority_store_v1"
	postgresSchema = "loopx_control_plane"
)

var postgresFormats = map[string]authority.Format{postgresV0: "postgresql-v0", postgresV1: "postgresql-v1"}

func (h *header) isPostgresV1() bool { return h.format == postgresFormats[postgresV1] }

type postgres struct {
	db           *sql.DB
	tenant, goal string
}

// PostgreSQL returns the history of one Goal of one tenant. Format v0 stores no digests, so its rows are verified
// only by their order, their numbering, the head, and the comparison with another store.
func PostgreSQL(name string, db *sql.DB, tenant, goal string) *History {
	p := postgres{db, tenant, goal}
	return &History{Name: name, read: p.read, makeCopy: p.makeCopy}
}

// read reads the history in one read-only snapshot transaction.
func (p postgres) read(ctx context.Context, h *header, visit func(*row) error) error {
	tx, err := p.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return err
	}
	t := postgresTables{tx, postgresSchema, p.tenant, p.goal}
	_, err = tx.ExecContext(ctx, "select set_config('loopx.tenant_id', $1, true)", p.tenant)
	if err == nil {
		err = t.read(ctx, h, visit)
	}
	return errors.Join(err, tx.Rollback())
}

// postgresTables are LoopX's tables in some schema.
type postgresTables struct {
	db                   Database
	schema, tenant, goal string
}

// rowsPerQuery is how many rows one query fetches. It is small so that a caller that stops early does not wait for
// the rest.
const rowsPerQuery = 16

func (p postgresTables) read(ctx context.Context, h *header, visit func(*row) error) error {
	if err := p.readHeader(ctx, h); err != nil {
		return err
	}
	states, count := postgresStates{}, uint64(0)
	for {
		before := count
		err := p.readChunk(ctx, h, before, &states, func(t *row) error {
			count++
			if t.revision != p.revisionString(h, count) {
				return t.newDefect("chain", "provider_revision", "it does not go with the cursor")
			}
			return visit(t)
		})
		if err != nil {
			return err
		}
		if count-before < rowsPerQuery {
			return p.checkRowCount(ctx, count)
		}
	}
}

// checkRowCount checks that the Goal has no rows other than those that were read.
func (p postgresTables) checkRowCount(ctx context.Context, read uint64) error {
	var there uint64
	err := p.db.QueryRowContext(ctx, "select count(*) from "+p.schema+".authority_commits where tenant_id = $1 and goal_id = $2", p.tenant, p.goal).Scan(&there)
	if err == nil && there != read {
		err = &Defect{Check: "order", Field: "cursor", Detail: fmt.Sprintf("%d rows stand there and %d cursors run on", there, read)}
	}
	return err
}

// readChunk visits the next rowsPerQuery rows after a cursor.
func (p postgresTables) readChunk(
	ctx context.Context, h *header, after uint64, states *postgresStates, visit func(*row) error,
) error {
	v1Columns, v1Join := "null, null, null, null", ""
	if h.isPostgresV1() {
		v1Columns = "c.delta::text, c.projection_digest, k.projection::text, k.projection_digest"
		v1Join = "left join " + p.schema + ".authority_checkpoints k using (tenant_id, goal_id, cursor)"
	}
	return forEachRow(ctx, p.db, func(rows *sql.Rows) error {
		t, err := p.scanRow(rows, h, states)
		if err != nil {
			return err
		}
		return visit(t)
	}, fmt.Sprintf(`select c.cursor, c.provider_revision, c.operation_id, c.projection::text, %[2]s,
	  (select coalesce(json_agg(e.event order by e.event_index), '[]')::text from %[1]s.authority_events e
	    where e.tenant_id = c.tenant_id and e.goal_id = c.goal_id and e.cursor = c.cursor),
	  (select coalesce(json_agg(r.receipt order by r.receipt_index), '[]')::text from %[1]s.authority_receipts r
	    where r.tenant_id = c.tenant_id and r.goal_id = c.goal_id and r.cursor = c.cursor)
	  from (select * from %[1]s.authority_commits where tenant_id = $1 and goal_id = $2 and cursor > $3
	    order by cursor, provider_revision limit $4) c %[3]s
	  order by c.cursor, c.provider_revision`, p.schema, v1Columns, v1Join), p.tenant, p.goal, after, rowsPerQuery)
}

func (p postgresTables) revisionString(h *header, n uint64) string {
	return h.identity + ":" + strconv.FormatUint(n, 10)
}

func (p postgresTables) scanRow(rows *sql.Rows, h *header, states *postgresStates) (*row, error) {
	var revision uint64
	var stored storedState
	var events, receipts string
	t := &row{}
	err := rows.Scan(&t.cursor, &revision, &t.operation, &stored.projection,
		&stored.delta, &stored.digest, &stored.checkpoint, &stored.checkpointDigest, &events, &receipts)
	if err != nil {
		return nil, err
	}
	t.revision = p.revisionString(h, revision)
	var errs [2]error
	t.events, errs[0] = parse(events)
	t.receipts, errs[1] = parse(receipts)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, t.newDefect("format", "", "%v", err)
	}
	t.projection, err = states.next(t, stored)
	return t, err
}

// readHeader reads the store's metadata and the Goal's head.
func (p postgresTables) readHeader(ctx context.Context, h *header) error {
	var schema, projection string
	var revision uint64
	err := p.db.QueryRowContext(ctx, fmt.Sprintf(`select m.schema_version, m.store_identity, h.cursor, h.provider_revision, coalesce(h.head::text, 'null')
	  from %[1]s.authority_store_metadata m, %[1]s.authority_heads h where h.tenant_id = $1 and h.goal_id = $2`, p.schema), p.tenant, p.goal).
		Scan(&schema, &h.identity, &h.cursor, &revision, &projection)
	if errors.Is(err, sql.ErrNoRows) {
		return &Defect{Check: "format", Detail: "metadata or head has no row for this tenant and goal"}
	}
	if err != nil {
		return err
	}
	if postgresFormats[schema] == "" {
		return &Defect{Check: "format", Field: "schema_version", Detail: "it is " + schema}
	}
	h.format, h.goal, h.revision = postgresFormats[schema], p.goal, p.revisionString(h, revision)
	if h.head, err = parse(projection); err != nil {
		return &Defect{Check: "format", Field: "head", Detail: err.Error()}
	}
	return nil
}

// makeCopy writes the rows into temporary tables, which only this connection sees.
func (p postgres) makeCopy(ctx context.Context, h header, rows []*row, edited uint64) (*History, error) {
	if edited > 0 && !h.isPostgresV1() {
		return nil, errNoDigest
	}
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	t := postgresTables{conn, "pg_temp", p.tenant, p.goal}
	close := func() error { return errors.Join(dropCopies(conn), conn.Close()) }
	if err := t.createAndFill(ctx, h, rows, edited); err != nil {
		return nil, errors.Join(err, close())
	}
	return &History{Name: "copy of " + h.identity, read: t.read, close: close}, nil
}

var postgresCopies = []string{
	"authority_store_metadata", "authority_heads", "authority_commits",
	"authority_checkpoints", "authority_events", "authority_receipts",
}

// dropCopies drops the temporary tables. It ignores cancellation, because the connection returns to its pool.
func dropCopies(conn *sql.Conn) error {
	for _, table := range postgresCopies {
		if _, err := conn.ExecContext(context.Background(), "drop table if exists pg_temp."+table); err != nil {
			return err
		}
	}
	return nil
}

func (p postgresTables) createAndFill(ctx context.Context, h header, rows []*row, edited uint64) error {
	put := func(statement string, args ...any) error {
		_, err := p.db.ExecContext(ctx, statement, args...)
		return err
	}
	for _, statement := range []string{
		"create temp table authority_store_metadata (schema_version text, store_identity text)",
		"create temp table authority_heads (tenant_id text, goal_id text, provider_revision bigint, cursor bigint, head jsonb)",
		`create temp table authority_commits (tenant_id text, goal_id text, cursor bigint, provider_revision bigint,
		  operation_id text, projection jsonb, delta jsonb, projection_digest text)`,
		`create temp table authority_checkpoints (tenant_id text, goal_id text, cursor bigint,
		  projection jsonb, projection_digest text)`,
		"create temp table authority_events (tenant_id text, goal_id text, cursor bigint, event_index integer, event jsonb)",
		"create temp table authority_receipts (tenant_id text, goal_id text, cursor bigint, receipt_index integer, receipt jsonb)",
	} {
		if err := put(statement); err != nil {
			return err
		}
	}
	schema := postgresV0
	if h.isPostgresV1() {
		schema = postgresV1
	}
	last := rows[len(rows)-1]
	errs := []error{
		put("insert into pg_temp.authority_store_metadata values ($1, $2)", schema, h.identity),
		put("insert into pg_temp.authority_heads values ($1, $2, $3, $3, $4::text::jsonb)", p.tenant, p.goal, len(rows), last.projection.canonical()),
	}
	for i, t := range rows {
		stored := storedState{projection: new(t.projection.canonical())}
		if h.isPostgresV1() {
			stored = encodeV1State(rows, i)
		}
		if uint64(i+1) == edited {
			stored.digest = new(newText("another state").digest())
		}
		errs = append(errs, p.insertCommit(ctx, i+1, t.operation, stored))
		for n, event := range t.events.list {
			errs = append(errs, put("insert into pg_temp.authority_events values ($1, $2, $3, $4, $5::text::jsonb)", p.tenant, p.goal, i+1, n, event.canonical()))
		}
		for n, receipt := range t.receipts.list {
			errs = append(errs, put("insert into pg_temp.authority_receipts values ($1, $2, $3, $4, $5::text::jsonb)", p.tenant, p.goal, i+1, n, receipt.canonical()))
		}
	}
	return errors.Join(errs...)
}

func (p postgresTables) insertCommit(ctx context.Context, cursor int, operation string, s storedState) error {
	_, err := p.db.ExecContext(ctx,
		"insert into pg_temp.authority_commits values ($1, $2, $3, $3, $4, $5::text::jsonb, $6::text::jsonb, $7)",
		p.tenant, p.goal, cursor, operation, s.projection, s.delta, s.digest)
	if err != nil || s.checkpoint == nil {
		return err
	}
	_, err = p.db.ExecContext(ctx, "insert into pg_temp.authority_checkpoints values ($1, $2, $3, $4::text::jsonb, $5)",
		p.tenant, p.goal, cursor, s.checkpoint, s.checkpointDigest)
	return err
}
