package cutover_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/records/history"
)

// assertHistory compares the Goal's history with lines such as "migration file>sqlite done downtime".
func (r *rig) assertHistory(want ...string) {
	r.Helper()
	records, err := history.Read(r.flow.Folder)
	require.NoError(r.T, err)
	var got []string
	for _, a := range records.Attempts(time.Now()) {
		line := fmt.Sprintf("%s %s>%s %s", a.Action, a.From, a.To, a.Result)
		if a.ReasonCode != "" {
			line += " (" + a.ReasonCode + ")"
		}
		if a.DowntimeMillis != nil {
			line += " downtime"
		}
		if a.Frozen {
			line += " frozen"
		}
		if a.CanRollBack {
			line += " can-roll-back"
		}
		got = append(got, line)
	}
	assert.Equal(r.T, want, got, "wrong history")
}

func TestHistoryHasAKilledMoveAfterAFinishedOne(t *testing.T) {
	r := newTinyRigAfterCutover(t)
	r.assertHistory("migration file>sqlite done downtime can-roll-back")

	r.killBehindFence(cutoverTo(authority.KindFile))
	r.assertHistory("migration file>sqlite done downtime", "migration sqlite>file unfinished downtime frozen")

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.assertHistory(
		"migration file>sqlite done downtime can-roll-back",
		"migration sqlite>file aborted (interrupted) downtime",
	)

	r.run(rollbackRequest())
	r.assertHistory(
		"migration file>sqlite done downtime",
		"migration sqlite>file aborted (interrupted) downtime",
		"rollback sqlite>file done downtime",
	)
}

func TestHistoryHasAKilledRollback(t *testing.T) {
	r := newTinyRigAfterCutover(t)

	r.killBehindFence(rollbackRequest())
	r.assertHistory("migration file>sqlite done downtime", "rollback sqlite>file unfinished downtime frozen")

	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.assertHistory(
		"migration file>sqlite done downtime can-roll-back",
		"rollback sqlite>file aborted (interrupted) downtime",
	)
}

func TestHistoryCountsAResumedMoveOnce(t *testing.T) {
	r := newTinyRig(t)
	r.killBehindFence(cutoverTo(authority.KindSQLite))

	r.run(cutover.Request{Command: cutover.CommandResume})

	r.assertHistory("migration file>sqlite done (interrupted) downtime can-roll-back")
}

func TestHistoryCountsTheStagesOfAMoveAsOneAttempt(t *testing.T) {
	r := newTinyRig(t)
	r.run(freezeToSQLite())
	r.assertHistory("migration file>sqlite unfinished downtime frozen")
	r.run(cutover.Request{Command: cutover.CommandAbort})

	r.migrateStepwiseTo(authority.KindSQLite)

	r.assertHistory("migration file>sqlite aborted downtime", "migration file>sqlite done downtime can-roll-back")
}

func TestHistoryHasARefusedMove(t *testing.T) {
	r := newTinyRig(t)

	_, err := r.tryExecute(cutoverTo(authority.KindSQLite), "op-stale", "sha256:"+authority.Digest{}.String())

	assertErrorKind(t, err, hold.KindConflict)
	r.assertHistory("migration > refused (plan_changed)")
}

func TestRepeatedCutoverRecordsItsRehearsal(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	request := cutoverTo(authority.KindSQLite)
	request.Demand.Rehearsed = r.newPassedRehearsal(authority.KindSQLite)
	execute := r.previewRequest(request, "op-killed")
	r.killAtProbe(func() { _, _ = r.flow.Run(t.Context(), execute) })

	_, err := r.flow.Run(t.Context(), execute)

	require.NoError(t, err)
	assert.Equal(t, request.Demand.Rehearsed.Digest.String(), r.readLastEvidence("rehearsal"))
}
