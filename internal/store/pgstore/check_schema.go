package pgstore

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

const (
	findingSchema      = "schema_differs"
	findingExtraObject = "extra_object"
)

// defaultSequences is a subquery for the sequences that the defaults of LoopX's tables draw from, as a serial
// column's does. Unlike an identity column, such a default needs a privilege of the inserting role.
const defaultSequences = `(SELECT ad.adrelid AS relation, ad.adnum AS attribute, dep.refobjid AS sequence
	FROM pg_catalog.pg_attrdef AS ad JOIN pg_catalog.pg_class AS tab ON tab.oid = ad.adrelid
	JOIN pg_catalog.pg_depend AS dep ON dep.classid = 'pg_catalog.pg_attrdef'::regclass AND dep.objid = ad.oid
		AND dep.refclassid = 'pg_catalog.pg_class'::regclass
	JOIN pg_catalog.pg_sequence AS seq ON seq.seqrelid = dep.refobjid
	WHERE tab.relnamespace = to_regnamespace('loopx_control_plane') AND starts_with(tab.relname::text, 'authority_') OFFSET 0)`

// catalogQuery describes the schema's tables as one JSON object, which decodes into a catalog.
const catalogQuery = `SELECT coalesce(json_object_agg(c.relname, json_build_object(
	'unlogged', c.relpersistence <> 'p',
	'rowSecurity', c.relrowsecurity AND EXISTS (SELECT 1 FROM pg_catalog.pg_policy WHERE polrelid = c.oid AND polpermissive),
	'columns', (SELECT json_object_agg(attname, json_build_object(
			'type', format_type(atttypid, atttypmod), 'notNull', attnotnull, 'hasDefault', atthasdef OR attidentity <> '',
			'missingGrant', (SELECT format('GRANT USAGE ON SEQUENCE %s TO %s', s.sequence::regclass, string_agg(DISTINCT r.oid::regrole::text, ', '))
				FROM ` + defaultSequences + ` AS s, aclexplode(c.relacl) AS acl JOIN pg_catalog.pg_roles AS r ON r.oid = acl.grantee
				WHERE atthasdef AND s.relation = c.oid AND s.attribute = attnum AND acl.privilege_type = 'INSERT'
					AND NOT has_sequence_privilege(r.oid, s.sequence, 'USAGE, UPDATE') GROUP BY s.sequence LIMIT 1)))
		FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
	'uniqueIndexes', (SELECT json_object_agg(x.relname, json_build_object(
			'complete', i.indisvalid AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL,
			'columns', ARRAY(SELECT attname FROM pg_catalog.pg_attribute
				WHERE attrelid = c.oid AND attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]))))
		FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS x ON x.oid = i.indexrelid WHERE i.indrelid = c.oid AND i.indisunique),
	'constraints', ARRAY(SELECT conname FROM pg_catalog.pg_constraint WHERE conrelid = c.oid AND contype IN ('c', 'f', 'x'))
	)), '{}')::text
	FROM pg_catalog.pg_class AS c WHERE c.relnamespace = to_regnamespace('loopx_control_plane') AND c.relkind IN ('r', 'p')`

// catalog has the tables that a database really has, by name.
type catalog map[string]catalogTable

type catalogTable struct {
	Unlogged      bool
	RowSecurity   bool
	Columns       map[string]catalogColumn
	UniqueIndexes map[string]catalogIndex
	Constraints   []string // all but the unique ones
}

type catalogColumn struct {
	Type       string
	NotNull    bool
	HasDefault bool
	// MissingGrant is the statement that lets every role that inserts rows use the default's sequence, or "".
	MissingGrant string
}

type catalogIndex struct {
	Complete bool // it covers every row, at once, and has no expression
	Columns  []string
}

func (i catalogIndex) includes(key []string) bool {
	return !slices.ContainsFunc(key, func(column string) bool { return !slices.Contains(i.Columns, column) })
}

