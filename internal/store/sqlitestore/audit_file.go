package sqlitestore

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Codes of harmless irregularities that occur only in SQLite.
const (
	// FindingExtraObject: an index, a trigger or a view that is neither LoopX's nor this program's.
	FindingExtraObject = "extra_object"
	// FindingFence: the database contains this tool's fence triggers.
	FindingFence = "fence_engaged"
	// FindingSchema: the definition of one of LoopX's tables differs from LoopX's.
	FindingSchema = "schema_differs"
	// FindingApplicationID: application_id is set; LoopX leaves it at 0.
	FindingApplicationID = "application_id_set"
)

// inspectFile checks the database as a whole: b-trees, indexes, constraints, foreign keys, unique operation ids,
// and objects other than LoopX's tables.
func (a *audit) inspectFile(s *session) error {
	a.Lineage.Findings, a.findings = nil, map[string]int{}
	for _, check := range []struct{ field, query, fine string }{
		{"commits.operation_id", "SELECT operation_id FROM commits GROUP BY operation_id HAVING COUNT(*) > 1 LIMIT 1", ""},
		{"integrity_check", "PRAGMA integrity_check(1)", "ok"},
		{"foreign_key_check", "SELECT \"table\" FROM pragma_foreign_key_check", ""},
	} {
		said, err := s.queryText(check.query)
		if err != nil {
			return err
		}
		if said != check.fine {
			return defectError(check.field, said)
		}
	}
	var application int64
	if err := s.queryRow([]any{&application}, "PRAGMA application_id"); err != nil {
		return err
	}
	if application != 0 {
		a.addFinding(authority.Finding{Code: FindingApplicationID, Detail: fmt.Sprint(application)})
	}
	if err := a.inspectObjects(s); err != nil {
		return err
	}
	return a.inspectCheckpoints(s)
}

func defectError(field, detail string) *refusal {
	r := newDraft(authority.ClassFailed, authority.ReasonDefect, detail).Field(field)
	r.Made.Findings = authority.Findings{{Code: string(authority.ReasonDefect), Field: field, Detail: detail}}
	return r
}

// queryText returns the first column of a query's first row, or "" if there is no row.
func (s *session) queryText(query string, args ...any) (text string, err error) {
	err = s.queryRow([]any{&text}, query, args...)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return text, err
}

// inspectObjects adds a finding for each schema object that is not LoopX's. These are not defects, because the
// rows are verified by their digests, whatever wrote them. Names that start with sqlite_ are SQLite's own.
func (a *audit) inspectObjects(s *session) error {
	fence, err := s.readFence()
	if err != nil {
		return defectError("sqlite_master", err.Error())
	}
	if fence != "" {
		a.addFinding(authority.Finding{Code: FindingFence, Field: "sqlite_master", Detail: fence})
	}
	return s.eachRow(func(rows *sql.Rows) error {
		var kind, name, text string
		if err := rows.Scan(&kind, &name, &text); err != nil {
			return err
		}
		code := ""
		switch defined := tableDefinition(name); {
		case kind == "trigger" && strings.HasPrefix(name, fencePrefix):
		case kind == "table" && defined == "":
			code = authority.FindingExtraTable
		case kind != "table":
			code = FindingExtraObject
		case unquoteTableNames(text) != defined:
			code = FindingSchema
		}
		if code != "" {
			a.addFinding(authority.Finding{Code: code, Field: "sqlite_master", Detail: kind + " " + name})
		}
		return nil
	}, "SELECT type, name, coalesce(sql, '') FROM sqlite_master WHERE name NOT GLOB 'sqlite_*' ORDER BY name")
}

// tableDefinition returns LoopX's CREATE TABLE statement for a table, or "" if the table is not LoopX's.
func tableDefinition(table string) string {
	for _, text := range schema {
		if strings.HasPrefix(text, "CREATE TABLE "+table+" (") {
			return text
		}
	}
	return ""
}

// unquoteTableNames removes the quotes that SQLite adds to table names when LoopX's upgrade from version 1 renames
// the tables.
func unquoteTableNames(text string) string {
	for _, table := range []string{"commits", "checkpoints", "head"} {
		text = strings.ReplaceAll(text, `"`+table+`"`, table)
	}
	return text
}

// inspectCheckpoints adds a finding for each checkpoint at a cursor where no read looks for one.
func (a *audit) inspectCheckpoints(s *session) error {
	return s.eachRow(func(rows *sql.Rows) error {
		var cursor int64
		err := rows.Scan(&cursor)
		if err == nil {
			a.addFinding(authority.Finding{Code: authority.FindingStrayCheckpoint,
				Cursor: authority.Cursor(cursor), Field: "checkpoints.cursor"})
		}
		return err
	}, "SELECT cursor FROM checkpoints WHERE (cursor - 1) % ? <> 0"+
		" OR cursor > (SELECT coalesce(max(cursor), 0) FROM commits) ORDER BY cursor", checkpointInterval)
}
