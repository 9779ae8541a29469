package cutover_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// newPassedRehearsal describes a recent rehearsal of moving the fixture goal-file-v1 to the target.
func newPassedRehearsal(r *rig.Rig, target authority.Kind) *hold.Rehearsed {
	r.Helper()
	expected := fixture.ExpectedGoal(r.T, "goal-file-v1")
	return &hold.Rehearsed{
		Digest:     authority.DigestOf([]byte("result")),
		Passed:     true,
		FinishedAt: time.Now().Add(-time.Hour),
		Program:    r.Flow.Program,
		GoalID:     rig.Goal,
		Kind:       authority.KindFile,
		Identity:   authority.Identity(expected.StoreIdentity),
		Cursor:     authority.Cursor(r.Rows),
		Revision:   authority.Revision(expected.Receipts[r.Rows-1].ProviderRevision),
		Targets:    []authority.Kind{target},
	}
}

// readLastEvidence returns what the manifest records of the last command under that name.
func readLastEvidence(r *rig.Rig, name string) string {
	r.Helper()
	steps := r.ReadManifest().Steps
	return steps[len(steps)-1].Evidence[name]
}

// assertOutdatedRehearsalsHold has a subtest for each way in which a rehearsal can differ from the move.
func assertOutdatedRehearsalsHold(r *rig.Rig, req request.Request) {
	for mismatch, change := range map[string]func(*hold.Rehearsed){
		"not_passed":      func(h *hold.Rehearsed) { h.Passed = false },
		"another_goal":    func(h *hold.Rehearsed) { h.GoalID = "another" },
		"another_source":  func(h *hold.Rehearsed) { h.Identity = "file:00000000000000000000000000000000" },
		"another_target":  func(h *hold.Rehearsed) { h.Targets = []authority.Kind{authority.KindPostgreSQL} },
		"another_program": func(h *hold.Rehearsed) { h.Program = "loopx-migrate v0.0.0" },
		"too_old":         func(h *hold.Rehearsed) { h.FinishedAt = time.Now().Add(-25 * time.Hour) },
		"not_yet":         func(h *hold.Rehearsed) { h.FinishedAt = time.Now().Add(time.Hour) },
		"another_history": func(h *hold.Rehearsed) { h.Revision = "file:231:000000000000000000000000" },
	} {
		r.T.Run(mismatch, func(t *testing.T) {
			r := r.In(t)
			req.Demand.Rehearsed = newPassedRehearsal(r, authority.KindSQLite)
			change(req.Demand.Rehearsed)

			refusal := r.RequireRefusal(req, failure.KindRefused, hold.RehearsalOutdated)

			require.Len(t, refusal.Holds, 1, "wrong number of holds")
			assert.Equal(t, mismatch, refusal.Holds[0].Record, "the hold names another mismatch")
			assert.False(t, refusal.Holds[0].Acceptable, "the hold can be accepted")
			asksForEarlierResult := strings.Contains(refusal.Holds[0].Remedy, "from before the freeze")
			canHelp := req.Command == request.CommandPromote && mismatch != "another_program"
			assert.Equal(t, canHelp, asksForEarlierResult, "wrong remedy")
		})
	}
}

func TestCutoverIsHeldByAnOutdatedRehearsal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.Flow.Program = "loopx-migrate v1.0.0"

	assertOutdatedRehearsalsHold(r, rig.CutoverTo(authority.KindSQLite))
}

func TestPromoteAcceptsOnlyAMatchingRehearsal_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.Flow.Program = "loopx-migrate v1.0.0"
	r.RunThroughCompare(authority.KindSQLite)
	promoteWith := func(demand hold.Prerequisites) request.Request {
		return request.Request{Command: request.CommandPromote, Demand: demand}
	}

	assertOutdatedRehearsalsHold(r, request.Request{Command: request.CommandPromote})

	t.Run("required but missing", func(t *testing.T) {
		r.In(t).RequireRefusal(promoteWith(hold.Prerequisites{Required: true}), failure.KindRefused, hold.RehearsalMissing)
	})

	t.Run("within a raised age limit", func(t *testing.T) {
		r := r.In(t)
		rehearsal := newPassedRehearsal(r, authority.KindSQLite)
		rehearsal.FinishedAt = time.Now().Add(-25 * time.Hour)

		r.Run(promoteWith(hold.Prerequisites{Rehearsed: rehearsal, Required: true, MaxAge: 26 * time.Hour}))

		r.RequireAuthority(authority.KindSQLite)
	})
}

func TestCutoverToAServerNeedsARehearsalByDefault_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	r.AddServer()
	rehearsal := newPassedRehearsal(r, authority.KindPostgreSQL)
	r.AppendCommits(authority.KindFile, "since", 2) // later commits do not outdate a rehearsal
	request := rig.RequestToServer(r, request.CommandCutover)
	request.MaxStall = time.Minute
	request.Accept = []manifest.Accepted{rig.KnownHold("needs_service_runtime", rig.Tenant)}

	r.RequireRefusal(request, failure.KindRefused, hold.RehearsalMissing)

	request.Demand.Rehearsed = rehearsal
	r.Run(request)

	r.RequireAuthority(authority.KindPostgreSQL)
	assert.Equal(t, rehearsal.Digest.String(), readLastEvidence(r, "rehearsal"), "the rehearsal is not recorded")
}

func TestCutoverOfALongHistoryNeedsAQualification_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.New(t, "goal-file-v1")
	folder := r.Flow.Place.FileDir()
	require.NoError(t, os.RemoveAll(folder))
	require.NoError(t, os.Mkdir(folder, 0o700))
	fixture.FileV0(t, folder, rig.Goal, fixture.History(1, hold.LongHistory, 1, 0))

	r.RequireRefusal(rig.RequestToSQLite(request.CommandCutover), failure.KindRefused, hold.QualificationMissing)
}

func TestUnsuitableQualificationHoldsTheCutoverUntilAccepted(t *testing.T) {
	r := rig.NewTiny(t)
	overBudget := &hold.Qualified{
		Digest:   authority.DigestOf([]byte("ledger")),
		Kind:     authority.KindSQLite,
		Here:     true,
		Measured: true,
		Exceeded: true,
	}
	request := rig.CutoverTo(authority.KindSQLite)
	request.Demand.Qualified = overBudget

	r.RequireRefusal(request, failure.KindRefused, hold.QualificationUnsuitable)

	request.Accept = []manifest.Accepted{rig.KnownHold(hold.QualificationUnsuitable, "budget_exceeded")}
	r.Run(request)

	assert.Equal(t, overBudget.Digest.String(), readLastEvidence(r, "qualification"), "the qualification is not recorded")
}
