package cutover_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Without that folder, nothing could be saved for a rollback.
func TestFreezeIsRefusedWhenAFileBlocksTheMigrationFolder(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	rig.WriteFile(t, filepath.Dir(r.Flow.Folder.Dir()), []byte("in the way"))

	r.RequireRefusalWithoutChange(rig.FreezeToSQLite(), failure.KindUnreachable, "place_taken")
}

func TestRollbackOnAFullDiskFinishesOnceSpaceIsFreed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	moveToSmallDisk(r)
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, "later", 3)
	filler := filepath.Join(r.Flow.Place.Root(), "filler")
	fillSmallDisk(t, filler)

	_, err := r.TryRun(rig.RollbackRequest())

	require.Contains(t, []failure.Kind{failure.KindUnproved, failure.KindUnreachable}, failure.AsRefusal(err).Kind,
		"wrong exit status for: %v", err)
	require.NotEqual(t, fence.SelectorAbsent, fence.ReadSelector(r.Flow.Place).State,
		"the failed rollback published the source")

	require.NoError(t, os.Remove(filler))
	if r.ReadManifest().Intent != nil {
		r.Run(request.Request{Command: request.CommandResume})
	} else {
		r.Run(rig.RollbackRequest())
	}

	r.RequireAuthority(authority.KindFile)
	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
	assert.Equal(t, authority.Cursor(r.Rows+3), r.ReadHead(authority.KindFile).Cursor, "wrong last commit")
}

// moveToSmallDisk moves the Goal to a file system of 16 MiB, or skips the test.
func moveToSmallDisk(r *rig.Rig) {
	r.Helper()
	if os.Getuid() != 0 {
		r.Skip("only root can mount a small file system")
	}
	mount := filepath.Join(r.TempDir(), "small")
	require.NoError(r.T, os.Mkdir(mount, 0o700))
	host := clitest.Local(r.T)
	if mounted := host.Run("mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", mount); mounted.Exit != 0 {
		r.Skipf("cannot mount a small file system: %s", mounted.Text)
	}
	r.Cleanup(func() { host.Run("umount", "-l", mount).OK(r.T) })

	root := filepath.Join(mount, "runtime")
	require.NoError(r.T, os.CopyFS(root, os.DirFS(r.Flow.Place.Root())))
	r.UseRoot(root)
}

// fillSmallDisk writes a file until the disk is full.
func fillSmallDisk(t *testing.T, path string) {
	t.Helper()
	file, err := os.Create(path)
	require.NoError(t, err)
	defer file.Close()

	block := make([]byte, 64<<10)
	for range 1 << 12 {
		if _, err := file.Write(block); err != nil {
			return
		}
	}
	require.FailNow(t, "the small disk never filled up")
}

func TestRollbackToMarkdownNeedsSpaceForTheWholeHistory(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMigratedMarkdown(t)
	database := r.OpenSQLite(driver.AccessWrite)
	head, err := database.Load(t.Context())
	require.NoError(t, err)
	_, err = database.Commit(t.Context(), authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: "long",
		Events:      []byte("[]"),
		Projection:  head.Projection,
		Receipts:    []byte(`[{"log":"` + strings.Repeat("x", 9<<20) + `"}]`), // fits the small disk only once
	})
	require.NoError(t, errors.Join(err, database.Close()))
	registration := r.Flow.Registration
	moveToSmallDisk(r.Rig)
	r.Flow.Place, err = authority.NewPlace(r.Flow.Place.Root(), rig.MarkdownGoal)
	require.NoError(t, err)
	r.Flow.Folder = manifest.Open(r.Flow.Place)
	r.Flow.Registration = fence.Registration{StateFile: registration.StateFile}

	preview, _ := r.TryRun(rig.RollbackToMarkdown())

	require.NotNil(t, preview.Plan, "the rollback has no plan")
	requireHoldWithCode(t, preview.Plan.Holds, "no_space")
}
