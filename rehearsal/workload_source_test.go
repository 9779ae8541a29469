package rehearsal_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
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

func TestFromHistoryRefusesMarkdownFiles(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.onFiles("small")
	s.config.Workload = rehearsal.FromHistory(5, time.Now)

	_, err := s.run(t.Context())

	requireReason(t, err, "workload_not_recorded")
}

func TestFromFileReadsTheWorkloadAtOnce(t *testing.T) {
	path := writeTempFile(t,
		`{"schema_version":"loopx_migrate_workload_v2","name":"w","begins_at":"2026-11-03T09:00:00Z"}
		{"operation_id":"w-1","op":"revision_conflict"}`)

	source, err := rehearsal.FromFile(path)

	require.NoError(t, err)
	require.NoError(t, os.Remove(path))
	workload, err := source(t.Context(), nil)
	require.NoError(t, err)
	assert.Len(t, workload.Operations, 1, "wrong number of operations")
}

func TestFromFileRefusesAMissingFile(t *testing.T) {
	_, err := rehearsal.FromFile(filepath.Join(t.TempDir(), "missing"))
	requireReason(t, err, "workload_unreachable")
}

func TestFromFileRefusesAnInvalidFile(t *testing.T) {
	_, err := rehearsal.FromFile(writeTempFile(t, "not a workload"))
	requireReason(t, err, "workload_invalid")
}
