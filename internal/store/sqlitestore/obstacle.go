package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"slices"
	"strings"

	"modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
)

// schemaObject is a row of sqlite_master.
type schemaObject struct{ kind, name, table, text string }

// mayBlockCommit reports whether the object is neither LoopX's nor this tool's, and could make a commit fail.
func (o schemaObject) mayBlockCommit() bool {
	switch o.kind {
	case "trigger":
		return !strings.HasPrefix(o.name, fencePrefix)
	case "index":
		return strings.HasPrefix(o.text, "CREATE UNIQUE")
	}
	return tableDefinition(o.name) != "" && unquoteTableNames(o.text) != tableDefinition(o.name)
}

// trialCommit is the SQL of a test commit: a copy of the last one with a new cursor, operation id and digests.
var trialCommit = []string{
	`INSERT INTO commits (` + commitColumns + `) SELECT cursor + 1, 'loopx-migrate:trial', lower(hex(randomblob(32))), ` +
		`lower(hex(randomblob(32))), state_digest,
		delta, replace(events, operation_id, 'loopx-migrate:trial'), replace(receipts, operation_id, 'loopx-migrate:trial') FROM commits`,
	`INSERT INTO head (singleton, cursor, projection, state_digest) SELECT 1, c.cursor, h.projection, c.state_digest FROM head AS h, commits AS c WHERE c.cursor > h.cursor
		ON CONFLICT (singleton) DO UPDATE SET cursor = excluded.cursor, projection = excluded.projection, state_digest = excluded.state_digest`,
}

// Obstacle returns the message with which a trigger or constraint added by someone else would refuse the next
// commit, or "" if none would. It does not write to the database: the commit is tried on a small copy in memory.
func (s *Store) Obstacle(ctx context.Context) (string, error) {
	return runRead(ctx, s, "glance", s.withReadTransaction, func(in *session) (obstacle string, err error) {
		if in == nil {
			return "", missingStoreError()
		}
		objects, err := in.readSchemaObjects()
		if err != nil || !slices.ContainsFunc(objects, schemaObject.mayBlockCommit) {
			return "", err
		}
		return in.dryRunCommit(ctx, objects)
	})
}

// CheckSchema lists what can refuse a later commit: a changed table of LoopX, a trigger or unique index on one, and a
// checkpoint that is ahead of the history. Unlike Obstacle, it does not try whether the next commit passes.
func (s *Store) CheckSchema(ctx context.Context) (authority.Findings, error) {
	return runRead(ctx, s, "glance", s.withReadTransaction, func(in *session) (found authority.Findings, err error) {
		if in == nil {
			return nil, missingStoreError()
		}
		objects, err := in.readSchemaObjects()
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			switch {
			case !o.mayBlockCommit() || tableDefinition(o.table) == "":
			case o.kind == "table":
				found = append(found, authority.Finding{Code: FindingSchema, Field: "table " + o.name, Detail: "was altered"})
			default:
				found = append(found, authority.Finding{Code: FindingExtraObject, Field: o.kind + " " + o.name, Detail: "was added"})
			}
		}
		ahead, err := in.queryText("SELECT cursor FROM checkpoints WHERE cursor > (SELECT max(cursor) FROM commits) LIMIT 1")
		if ahead != "" {
			found = append(found, authority.Finding{Code: authority.FindingStrayCheckpoint, Field: "checkpoint " + ahead, Detail: "was added"})
		}
		return found, err
	})
}

// readSchemaObjects returns the tables first, and then the objects that depend on them.
func (s *session) readSchemaObjects() (objects []schemaObject, err error) {
	err = s.eachRow(func(rows *sql.Rows) error {
		var o schemaObject
		err := rows.Scan(&o.kind, &o.name, &o.table, &o.text)
		objects = append(objects, o)
		return err
	}, `SELECT type, name, lower(tbl_name), sql FROM sqlite_master
		WHERE sql IS NOT NULL AND name NOT GLOB 'sqlite_*' ORDER BY type <> 'table', rowid`)
	return objects, err
}

func (s *session) dryRunCommit(ctx context.Context, objects []schemaObject) (obstacle string, err error) {
	memory, err := Memory()
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, memory.Close()) }()
	memory.SetMaxOpenConns(1) // each connection would have a database of its own
	for _, o := range objects {
		_, err := memory.ExecContext(ctx, o.text)
		if err == nil && o.kind == "table" {
			err = s.copyRows(ctx, memory, o.name)
		}
		if err != nil && (o.mayBlockCommit() || tableDefinition(o.name) != "") { // ignore tables that a virtual table has already created
			return "", err
		}
	}
	for _, statement := range trialCommit {
		result, err := memory.ExecContext(ctx, statement)
		if refused, is := errors.AsType[*sqlite.Error](err); is && ctx.Err() == nil {
			return regexp.MustCompile(`^[^:]*: | \(\d+\)$`).ReplaceAllString(refused.Error(), ""), nil
		}
		if err != nil {
			return "", err
		}
		if written, err := result.RowsAffected(); err != nil || written == 0 {
			return "a trigger discards the commit", err
		}
	}
	return "", nil
}

// copyRows copies the last row of one of LoopX's tables, or the first rows of any other table, in which a trigger
// may look something up.
func (s *session) copyRows(ctx context.Context, to *sql.DB, table string) error {
	quoted, which := `"`+strings.ReplaceAll(table, `"`, `""`)+`"`, " LIMIT 1000"
	if tableDefinition(table) != "" {
		which = " ORDER BY rowid DESC LIMIT 1"
	}
	return s.eachRow(func(rows *sql.Rows) error {
		columns, err := rows.Columns()
		if err != nil {
			return err
		}
		values, places := make([]any, len(columns)), make([]any, len(columns))
		for i := range values {
			places[i] = &values[i]
		}
		if err := rows.Scan(places...); err != nil {
			return err
		}
		_, err = to.ExecContext(ctx, "INSERT INTO "+quoted+" VALUES (?"+strings.Repeat(", ?", len(values)-1)+")", values...) //nolint:gosec // the name is quoted
		return err
	}, "SELECT * FROM "+quoted+which)
}
