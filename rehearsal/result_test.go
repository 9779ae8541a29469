package rehearsal_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// rehearseAndSave rehearses, and returns the path and the text of the result file.
func (s *testSetup) rehearseAndSave() (path, text string) {
	s.Helper()
	report, err := s.run(s.Context())
	require.NoError(s, err)
	path = filepath.Join(s.TempDir(), "result.json")
	require.NoError(s, rehearsal.Save(report, path))
	content, err := os.ReadFile(path)
	require.NoError(s, err)
	return path, string(content)
}

func TestPassedResultSaysWhatWasRehearsed(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Witness = independentReaders
	path, text := s.rehearseAndSave()

	got, err := rehearsal.Read(path)

	require.NoError(t, err)
	assert.True(t, got.Passed, "the rehearsal did not pass: %s", text)
	assert.Equal(t, goal, got.GoalID, "wrong Goal")
	assert.EqualValues(t, fixture.Identity, got.Identity, "wrong source")
	assert.EqualValues(t, transactions, got.Cursor, "wrong cursor")
	assert.Equal(t, []authority.Kind{authority.KindSQLite}, got.Targets, "wrong targets")
	assert.Equal(t, fixture.SHA256([]byte(text)), got.Digest.String(), "wrong digest of the file")
}

func TestIncompleteResultCannotBeEditedToPass(t *testing.T) {
	path, text := newTestSetup(t, authority.KindSQLite).rehearseAndSave()
	got, err := rehearsal.Read(path)
	require.NoError(t, err)
	assert.False(t, got.Passed, "a rehearsal without a witness counts as passed")

	edited := strings.Replace(text, `"incomplete"`, `"passed"`, 1)
	_, err = rehearsal.Read(writeTempFile(t, edited))

	requireReason(t, err, "rehearsal_invalid")
}

func TestReadRefusesAMissingResult(t *testing.T) {
	_, err := rehearsal.Read(filepath.Join(t.TempDir(), "missing"))
	requireReason(t, err, "rehearsal_unreachable")
}
