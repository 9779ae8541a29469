package parity

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestReportJSONOmitsTodoTextAndPaths(t *testing.T) {
	b := history(authority.KindSQLite, rows)
	b.edit(rows, projection, `"text":"`, `"text":"SECRET `)
	b.edit(rows-1, projection, `"todos":[{`, `"todos":[{"SECRET key":1,`)
	b.computeLineage()

	report := compare(t, Options{}, history(authority.KindFile, rows), b)

	text, err := json.Marshal(report)
	require.NoError(t, err)
	assert.NotContains(t, string(text), "SECRET", "the JSON reveals an edited text or key")
	assert.NotContains(t, string(text), "trolley", "the JSON reveals a Todo's text")
	assert.NotContains(t, string(text), "/a/path", "the JSON reveals a path")
	assert.Contains(t, report.Readable, "SECRET", "the diff for the terminal omits the edit")
}

func TestReportJSONOmitsTheMessageOfAStoreError(t *testing.T) {
	b := history(authority.KindSQLite, 9)
	b.loadErr = b.refuse(authority.ClassFailed, authority.ReasonReadUnavailable)

	report := compare(t, Options{}, history(authority.KindFile, 9), b)

	text, err := json.Marshal(report)
	require.NoError(t, err)
	assert.Contains(t, string(text), string(authority.ReasonReadUnavailable), "the cause is missing")
	assert.NotContains(t, string(text), "/a/path", "the JSON reveals a path")
}

func TestReportListsTwentyDifferencesAndCountsAll(t *testing.T) {
	b := history(authority.KindSQLite, 30)
	for cursor := 2; cursor <= 30; cursor++ {
		b.edit(cursor, events, "mutation_event_v0", "mutation_event_v1")
	}
	b.computeLineage()

	scans := compare(t, Options{}, history(authority.KindFile, 30), b).Check(CheckScans)

	assert.Len(t, scans.Differences, 20, "wrong number of listed differences")
	assert.EqualValues(t, 29, scans.Total, "wrong total")
}
