package cutover_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// The expected texts are those of LoopX's own import.
func TestMigrationFromMarkdownImportsAsLoopXDoes(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	original := r.ReadFile(r.StatePath())

	r.MigrateToSQLite()

	fenceText := r.ReadFile(r.Flow.Place.WriterFence())
	var writerFence struct {
		Plan string `json:"import_plan_sha256"`
	}
	require.NoError(t, json.Unmarshal(fenceText, &writerFence))
	store := r.OpenSQLite(driver.AccessReadOnly)
	defer store.Close()
	page, err := store.Scan(t.Context(), 0, 5)
	require.NoError(t, err)
	require.Len(t, page.Transactions, 1, "the import is not one commit")
	require.False(t, page.HasMore, "commits follow the import")
	imported := page.Transactions[0]

	t.Run("the writer fence names the operation", func(t *testing.T) {
		const want = `{
  "schema_version": "loopx_cold_source_import_writer_fence_v0",
  "state": "engaged",
  "goal_id": "demo-small",
  "fence_id": "cold-import:op-1",
  "import_operation_id": "op-1",
  "import_plan_sha256": %q
}
`
		assert.Equal(t, fmt.Sprintf(want, writerFence.Plan), string(fenceText), "the fence differs from LoopX's")
	})

	t.Run("the commit names the operation, the plan and the source", func(t *testing.T) {
		want := `[{"goal_id":"demo-small","import_plan_sha256":"` + writerFence.Plan + `","operation_id":"op-1",` +
			`"schema_version":"loopx_cold_source_import_%s_v0",` +
			`"source_projection_sha256":"` + fixture.SHA256(imported.Projection) + `"}]`

		assert.Equal(t, "op-1", imported.OperationID, "the commit is not the operation that the fence names")
		assert.Equal(t, fmt.Sprintf(want, "event"), string(imported.Events), "the event differs from LoopX's")
		assert.Equal(t, fmt.Sprintf(want, "receipt"), string(imported.Receipts), "the receipt differs from LoopX's")
	})

	t.Run("the head has every Todo and lease", func(t *testing.T) {
		source := markdown.Inspect(markdown.Files{Goal: rig.MarkdownGoal, State: original}, r.Flow.Clock())
		head := string(imported.Projection)

		assert.Len(t, source.Listing.Rows, 6, "wrong number of Todos in the state file")
		assert.Equal(t, 6, strings.Count(head, `"schema_version":"todo_item_v0"`), "wrong number of Todos in the head")
		assert.Equal(t, 1, strings.Count(head, `"task_lease_v0"`), "wrong number of leases in the head")
	})

	t.Run("the state file is unchanged and saved", func(t *testing.T) {
		r := r.In(t)

		r.RequireFileText(r.StatePath(), string(original))
		assert.NotNil(t, r.ReadManifest().Kept, "the manifest names no copy of the files")
	})

	t.Run("the manifest records who said that writers had stopped", func(t *testing.T) {
		accepted := r.In(t).ReadManifest().Accepted

		require.Len(t, accepted, 1, "wrong number of accepted holds")
		assert.Equal(t, "writers_not_stopped", accepted[0].Hold, "another hold was accepted")
		assert.Equal(t, r.Flow.Principal, accepted[0].Owner, "the owner is not the operator")
	})
}

func TestAbortLeavesMarkdownAsItWas(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	assertAbortRestoresMarkdownAfter(rig.NewMarkdown(t), request.CommandImport)
}

func TestMarkdownCanMigrateAfterAnAbort_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, commands := range map[string][]string{
		"after freeze":  nil,
		"after compare": {request.CommandImport, request.CommandCompare},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.NewMarkdown(t)
			assertAbortRestoresMarkdownAfter(r, commands...)

			r.MigrateToSQLite()
		})
	}
}

// assertAbortRestoresMarkdownAfter freezes the Goal, runs the commands and aborts.
func assertAbortRestoresMarkdownAfter(r *rig.MarkdownRig, commands ...string) {
	r.Helper()
	folder := filepath.Join(r.Dir, "project", ".codex")
	before := fixture.TreeHash(r.T, folder)
	r.Run(rig.FreezeMarkdown())
	r.RunEach(commands...)

	r.Run(request.Request{Command: request.CommandAbort})

	r.RequireMarkdownAuthority()
	r.RemoveFiles(r.StatePath() + ".lock")
	fixture.Unchanged(r.T, folder, before)
}

func TestAbortDoesNotLiftAForeignWriterFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.Run(rig.FreezeMarkdown())
	r.EditFile(r.Flow.Place.WriterFence(), `"op-1"`, `"op-2"`)

	_, err := r.TryRun(request.Request{Command: request.CommandAbort})

	assert.ErrorIs(t, err, fence.ErrForeignFence, "abort took the fence for its own")
}

func TestMarkdownCutoverIsRefusedIfItCannotMeetTheStallLimit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	request := rig.CutoverMarkdown()
	request.MaxStall = time.Microsecond

	requireExecutionTooLong(r.Rig, request)

	r.RequireAuthority(authority.KindLegacy)
}

func TestMarkdownCutoverIsUndoneAtTheStallLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	working := r.Flow.Probes
	r.Flow.Probes = func(authority.Kind) fence.Prober { return rig.HangingProber{} }
	request := rig.CutoverMarkdown()
	request.MaxStall = 3 * time.Second

	r.RequireRefusal(request, failure.KindRefused, "stall_exceeded")
	r.RequireMarkdownAuthority()

	r.Flow.Probes = working
	r.Run(rig.CutoverMarkdown())
	requireVerifiedCutover(r)
}

func TestFailedMarkdownCutoversDoNotBlockTheNext(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	request := rig.CutoverMarkdown()
	request.MaxStall = time.Minute
	r.FailTwoCutovers(request)

	r.Run(request)

	requireVerifiedCutover(r)
}

func requireVerifiedCutover(r *rig.MarkdownRig) {
	r.Helper()
	r.RequireAuthority(authority.KindSQLite)
	m := r.ReadManifest()
	require.Len(r.T, m.Verdicts, 1, "wrong number of comparisons in the manifest")
	require.True(r.T, m.Verdicts[0].Passed, "the comparison did not pass")
	require.True(r.T, m.Promotion.FullReread, "the promoted store was not verified")
}
