package parity

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Arm.Compatible drops the read model, which must not count as a mismatch or
// hide one.
func TestReadModelIsCheckedBeforeTheHeadIsReduced(t *testing.T) {
	onlyTodos := func(head authority.Canonical) authority.Canonical {
		return fmt.Appendf(nil, `{"todos":%s}`, canonical.Member(head, "todos"))
	}
	store := history(authority.KindSQLite, rows)
	markdown, sqlite := store.headOnlyArm("legacy"), store.arm("sqlite")
	markdown.Compatible = onlyTodos
	sqlite.Compatible = onlyTodos

	report := compareArms(t, markdown, sqlite)
	assertOutcome(t, report, CheckConsumers, Equal)
	assert.Empty(t, report.Check(CheckConsumers).Notes, "a correct read model got a note")

	store.edit(rows, projection, `"records_sha256":"`, `"records_sha256":"0`)
	store.computeLineage()

	report = compareArms(t, markdown, sqlite)
	assertOutcome(t, report, CheckConsumers, Equal)
	notes := report.Check(CheckConsumers).Notes
	require.Len(t, notes, 1, "wrong number of notes for one incorrect read model")
	assert.Contains(t, notes[0], "read_model_mismatch: the read model of arm sqlite ",
		"the note does not name the arm")
}
