package rehearsal_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestCheckResultPathAcceptsOnlyANewFileInAnExistingFolder(t *testing.T) {
	dir, file := t.TempDir(), writeTempFile(t, "an earlier result")

	assert.NoError(t, rehearsal.CheckResultPath(filepath.Join(dir, "result.json")), "a new file was refused")
	requireReason(t, rehearsal.CheckResultPath(file), "place_taken")
	requireReason(t, rehearsal.CheckResultPath(filepath.Join(dir, "missing", "result.json")), "folder_missing")
	requireReason(t, rehearsal.CheckResultPath(filepath.Join(file, "result.json")), "folder_missing")
}

func TestSaveNeverOverwrites(t *testing.T) {
	path := writeTempFile(t, "an earlier result")
	before := fixture.TreeHash(t, filepath.Dir(path))

	err := rehearsal.Save(&evidence.Rehearsal{}, path)

	requireReason(t, err, "place_taken")
	fixture.Unchanged(t, filepath.Dir(path), before)
}
