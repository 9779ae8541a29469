package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

var targetOfLoopX = authority.Identity("sqlite:" + strings.Repeat("a", 32))

// beginMigrationByLoopX leaves the selector and the record of an unfinished migration, and the Goal in its journal.
func beginMigrationByLoopX(r *rig.Rig, target authority.Identity) {
	r.Helper()
	selection := fence.Selection{Provider: authority.KindFile, GoalID: rig.Goal}
	selection.StoreIdentity = r.ReadIdentity(authority.KindFile)
	require.NoError(r.T, fence.Select(r.Flow.Place, selection))
	folder := filepath.Join(r.Flow.Place.LocalProvider(), "abc")
	require.NoError(r.T, os.MkdirAll(folder, 0o700))
	record := fmt.Appendf(nil, `{"phase":"prepared","target_store_identity":"%s"}`, target)
	rig.WriteFile(r.T, filepath.Join(folder, "recovery.json"), record)
}

func readRemedyForMigrationByLoopX(r *rig.Rig) string {
	r.Helper()
	result, err := r.TryRun(rig.CutoverAccepting())
	require.Error(r.T, err, "the move was not held")
	assert.NotNil(r.T, result.Plan, "scripts expect a plan beside every hold")
	return requireHoldWithCode(r.T, failure.AsRefusal(err).Holds, "loopx_migration_unfinished").Remedy
}

func TestEndedMigrationByLoopXCanBeFinishedOrAbandoned(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	beginMigrationByLoopX(r, targetOfLoopX)

	remedy := readRemedyForMigrationByLoopX(r)

	assert.Contains(t, remedy, "migrate --goal-id "+rig.Goal+" --plan PLAN_FILE --plan-sha256 abc --execute")
	assert.Contains(t, remedy, "move authority-transition/local-provider/abc and authority/sqlite-v0/")
	assert.NotContains(t, remedy, "authority/file-v0", "the authority is to be moved away")
}

func TestStoreThatLoopXHasSelectedIsNeverToBeMovedAway(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	beginMigrationByLoopX(r, r.ReadIdentity(authority.KindFile))

	remedy := readRemedyForMigrationByLoopX(r)

	assert.Contains(t, remedy, "already in the new store")
	assert.NotContains(t, remedy, "authority/", "a store is to be moved away")
}

func TestRunningMigrationByLoopXIsAwaited(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	beginMigrationByLoopX(r, targetOfLoopX)
	marker := r.Flow.Place.MaintenanceLock() + ".ts-effect.lock"
	require.NoError(t, os.MkdirAll(filepath.Dir(marker), 0o700))
	rig.WriteFile(t, marker, fmt.Appendf(nil, `{"pid":%d,"token":"of-loopx"}`, os.Getpid()))

	remedy := readRemedyForMigrationByLoopX(r)

	assert.Contains(t, remedy, fmt.Sprintf("process %d holds", os.Getpid()))
	assert.NotContains(t, remedy, "out of the runtime root", "files are to be moved while LoopX writes them")
}
