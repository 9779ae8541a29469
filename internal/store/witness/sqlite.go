package witness

import (
	"context"
	"database/sql"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Database is a *sql.DB, *sql.Conn or *sql.Tx whose content does not change while it is read. The caller opens it,
// so that this package depends on no driver.
type Database interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// sqliteV2 is the one SQLite format that LoopX writes.
const sqliteV2 = "loopx_sqlite_authority_store_v2"

type sqlite struct {
	db Database
	// openMemory opens an empty in-memory database, for the copies of the self-test.
	openMemory func() (*sql.DB, error)
}

// SQLite is a SQLite store of format v2. memory must open an empty private database.
func SQLite(name string, db Database, memory func() (*sql.DB, error)) *History {
	s := sqlite{db, memory}
	return &History{Name: name, read: s.read, makeCopy: s.makeCopy}
}

// forEachRow runs a query and calls row for each result row.
func forEachRow(ctx context.Context, db Database, row func(*sql.Rows) error, query string, args ...any) (err error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if err := row(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

func (s sqlite) read(ctx context.Context, h *header, visit func(*row) error) error {
	if err := s.readHeader(ctx, h); err != nil {
		return err
	}
	checkpoints, err := s.readCheckpoints(ctx)
	if err != nil {
		return err
	}
	w := sqliteVerifier{header: h, state: newObject(nil), checkpoints: checkpoints}
	return forEachRow(ctx, s.db, func(rows *sql.Rows) error {
		var c commit
		err := rows.Scan(&c.cursor, &c.operation, &c.digest, &c.state, &c.parent, &c.delta, &c.events, &c.receipts, &c.columnTypes)
		if err != nil {
			return err
		}
		t, err := w.verifyNextRow(c)
		if err != nil {
			return err
		}
		return visit(t)
	}, `select cursor, operation_id, commit_digest, state_digest, coalesce(parent_state_digest, ''), delta, events, receipts,
	  typeof(delta) || typeof(events) || typeof(receipts) from commits order by cursor`)
}

// readHeader reads the store's metadata and the Goal's head.
func (s sqlite) readHeader(ctx context.Context, h *header) error {
	var schema, projection, state, stored string
	var version int
	if err := s.db.QueryRowContext(ctx, "pragma user_version").Scan(&version); err != nil {
		return err
	}
	if version != 2 {
		return &Defect{Check: "format", Field: "user_version", Detail: "it is " + strconv.Itoa(version) + ", not 2"}
	}
	err := s.db.QueryRowContext(ctx, "select m.schema_version, m.goal_id, m.store_identity, h.cursor, h.projection, h.state_digest, typeof(h.projection) from metadata m, head h").
		Scan(&schema, &h.goal, &h.identity, &h.cursor, &projection, &state, &stored)
	if errors.Is(err, sql.ErrNoRows) {
		return &Defect{Check: "format", Detail: "metadata or head has no row"}
	}
	if err != nil {
		return err
	}
	if schema != sqliteV2 || stored != "text" {
		return &Defect{Check: "format", Field: "schema_version", Detail: "it is " + schema + ", the head's projection is " + stored}
	}
	h.format, h.revision = "sqlite-v2", h.identity+":"+strconv.FormatUint(h.cursor, 10)
	if h.head, err = parse(projection); err != nil {
		return &Defect{Check: "format", Field: "head.projection", Detail: err.Error()}
	}
	if h.head.digest() != state {
		return &Defect{Check: "head", Cursor: authority.Cursor(h.cursor), Field: "state_digest", Detail: "it is not that of the head's projection"}
	}
	return nil
}

// readCheckpoints returns the stored digest of each checkpoint, by cursor. It verifies the digests of those at the
// cursors where the format requires a checkpoint.
func (s sqlite) readCheckpoints(ctx context.Context) (map[uint64]string, error) {
	found := map[uint64]string{}
	return found, forEachRow(ctx, s.db, func(rows *sql.Rows) error {
		var cursor uint64
		var projection, claimed string
		if err := rows.Scan(&cursor, &projection, &claimed); err != nil {
			return err
		}
		v, err := parse(projection)
		if (cursor-1)%checkpointEvery == 0 && (err != nil || v.digest() != claimed) {
			return &Defect{Check: "chain", Cursor: authority.Cursor(cursor), Field: "checkpoint",
				Detail: "its digest is not that of its projection"}
		}
		found[cursor] = claimed
		return nil
	}, "select cursor, projection, projection_digest from checkpoints")
}

// commit is a row of the table commits.
type commit struct {
	cursor                  uint64
	operation               string
	digest, state, parent   string
	delta, events, receipts string
	columnTypes             string // the types of these three columns
}

type sqliteVerifier struct {
	header      *header
	state       *value
	parent      string
	count       uint64
	checkpoints map[uint64]string
}

func (w *sqliteVerifier) verifyNextRow(c commit) (*row, error) {
	w.count++
	t := &row{cursor: c.cursor, operation: c.operation, revision: w.header.identity + ":" + strconv.FormatUint(c.cursor, 10)}
	if c.cursor != w.count {
		return nil, t.newDefect("order", "cursor", "it should be %d", w.count)
	}
	if c.columnTypes != "texttexttext" {
		return nil, t.newDefect("format", "delta", "it, events or receipts are not stored as text")
	}
	for _, column := range []struct {
		name, in string
		to       **value
	}{{"events", c.events, &t.events}, {"receipts", c.receipts, &t.receipts}, {"delta", c.delta, &t.projection}} {
		v, err := parse(column.in)
		if err != nil {
			return nil, t.newDefect("format", column.name, "%v", err)
		}
		*column.to = v
	}
	next, err := applyDelta(w.state, t.projection)
	if err != nil {
		return nil, t.newDefect("chain", "delta", "%v", err)
	}
	t.projection = next
	return t, w.verifyDigests(c, t)
}

// verifyDigests recomputes the three digests of a row and checks its checkpoint, if one is due.
func (w *sqliteVerifier) verifyDigests(c commit, t *row) error {
	state := t.projection.digest()
	checkpoint, there := w.checkpoints[c.cursor]
	switch {
	case c.parent != w.parent:
		return t.newDefect("chain", "parent_state_digest", "it is not the state digest of the row before")
	case c.state != state:
		return t.newDefect("chain", "state_digest", "it is not that of the replayed state")
	case c.digest != commitDigest(w.header.identity, t):
		return t.newDefect("chain", "commit_digest", "it is not that of the row")
	case (c.cursor-1)%checkpointEvery == 0 && (!there || checkpoint != state):
		return t.newDefect("chain", "checkpoint", "it is missing or of another state")
	}
	w.state, w.parent = t.projection, state
	return nil
}

func commitDigest(identity string, t *row) string {
	expected := ""
	if t.cursor > 1 {
		expected = identity + ":" + strconv.FormatUint(t.cursor-1, 10)
	}
	return objectOf("events", t.events, "expected_provider_revision", textOrNull(expected), "next_projection", t.projection,
		"operation_id", newText(t.operation), "receipts", t.receipts).digest()
}

// copyTables are the tables of format v2, without the constraints that would reject a planted difference.
var copyTables = []string{
	"create table metadata (singleton integer, schema_version text, goal_id text, store_identity text)",
	"create table commits (cursor integer, operation_id text, commit_digest text, state_digest text, parent_state_digest text, delta text, events text, receipts text)",
	"create table checkpoints (cursor integer, projection text, projection_digest text)",
	"create table head (singleton integer, cursor integer, projection text, state_digest text)",
	"pragma user_version = 2",
}

// makeCopy writes the rows into a private database. If edited is not 0, it corrupts the digest of that row.
func (s sqlite) makeCopy(ctx context.Context, h header, rows []*row, edited uint64) (_ *History, err error) {
	db, err := s.openMemory()
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1) // each connection would have a database of its own
	if err := fillSQLite(ctx, db, h, rows, edited); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	copied := SQLite("copy of "+h.identity, db, s.openMemory)
	copied.close = db.Close
	return copied, nil
}

func fillSQLite(ctx context.Context, db Database, h header, rows []*row, edited uint64) error {
	for _, statement := range copyTables {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	state, parent := newObject(nil), sql.NullString{}
	for i, t := range rows {
		placed := *t
		placed.cursor = uint64(i) + 1
		now := sql.NullString{String: t.projection.digest(), Valid: true}
		if err := insertCommit(ctx, db, h, &placed, buildDelta(state, t.projection), now, parent); err != nil {
			return err
		}
		state, parent = t.projection, now
	}
	_, err := db.ExecContext(ctx, "insert into metadata values (1, ?, ?, ?)", sqliteV2, h.goal, h.identity)
	_, err2 := db.ExecContext(ctx, "insert into head values (1, ?, ?, ?)", len(rows), state.canonical(), parent.String)
	if edited > 0 {
		_, err3 := db.ExecContext(ctx, "update commits set commit_digest = substr(commit_digest, 1, 63) || (case substr(commit_digest, 64) when '0' then '1' else '0' end) where cursor = ?", strconv.FormatUint(edited, 10))
		err2 = errors.Join(err2, err3)
	}
	return errors.Join(err, err2)
}

func insertCommit(ctx context.Context, db Database, h header, t *row, delta *value, state, parent sql.NullString) error {
	if (t.cursor-1)%checkpointEvery == 0 {
		if _, err := db.ExecContext(ctx, "insert into checkpoints values (?, ?, ?)", t.cursor, t.projection.canonical(), state.String); err != nil {
			return err
		}
	}
	_, err := db.ExecContext(ctx, "insert into commits values (?, ?, ?, ?, ?, ?, ?, ?)", t.cursor, t.operation, commitDigest(h.identity, t),
		state.String, parent, delta.canonical(), t.events.canonical(), t.receipts.canonical())
	return err
}
