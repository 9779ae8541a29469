package cutover_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

func newImportedMarkdownRig(t *testing.T) *rig.MarkdownRig {
	t.Helper()
	r := rig.NewMarkdown(t)
	r.Run(rig.FreezeMarkdown())
	r.Run(request.Request{Command: request.CommandImport})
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

			result, err := r.TryRun(request.Request{Command: request.CommandCompare})

			require.ErrorContains(t, err, "changed after the freeze", "the edit was not reported")
			assert.Equal(t, failure.KindDiffers, failure.AsRefusal(err).Kind, "wrong exit status")
			assert.Contains(t, result.Report.Readable, edit.shown, "the diff does not show the edit")
			shared, err := json.Marshal(result.Report)
			require.NoError(t, err)
			assert.NotContains(t, string(shared), "Secretly", "the JSON report has the text of a Todo")
		})
	}

	// Once the edits are reverted, the failed comparisons do not block the migration.
	r.RunEach(request.CommandCompare, request.CommandPromote)
	r.RequireAuthority(authority.KindSQLite)
}

func TestCompareAllowsNewProseInFrozenMarkdown(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.EditFile(r.StatePath(), "## Objective\n", "## Objective\n\nA remark.\n")

	_, err := r.TryRun(request.Request{Command: request.CommandCompare})

	assert.NoError(t, err, "prose counts as a difference")
}

func TestResumedCompareFindsAnEditOfFrozenMarkdown(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.KillAsSoonAs(r.HasBegun(request.CommandCompare), request.Request{Command: request.CommandCompare})
	r.EditFile(r.StatePath(), "claimed_by=alice", "claimed_by=carol")

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindDiffers, "parity_differs")
}

func TestPromoteNamesTheRecordThatWasEdited(t *testing.T) {
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.Run(request.Request{Command: request.CommandCompare})
	r.EditFile(r.LeasePath(rig.LeasedTodoID), "2026-11-30T16:00:00Z", "2026-11-30T16:00:01Z")

	refusal := r.RequireRefusal(request.Request{Command: request.CommandPromote}, failure.KindRefused, "source_written")

	require.Len(t, refusal.Holds, 1, "wrong number of holds")
	assert.Contains(t, refusal.Holds[0].Detail, rig.LeasedTodoID, "the edited lease is not named")
	assert.NotContains(t, refusal.Holds[0].Detail, "(operation", "an edit is described as a commit")
}

func TestPromoteAllowsOnlyProseToChangeAfterCompare(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newImportedMarkdownRig(t)
	r.Run(request.Request{Command: request.CommandCompare})
	promote := request.Request{Command: request.CommandPromote}
	r.TypeProse()
	restoreTodo := r.BackUpFile(r.StatePath())

	r.RewordTodo()
	r.RequireRefusal(promote, failure.KindRefused, "source_written")

	restoreTodo()
	r.Run(promote)

	r.RequireAuthority(authority.KindSQLite)
	assert.Contains(t, r.ReadStateFile(), rig.TypedProse, "the prose was lost")
}
