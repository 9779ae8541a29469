package health_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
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

func TestRollbackPassesItsCheckWithASlowLoopX(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	listing := r.ScriptListingHead(authority.KindFile)
	r.Run(rig.CutoverAccepting())
	r.InstallLoopX("2.1.1", scriptSlowAtFirst()+listing)

	result := r.Run(rig.RollbackRequest())

	assert.Equal(t, loopx.Checked, result.LoopX.Status, result.LoopX.Summary)
	assert.Zero(t, r.CountFailedChecks(), "the history has a failed check")
}

func TestRecordedFailureEndsWithASlowCheckAndStaysInTheHistory(t *testing.T) {
	t.Parallel()
	r := rig.NewRegistered(t)
	listing := r.ScriptListingHead(authority.KindFile)
	r.Run(rig.CutoverAccepting())
	crashesUntilRepaired := `[ -e "$0.repaired" ] || { ` + losesResponse + "; }\n"
	r.InstallRecordingLoopX("2.1.1", crashesUntilRepaired+scriptSlowAtFirst()+listing)
	_, err := r.TryRun(rig.RollbackRequest())
	require.ErrorContains(t, err, "no verifiable response", "a crash has passed the check")
	require.Equal(t, "no", r.ReadListedHealth().Answer, "the failure was not recorded")
	r.RepairLoopX()

	health := r.ReadHealth()

	assert.Equal(t, "yes", health.Answer, health.Summary)
	assert.Equal(t, "yes", r.ReadListedHealth().Answer, "the pass was not recorded")
	assert.Equal(t, 1, r.CountFailedChecks(), "the history has lost the failure")
}

// lengthenJournal makes the number of commits times the size of the head exceed 256 MiB.
func lengthenJournal(r *rig.Rig) {
	r.Helper()
	r.AppendCommits(authority.KindFile, "long", 130)
	r.CommitEditedHead("large", `"handoff_mode"`, `"filler":"`+strings.Repeat("x", 2<<20)+`","handoff_mode"`)
}

// A dry run holds the Goal's lock while LoopX verifies the journal.
func TestLongJournalIsListedByTheAgentsProcessBeforeTheDryRun(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewRegistered(t)
	lengthenJournal(r)
	const script = `case "$TMPDIR $*" in
*loopx-migrate-loopx-*) echo a private process was asked >&2; exit 1;;
*"todo list"*) sleep 0.1; touch "$0.verified";;
*--dry-run*) rm "$0.verified" || exit 1;;
esac
`
	r.InstallRecordingLoopX("2.1.1", script+r.ScriptListingHead(authority.KindFile))

	health := r.ReadHealth()
	checked, err := r.Flow.Check(t.Context())

	require.NoError(t, err)
	assert.Equal(t, loopx.Compatible, health.LoopX.Status, health.LoopX.Summary)
	assert.Equal(t, loopx.Checked, checked.Health.LoopX.Status, checked.Health.LoopX.Summary)
}

func TestOnlyAMoveIntoALongJournalWarnsOfIt(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, isLong := range []bool{false, true} {
		t.Run("long="+strconv.FormatBool(isLong), func(t *testing.T) {
			r := rig.NewRegistered(t)
			r.InstallLoopX("2.1.1", "")
			if isLong {
				lengthenJournal(r)
			}
			warns := func(request request.Request) bool {
				request.OperationID = "preview"
				preview, err := r.TryDispatch(request)
				require.NoError(t, err)
				return strings.Contains(fmt.Sprint(preview.Plan.Notes), "agents' commands may time out")
			}

			assert.False(t, warns(rig.CutoverAccepting()), "a move out of the journal has the warning")
			r.Run(rig.CutoverAccepting())
			assert.Equal(t, isLong, warns(rig.RollbackRequest()), "rollback")
			assert.Equal(t, isLong, warns(rig.CutoverTo(authority.KindFile)), "cutover")
		})
	}
}