// CheckSchema lists the changes to LoopX's tables that can lose or refuse commits, or show them to other tenants. An
// added constraint may be harmless, and has the code extra_object; all else has schema_differs, with its remedy.
// Triggers, rules and policies are listed by ForeignObjects.
func (s *Store) CheckSchema(ctx context.Context) (authority.Findings, error) {
	var tables catalog
	err := s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		in.queueQueryWithVisitor(func(values [][]byte) error { return json.Unmarshal(values[0], &tables) }, catalogQuery)
		return in.flush(ctx)
	})
	if err != nil {
		return nil, s.wrapError("audit", err, defaultReadError)
	}
	found := tables.findChanges()
	for _, name := range slices.Sorted(maps.Keys(tables.expectedTables())) {
		if table, exists := tables[name]; exists && !table.RowSecurity {
			found = append(found, schemaFinding("row security of "+name, "it is disabled or has no policy; run pg install"))
		}
	}
	return found, nil
}

func schemaFinding(object, detail string) authority.Finding {
	return authority.Finding{Code: findingSchema, Field: object, Detail: detail}
}

func (c catalog) expectedTables() map[string]loopxTable {
	if _, isV1 := c[checkpointsTable]; isV1 {
		return loopxTablesV1()
	}
	return loopxTablesV0()
}

// findChanges checks the tables that exist. A missing one fails every read.
func (c catalog) findChanges() (found authority.Findings) {
	expected := c.expectedTables()
	for name, table := range c {
		want, holdsGoals := expected[name]
		isNeeded := holdsGoals || name == "authority_store_metadata" || strings.HasPrefix(name, "loopx_migrate_")
		if isNeeded && table.Unlogged {
			found = append(found, schemaFinding("table "+name,
				"it is unlogged, so a crash of the server empties it; run ALTER TABLE loopx_control_plane."+name+" SET LOGGED"))
		}
		if holdsGoals {
			found = slices.Concat(found, table.findChangedColumns(name, want),
				table.findMissingKeys(name, want), table.findAddedConstraints(name, want))
		}
	}
	slices.SortFunc(found, func(a, b authority.Finding) int { return strings.Compare(a.Field, b.Field) })
	return found
}

func (t catalogTable) findChangedColumns(table string, want loopxTable) (found authority.Findings) {
	add := func(column, detail string) {
		found = append(found, schemaFinding("column "+column+" of "+table, detail))
	}
	for name, expected := range want.columns {
		if _, exists := t.Columns[name]; !exists {
			add(name, "it is missing; add it with the type "+expected.dataType)
		}
	}
	for name, column := range t.Columns {
		switch expected, isKnown := want.columns[name]; {
		case isKnown && column.Type != expected.dataType:
			add(name, "its type is "+column.Type+"; change it back to "+expected.dataType)
		case column.NotNull && expected.value == sometimesNull:
			add(name, "it refuses the NULL that LoopX writes; drop its NOT NULL")
		case column.NotNull && expected.value == leftToDefault && !column.HasDefault:
			add(name, "it needs a value that LoopX does not give; set a default, or drop its NOT NULL")
		case column.MissingGrant != "":
			add(name, "its default needs a sequence that not every writer may use; run "+column.MissingGrant)
		}
	}
	return found
}

func (t catalogTable) findMissingKeys(table string, want loopxTable) (found authority.Findings) {
	indexes := slices.Collect(maps.Values(t.UniqueIndexes))
	for _, key := range want.keys {
		enforcesKey := func(i catalogIndex) bool { return i.Complete && len(i.Columns) == len(key) && i.includes(key) }
		if !slices.ContainsFunc(indexes, enforcesKey) {
			columns := "(" + strings.Join(key, ", ") + ")"
			found = append(found, schemaFinding("key "+columns+" of "+table,
				"LoopX relies on this unique constraint; run ALTER TABLE loopx_control_plane."+table+" ADD UNIQUE "+columns))
		}
	}
	return found
}

func (t catalogTable) findAddedConstraints(table string, want loopxTable) (found authority.Findings) {
	add := func(object string) {
		found = append(found, authority.Finding{Code: findingExtraObject, Field: object + " on " + table})
	}
	for name, index := range t.UniqueIndexes {
		if !slices.ContainsFunc(want.keys, index.includes) { // otherwise it refuses only what that key refuses
			add("unique index " + name)
		}
	}
	for _, name := range t.Constraints {
		if !isLoopXConstraint("constraint", name) {
			add("constraint " + name)
		}
	}
	return found
}
