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
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// The expected texts are those of LoopX's own import.
func TestMigrationFromMarkdownImportsAsLoopXDoes(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	original := r.readFile(r.statePath())

	r.migrateToSQLite()

	fenceText := r.readFile(r.flow.Place.WriterFence())
	var writerFence struct {
		Plan string `json:"import_plan_sha256"`
	}
	require.NoError(t, json.Unmarshal(fenceText, &writerFence))
	store := r.openSQLite(side.AccessUntouched)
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
		source := legacy.Inspect(legacy.Files{Goal: markdownGoal, State: original}, r.flow.Clock())
		head := string(imported.Projection)

		assert.Len(t, source.Listing.Rows, 6, "wrong number of Todos in the state file")
		assert.Equal(t, 6, strings.Count(head, `"schema_version":"todo_item_v0"`), "wrong number of Todos in the head")
		assert.Equal(t, 1, strings.Count(head, `"task_lease_v0"`), "wrong number of leases in the head")
	})

	t.Run("the state file is unchanged and saved", func(t *testing.T) {
		r := r.in(t)

		r.requireFileText(r.statePath(), string(original))
		assert.NotNil(t, r.readManifest().Kept, "the manifest names no copy of the files")
	})

	t.Run("the manifest records who said that writers had stopped", func(t *testing.T) {
		accepted := r.in(t).readManifest().Accepted

		require.Len(t, accepted, 1, "wrong number of accepted holds")
		assert.Equal(t, "writers_not_stopped", accepted[0].Hold, "another hold was accepted")
		assert.Equal(t, r.flow.Principal, accepted[0].Owner, "the owner is not the operator")
	})
}

func TestAbortLeavesMarkdownAsItWas(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	newMarkdownRig(t).assertAbortRestoresMarkdownAfter(cutover.CommandImport)
}

func TestMarkdownCanMigrateAfterAnAbort_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, commands := range map[string][]string{
		"after freeze":  nil,
		"after compare": {cutover.CommandImport, cutover.CommandCompare},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMarkdownRig(t)
			r.assertAbortRestoresMarkdownAfter(commands...)

			r.migrateToSQLite()
		})
	}
}

// assertAbortRestoresMarkdownAfter freezes the Goal, runs the commands and aborts.
func (r *markdownRig) assertAbortRestoresMarkdownAfter(commands ...string) {
	r.Helper()
	folder := filepath.Join(r.dir, "project", ".codex")
	before := fixture.TreeHash(r.T, folder)
	r.run(freezeMarkdown())
	r.runEach(commands...)

	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.requireMarkdownAuthority()
	r.removeFiles(r.statePath() + ".lock")
	fixture.Unchanged(r.T, folder, before)
}

func TestAbortDoesNotLiftAForeignWriterFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.run(freezeMarkdown())
	r.editFile(r.flow.Place.WriterFence(), `"op-1"`, `"op-2"`)

	_, err := r.tryRun(cutover.Request{Command: cutover.CommandAbort})

	assert.ErrorIs(t, err, fence.ErrForeignFence, "abort took the fence for its own")
}

func TestMarkdownCutoverIsRefusedIfItCannotMeetTheStallLimit(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	request := cutoverMarkdown()
	request.MaxStall = time.Microsecond

	r.requireExecutionTooLong(request)

	r.requireAuthority(authority.KindLegacy)
}

func TestMarkdownCutoverIsUndoneAtTheStallLimit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	working := r.flow.Probes
	r.flow.Probes = func(authority.Kind) fence.Prober { return hangingProber{} }
	request := cutoverMarkdown()
	request.MaxStall = 3 * time.Second

	r.requireRefusal(request, hold.KindRefused, "stall_exceeded")
	r.requireMarkdownAuthority()

	r.flow.Probes = working
	r.run(cutoverMarkdown())
	r.requireVerifiedCutover()
}

func TestFailedMarkdownCutoversDoNotBlockTheNext(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	request := cutoverMarkdown()
	request.MaxStall = time.Minute
	r.failTwoCutovers(request)

	r.run(request)

	r.requireVerifiedCutover()
}

func (r *markdownRig) requireVerifiedCutover() {
	r.Helper()
	r.requireAuthority(authority.KindSQLite)
	m := r.readManifest()
	require.Len(r.T, m.Verdicts, 1, "wrong number of comparisons in the manifest")
	require.True(r.T, m.Verdicts[0].Passed, "the comparison did not pass")
	require.True(r.T, m.Promotion.FullReread, "the promoted store was not verified")
}
