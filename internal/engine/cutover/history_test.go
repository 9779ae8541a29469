package cutover_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// assertHistory compares the Goal's history with lines such as "migration file>sqlite done downtime".
func assertHistory(r *rig.Rig, want ...string) {
	r.Helper()
	records, err := history.Read(r.Flow.Folder)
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
	r := rig.NewTinyAfterCutover(t)
	assertHistory(r, "migration file>sqlite done downtime can-roll-back")

	r.KillBehindFence(rig.CutoverTo(authority.KindFile))
	assertHistory(r, "migration file>sqlite done downtime", "migration sqlite>file unfinished downtime frozen")

	r.Run(request.Request{Command: request.CommandAbort})
	assertHistory(r,
		"migration file>sqlite done downtime can-roll-back",
		"migration sqlite>file aborted (interrupted) downtime",
	)

	r.Run(rig.RollbackRequest())
	assertHistory(r,
		"migration file>sqlite done downtime",
		"migration sqlite>file aborted (interrupted) downtime",
		"rollback sqlite>file done downtime",
	)
}

func TestHistoryHasAKilledRollback(t *testing.T) {
	r := rig.NewTinyAfterCutover(t)

	r.KillBehindFence(rig.RollbackRequest())
	assertHistory(r, "migration file>sqlite done downtime", "rollback sqlite>file unfinished downtime frozen")

	r.Run(request.Request{Command: request.CommandAbort})
	assertHistory(r,
		"migration file>sqlite done downtime can-roll-back",
		"rollback sqlite>file aborted (interrupted) downtime",
	)
}

func TestHistoryCountsAResumedMoveOnce(t *testing.T) {
	r := rig.NewTiny(t)
	r.KillBehindFence(rig.CutoverTo(authority.KindSQLite))

	r.Run(request.Request{Command: request.CommandResume})

	assertHistory(r, "migration file>sqlite done (interrupted) downtime can-roll-back")
}

func TestHistoryCountsTheStagesOfAMoveAsOneAttempt(t *testing.T) {
	r := rig.NewTiny(t)
	r.Run(rig.FreezeToSQLite())
	assertHistory(r, "migration file>sqlite unfinished downtime frozen")
	r.Run(request.Request{Command: request.CommandAbort})

	r.MigrateStepwiseTo(authority.KindSQLite)

	assertHistory(r, "migration file>sqlite aborted downtime", "migration file>sqlite done downtime can-roll-back")
}

func TestHistoryHasARefusedMove(t *testing.T) {
	r := rig.NewTiny(t)

	_, err := r.TryExecute(rig.CutoverTo(authority.KindSQLite), "op-stale", "sha256:"+authority.Digest{}.String())

	rig.AssertErrorKind(t, err, failure.KindConflict)
	assertHistory(r, "migration > refused (plan_changed)")
}

func TestRepeatedCutoverRecordsItsRehearsal(t *testing.T) {
	r := rig.New(t, "goal-file-v1")
	request := rig.CutoverTo(authority.KindSQLite)
	request.Demand.Rehearsed = newPassedRehearsal(r, authority.KindSQLite)
	execute := r.PreviewRequest(request, "op-killed")
	r.KillAtProbe(func() { _, _ = r.Flow.Run(t.Context(), execute) })

	_, err := r.Flow.Run(t.Context(), execute)

	require.NoError(t, err)
	assert.Equal(t, request.Demand.Rehearsed.Digest.String(), readLastEvidence(r, "rehearsal"))
}
