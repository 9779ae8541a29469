package cutover_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
)

func newRigWithImportedFiles(t *testing.T) *markdownRig {
	r := newMarkdownRig(t)
	freeze := requestToSQLite(cutover.CommandFreeze)
	freeze.WritersStopped = true
	r.run(freeze)
	r.run(cutover.Request{Command: cutover.CommandImport})
	return r
}

func TestCompareFindsEditsOfFrozenMarkdownFiles(t *testing.T) {
	t.Parallel()
	r := newRigWithImportedFiles(t)
	compare := cutover.Request{Command: cutover.CommandCompare}
	for _, edit := range []struct{ file, from, to, shown string }{
		{r.statePath(), "Implement the parser", "Secretly parse", `+  "text": "[P0] Secretly parse"`},
		{r.statePath(), "claimed_by=alice", "claimed_by=carol", `+  "claimed_by": "carol"`},
		{r.statePath(), "- [-] ", "- [ ] Secretly sweep\n- [-] ", "@@ -0,0 +1,"},
		{r.statePath(), "- [-] ", "- [-] \xff", "state_file_unreadable"},
		{r.leasePath("todo_fce99541009e"), "2026-11-30T16:00:00Z", "2026-11-30T16:00:01Z", "@@ leases[todo_fce99541009e]"},
	} {
		r.editFile(edit.file, edit.from, edit.to)

		result, err := r.tryRun(compare)

		require.Error(t, err, "the stores match after %q", edit.to)
		assert.Equal(t, hold.KindDiffers, hold.AsRefusal(err).Kind, "wrong exit status after %q", edit.to)
		assert.ErrorContains(t, err, "changed after the freeze")
		assert.Contains(t, result.Report.Readable, edit.shown)
		shared, err := json.Marshal(result.Report)
		require.NoError(t, err)
		assert.NotContains(t, string(shared), "Secretly", "the report has the text of a Todo")
		r.editFile(edit.file, edit.to, edit.from)
	}
	r.run(compare)
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
}

func TestCompareAllowsNewProseInFrozenMarkdownFiles(t *testing.T) {
	t.Parallel()
	r := newRigWithImportedFiles(t)
	r.editFile(r.statePath(), "## Objective\n", "## Objective\n\nA remark.\n")
	r.run(cutover.Request{Command: cutover.CommandCompare})
}

func TestResumedCompareFindsAnEditOfFrozenMarkdownFiles(t *testing.T) {
	t.Parallel()
	r := newRigWithImportedFiles(t)
	r.killAsSoonAs(func() bool { return r.readManifest().Intent != nil }, cutover.Request{Command: cutover.CommandCompare})
	r.editFile(r.statePath(), "claimed_by=alice", "claimed_by=carol")
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindDiffers, "parity_differs")
}

func TestPromoteNamesTheRecordThatWasEdited(t *testing.T) {
	t.Parallel()
	r := newRigWithImportedFiles(t)
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.editFile(r.leasePath("todo_fce99541009e"), "2026-11-30T16:00:00Z", "2026-11-30T16:00:01Z")

	refusal := r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "source_written")

	require.Len(t, refusal.Holds, 1)
	assert.Contains(t, refusal.Holds[0].Detail, "todo_fce99541009e")
	assert.NotContains(t, refusal.Holds[0].Detail, "(operation")
}
