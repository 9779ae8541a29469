package cutover_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func newImportedMarkdownRig(t *testing.T) *rig.MarkdownRig {
	t.Helper()
	r := rig.NewMarkdown(t)
	r.Run(rig.FreezeMarkdown())
	r.Run(cutover.Request{Command: cutover.CommandImport})
	return r
}

func TestCompareFindsEditsOfFrozenMarkdown(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	for name, edit := range map[string]struct{ file, from, to, shown string }{
		"changed text": {
			file:  r.StatePath(),
			from:  "Implement the parser",
			to:    "Secretly parse",
			shown: `+  "text": "[P0] Secretly parse"`,
		},
		"changed claim": {
			file:  r.StatePath(),
			from:  "claimed_by=alice",
			to:    "claimed_by=carol",
			shown: `+  "claimed_by": "carol"`,
		},
		"added Todo": {
			file:  r.StatePath(),
			from:  "- [-] ",
			to:    "- [ ] Secretly sweep\n- [-] ",
			shown: "@@ -0,0 +1,",
		},
		"invalid UTF-8": {
			file:  r.StatePath(),
			from:  "- [-] ",
			to:    "- [-] \xff",
			shown: "state_file_unreadable",
		},
		"changed lease": {
			file:  r.LeasePath(rig.LeasedTodoID),
			from:  "2026-11-30T16:00:00Z",
			to:    "2026-11-30T16:00:01Z",
			shown: "@@ leases[todo_fce99541009e]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := r.In(t)
			t.Cleanup(r.BackUpFile(edit.file))
			r.EditFile(edit.file, edit.from, edit.to)

			result, err := r.TryRun(cutover.Request{Command: cutover.CommandCompare})

			require.ErrorContains(t, err, "changed after the freeze", "the edit was not reported")
			assert.Equal(t, hold.KindDiffers, hold.AsRefusal(err).Kind, "wrong exit status")
			assert.Contains(t, result.Report.Readable, edit.shown, "the diff does not show the edit")
			shared, err := json.Marshal(result.Report)
			require.NoError(t, err)
			assert.NotContains(t, string(shared), "Secretly", "the JSON report has the text of a Todo")
		})
	}

	// Once the edits are reverted, the failed comparisons do not block the migration.
	r.RunEach(cutover.CommandCompare, cutover.CommandPromote)
	r.RequireAuthority(authority.KindSQLite)
}

func TestCompareAllowsNewProseInFrozenMarkdown(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.EditFile(r.StatePath(), "## Objective\n", "## Objective\n\nA remark.\n")

	_, err := r.TryRun(cutover.Request{Command: cutover.CommandCompare})

	assert.NoError(t, err, "prose counts as a difference")
}

func TestResumedCompareFindsAnEditOfFrozenMarkdown(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.KillAsSoonAs(r.HasBegun(cutover.CommandCompare), cutover.Request{Command: cutover.CommandCompare})
	r.EditFile(r.StatePath(), "claimed_by=alice", "claimed_by=carol")

	r.RequireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindDiffers, "parity_differs")
}

func TestPromoteNamesTheRecordThatWasEdited(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.Run(cutover.Request{Command: cutover.CommandCompare})
	r.EditFile(r.LeasePath(rig.LeasedTodoID), "2026-11-30T16:00:00Z", "2026-11-30T16:00:01Z")

	refusal := r.RequireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "source_written")

	require.Len(t, refusal.Holds, 1, "wrong number of holds")
	assert.Contains(t, refusal.Holds[0].Detail, rig.LeasedTodoID, "the edited lease is not named")
	assert.NotContains(t, refusal.Holds[0].Detail, "(operation", "an edit is described as a commit")
}

func TestPromoteAllowsOnlyProseToChangeAfterCompare(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.Run(cutover.Request{Command: cutover.CommandCompare})
	promote := cutover.Request{Command: cutover.CommandPromote}
	r.TypeProse()
	restoreTodo := r.BackUpFile(r.StatePath())

	r.RewordTodo()
	r.RequireRefusal(promote, hold.KindRefused, "source_written")

	restoreTodo()
	r.Run(promote)

	r.RequireAuthority(authority.KindSQLite)
	assert.Contains(t, r.ReadStateFile(), rig.TypedProse, "the prose was lost")
}
