package rehearsal_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestFromHistoryRepeatsTheLastCommits(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Workload = rehearsal.FromHistory(5, time.Now)

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireOnlyWitnessMissing(t, report)
	assert.Equal(t, "recorded", report.Workload.Origin, "wrong origin of the workload")
	assert.EqualValues(t, 5, report.Workload.Operations["commit_again"], "wrong number of repeats")
	control := report.Arms[0]
	assert.EqualValues(t, transactions+5, control.Transactions, "wrong number of commits")
	last := fixture.Steps(sourceHistory())[transactions-1]
	assert.Equal(t, fixture.SHA256(last.Projection), control.HeadDigest.String(),
		"the repeated commits led to another head")
}
