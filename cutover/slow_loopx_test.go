package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/records/history"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// losesResponse fails as LoopX does if its background process is slow, or has crashed.
const losesResponse = `sleep 0.05
echo '{"ok":false,"error":"runtime returned no verifiable response for todo_snapshot (request budget 0.01s)"}'; exit 1`

// scriptSlowAtFirst runs out of time in the first listing of a private session. This process poses as the background
// process.
func scriptSlowAtFirst() string {
	return fmt.Sprintf(`case "$TMPDIR $*" in *loopx-migrate-loopx-*"todo list"*)
if mkdir "$TMPDIR/loopx-effect-runtime-0"; then
echo '{"pid":%d}' >"$TMPDIR/loopx-effect-runtime-0/runtime-0.json"
%s
fi
rm -r "$TMPDIR/loopx-effect-runtime-0";;
esac
`, os.Getpid(), losesResponse)
}

// scriptListingHead answers every command with a listing of a store's current head.
func (r *rig) scriptListingHead(kind authority.Kind) string {
	r.Helper()
	const listing = `{"ok":true,"todos":%s,
"authority_read":{"cursor":"%s","provider_revision":"%s","todo_read_model":{"records_sha256":"%s"}}}`
	head := r.readHead(kind)
	todos := canonical.Member(head.Projection, "todos")
	path := filepath.Join(r.TempDir(), "listing.json")
	writeFile(r.T, path, fmt.Appendf(nil, listing, todos, head.Cursor, head.Revision, authority.DigestOf(todos)))
	return "cat '" + path + "'"
}

func (r *rig) countFailedChecks() (n int) {
	r.Helper()
	outcomes, err := r.flow.Folder.Outcomes()
	require.NoError(r.T, err)
	for _, outcome := range outcomes {
		if _, is := history.AsFailedCheck(outcome); is {
			n++
		}
	}
	return n
}

func TestRollbackPassesItsCheckWithASlowLoopX(t *testing.T) {
	t.Parallel()
	r := newRegisteredRig(t)
	listing := r.scriptListingHead(authority.KindFile)
	r.run(cutoverAccepting())
	r.installLoopX("2.1.1", scriptSlowAtFirst()+listing)

	result := r.run(rollbackRequest())

	assert.Equal(t, loopx.Checked, result.LoopX.Status, result.LoopX.Summary)
	assert.Zero(t, r.countFailedChecks(), "the history has a failed check")
}

func TestRecordedFailureEndsWithASlowCheckAndStaysInTheHistory(t *testing.T) {
	t.Parallel()
	r := newRegisteredRig(t)
	listing := r.scriptListingHead(authority.KindFile)
	r.run(cutoverAccepting())
	crashesUntilRepaired := `[ -e "$0.repaired" ] || { ` + losesResponse + "; }\n"
	r.installRecordingLoopX("2.1.1", crashesUntilRepaired+scriptSlowAtFirst()+listing)
	_, err := r.tryRun(rollbackRequest())
	require.ErrorContains(t, err, "no verifiable response", "a crash has passed the check")
	require.Equal(t, "no", r.readListedHealth().Answer, "the failure was not recorded")
	r.repairLoopX()

	health := r.readHealth()

	assert.Equal(t, "yes", health.Answer, health.Summary)
	assert.Equal(t, "yes", r.readListedHealth().Answer, "the pass was not recorded")
	assert.Equal(t, 1, r.countFailedChecks(), "the history has lost the failure")
}

// lengthenJournal makes the number of commits times the size of the head exceed 256 MiB.
func (r *rig) lengthenJournal() {
	r.Helper()
	r.appendCommits(authority.KindFile, "long", 130)
	r.commitEditedHead("large", `"handoff_mode"`, `"filler":"`+strings.Repeat("x", 2<<20)+`","handoff_mode"`)
}

// A dry run holds the Goal's lock while LoopX verifies the journal.
func TestLongJournalIsListedByTheAgentsProcessBeforeTheDryRun(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRegisteredRig(t)
	r.lengthenJournal()
	const script = `case "$TMPDIR $*" in
*loopx-migrate-loopx-*) echo a private process was asked >&2; exit 1;;
*"todo list"*) sleep 0.1; touch "$0.verified";;
*--dry-run*) rm "$0.verified" || exit 1;;
esac
`
	r.installRecordingLoopX("2.1.1", script+r.scriptListingHead(authority.KindFile))

	health := r.readHealth()
	checked, err := r.flow.Check(t.Context())

	require.NoError(t, err)
	assert.Equal(t, loopx.Compatible, health.LoopX.Status, health.LoopX.Summary)
	assert.Equal(t, loopx.Checked, checked.Health.LoopX.Status, checked.Health.LoopX.Summary)
}

func TestOnlyAMoveIntoALongJournalWarnsOfIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, isLong := range []bool{false, true} {
		t.Run("long="+strconv.FormatBool(isLong), func(t *testing.T) {
			r := newRegisteredRig(t)
			r.installLoopX("2.1.1", "")
			if isLong {
				r.lengthenJournal()
			}
			warns := func(request cutover.Request) bool {
				request.OperationID = "preview"
				preview, err := r.tryDispatch(request)
				require.NoError(t, err)
				return strings.Contains(fmt.Sprint(preview.Plan.Notes), "agents' commands may time out")
			}

			assert.False(t, warns(cutoverAccepting()), "a move out of the journal has the warning")
			r.run(cutoverAccepting())
			assert.Equal(t, isLong, warns(rollbackRequest()), "rollback")
			assert.Equal(t, isLong, warns(cutoverTo(authority.KindFile)), "cutover")
		})
	}
}
