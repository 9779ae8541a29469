package parity

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestTooFewOperationsAreInsufficientEvidence(t *testing.T) {
	a, b := history(authority.KindFile, 10), history(authority.KindSQLite, 10)

	report := compare(t, Options{MinimumOperations: 11}, a, b)

	assertVerdict(t, report, InsufficientEvidence)
}

func TestMissingEventKindIsInsufficientEvidence(t *testing.T) {
	a, b := history(authority.KindFile, 10), history(authority.KindSQLite, 10)

	report := compare(t, Options{RequireEventKinds: []string{"todo_upsert", "no_such_kind"}}, a, b)

	assertVerdict(t, report, InsufficientEvidence)
	assert.Equal(t, []string{"no_such_kind"}, report.Coverage.MissingEventKinds,
		"the wrong event kinds are reported as missing")
}

func TestCoverageCountsOnlyCommitsAfterSince(t *testing.T) {
	a, b := history(authority.KindFile, 10), history(authority.KindSQLite, 10)

	report := compare(t, Options{Since: 7, MinimumOperations: 4}, a, b)

	assert.EqualValues(t, 3, report.Coverage.Operations, "wrong number of operations")
	assertVerdict(t, report, InsufficientEvidence)
}

func TestCommitsBeforeSinceAreStillCompared(t *testing.T) {
	b := history(authority.KindSQLite, 10)
	b.edit(3, events, "mutation_event_v0", "mutation_event_v1")
	b.computeLineage()

	report := compare(t, Options{Since: 7, MinimumOperations: 4}, history(authority.KindFile, 10), b)

	requireDifference(t, report, CheckScans, Difference{Code: "row_differs", Cursor: 3})
	assertVerdict(t, report, Drifted) // although the coverage is insufficient too
}
