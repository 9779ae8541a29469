package pgstore

import "maps"

// loopxTable is what LoopX's writes need of one of its tables.
type loopxTable struct {
	columns map[string]loopxColumn
	keys    [][]string // the columns of each unique constraint
}

type loopxColumn struct {
	dataType string
	value    columnValue
}

// columnValue says what LoopX's INSERT puts into a column.
type columnValue int

const (
	leftToDefault columnValue = iota
	alwaysGiven
	sometimesNull
)

const checkpointsTable = "authority_checkpoints"

// newLoopXTable adds the columns that all tables of a Goal have. Each key begins with the tenant and the Goal.
func newLoopXTable(columns map[string]loopxColumn, keys ...[]string) loopxTable {
	table := loopxTable{columns: map[string]loopxColumn{
		"tenant_id": {"text", alwaysGiven},
		"goal_id":   {"text", alwaysGiven},
		"cursor":    {"bigint", alwaysGiven},
	}}
	maps.Copy(table.columns, columns)
	for _, key := range keys {
		table.keys = append(table.keys, append([]string{"tenant_id", "goal_id"}, key...))
	}
	return table
}

// loopxTablesV0 returns the tables that hold a Goal in schema v0, by name.
func loopxTablesV0() map[string]loopxTable {
	return map[string]loopxTable{
		"authority_heads": newLoopXTable(map[string]loopxColumn{
			"provider_revision": {"bigint", alwaysGiven},
			"head":              {"jsonb", sometimesNull},
			"updated_at":        {"timestamp with time zone", leftToDefault},
		}, []string{}),
		"authority_commits": newLoopXTable(map[string]loopxColumn{
			"provider_revision": {"bigint", alwaysGiven},
			"operation_id":      {"text", alwaysGiven},
			"projection":        {"jsonb", alwaysGiven},
		}, []string{"cursor"}, []string{"operation_id"}),
		"authority_events": newLoopXTable(map[string]loopxColumn{
			"event_index": {"integer", alwaysGiven},
			"event":       {"jsonb", alwaysGiven},
		}, []string{"cursor", "event_index"}),
		"authority_receipts": newLoopXTable(map[string]loopxColumn{
			"receipt_index": {"integer", alwaysGiven},
			"receipt":       {"jsonb", alwaysGiven},
		}, []string{"cursor", "receipt_index"}),
	}
}

// loopxTablesV1 is the same for schema v1, which stores deltas and checkpoints.
func loopxTablesV1() map[string]loopxTable {
	tables := loopxTablesV0()
	maps.Copy(tables["authority_commits"].columns, map[string]loopxColumn{
		"projection":        {"jsonb", sometimesNull},
		"delta":             {"jsonb", sometimesNull},
		"projection_digest": {"text", alwaysGiven},
	})
	tables[checkpointsTable] = newLoopXTable(map[string]loopxColumn{
		"projection":        {"jsonb", alwaysGiven},
		"projection_digest": {"text", alwaysGiven},
	}, []string{"cursor"})
	return tables
}
