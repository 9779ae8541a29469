package cutover_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func (r *rig) previewNotes(request cutover.Request) string {
	r.Helper()
	request.OperationID = "preview"
	preview, err := r.tryDispatch(request)
	require.NoError(r.T, err)
	return fmt.Sprint(preview.Plan.Notes)
}

func TestFreezeEstimatesTheStepsOfALargeGoalOnly(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const estimate = "import, compare and promote take about"
	r := newTinyRig(t)
	freeze := requestToSQLite(cutover.CommandFreeze)
	assert.NotContains(t, r.previewNotes(freeze), estimate)

	require.NoError(t, os.RemoveAll(r.flow.Place.FileDir()))
	fixture.FileV0(t, r.flow.Place.FileDir(), goal, fixture.History(7, 2, 2500, 2500))

	assert.Contains(t, r.previewNotes(freeze), estimate)
	r.run(freeze) // the estimate is no part of the plan's digest
}
