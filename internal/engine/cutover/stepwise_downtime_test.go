package cutover_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func previewNotes(r *rig.Rig, request request.Request) string {
	r.Helper()
	request.OperationID = "preview"
	preview, err := r.TryDispatch(request)
	require.NoError(r.T, err)
	return fmt.Sprint(preview.Plan.Notes)
}

func TestFreezeEstimatesTheStepsOfALargeGoalOnly(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const estimate = "import, compare and promote take about"
	r := rig.NewTiny(t)
	freeze := rig.RequestToSQLite(request.CommandFreeze)
	assert.NotContains(t, previewNotes(r, freeze), estimate)

	require.NoError(t, os.RemoveAll(r.Flow.Place.FileDir()))
	fixture.FileV0(t, r.Flow.Place.FileDir(), rig.Goal, fixture.History(7, 2, 2500, 2500))

	assert.Contains(t, previewNotes(r, freeze), estimate)
	r.Run(freeze) // the estimate is no part of the plan's digest
}
