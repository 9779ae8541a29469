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
