package cutover_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// fixedAnswerProber is a test write with a predetermined result.
type fixedAnswerProber struct {
	refused bool
	answer  string
}

func (p fixedAnswerProber) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "a writer", Refused: p.refused, Answer: p.answer}, nil
}

func TestWriteRefusedForAnotherReasonProvesNoFence(t *testing.T) {
	for _, request := range []request.Request{rig.FreezeToSQLite(), rig.CutoverTo(authority.KindSQLite)} {
		t.Run(request.Command, func(t *testing.T) {
			r := rig.NewTiny(t)
			r.Flow.Probes = func(authority.Kind) fence.Prober {
				return fixedAnswerProber{refused: true, answer: "goal_not_registered"}
			}

			r.RequireRefusal(request, failure.KindUnproved, "probe_inconclusive")

			r.RequireAuthority(authority.KindFile)
			assert.NoError(t, r.TryCommit(authority.KindFile), "the source is not writable")
		})
	}
}

func TestIncidentOfAnEarlierFreezeDoesNotStopAResumedPromotion(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	probes := r.Flow.Probes
	r.Flow.Probes = func(authority.Kind) fence.Prober { return fixedAnswerProber{answer: "written"} }
	r.RequireRefusal(rig.FreezeToSQLite(), failure.KindUnproved, "fence_does_not_hold")
	r.Flow.Probes = probes
	require.NotEmpty(t, r.ReadManifest().Incidents, "the write through the fence was not recorded")

	r.RunThroughCompare(authority.KindSQLite)
	stopInterrupting := r.InterruptAtOpen(r.Flow.Place.Database(), driver.AccessLive)
	r.RequireRefusal(request.Request{Command: request.CommandPromote}, failure.KindInterrupted, "interrupted")
	stopInterrupting()

	r.Run(request.Request{Command: request.CommandResume})

	r.RequireAuthority(authority.KindSQLite)
}

// fencedOpenHookStores replaces the first store that is opened for writing with its own fence engaged.
type fencedOpenHookStores struct {
	driver.Drivers
	replace func(store authority.History, fenceID string) authority.History
}

func (s *fencedOpenHookStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	store, err := s.Drivers.Open(ctx, ref)
	if err != nil {
		return store, err
	}
	fencer, canBeFenced := store.(driver.Fencer)
	if !canBeFenced || ref.Access != driver.AccessWrite || s.replace == nil {
		return store, nil
	}
	if id, engaged, _ := fencer.Fence(ctx); engaged {
		store = s.replace(store, id)
		s.replace = nil
	}
	return store, nil
}

func TestCutoverIsUndoneWhenTheFenceInsideTheSourceLetsACommitThrough(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	liftFence := func(store authority.History, id string) authority.History {
		assert.NoError(t, store.(driver.Fencer).LiftFence(t.Context(), id))
		return store
	}
	r.Flow.Stores = &fencedOpenHookStores{Drivers: r.Flow.Stores, replace: liftFence}

	r.RequireRefusal(rig.CutoverTo(authority.KindFile), failure.KindUnproved, "fence_does_not_hold")

	r.RequireNoFile(r.Flow.Place.Journal())
	incident := r.RequireSoleIncident()
	assert.Equal(t, "fence_does_not_hold", incident.Code, "wrong incident")
	assert.EqualValues(t, r.Rows+1, incident.Cursor, "the incident names the wrong commit")
	r.RequireAuthority(authority.KindSQLite)
	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the source is not writable")
}

// failingCommitStore fails every commit with err.
type failingCommitStore struct {
	authority.History
	err error
}

func (s failingCommitStore) Commit(context.Context, authority.CommitRequest) (authority.Applied, error) {
	return authority.Applied{}, s.err
}

func TestCommitThatFailsForAnotherReasonProvesNoFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTinyAfterCutover(t)
	commits := r.ListCommits(authority.KindSQLite)
	errDriver := errors.New("the driver failed")
	failCommits := func(store authority.History, _ string) authority.History {
		return failingCommitStore{History: store, err: errDriver}
	}
	r.Flow.Stores = &fencedOpenHookStores{Drivers: r.Flow.Stores, replace: failCommits}

	_, err := r.TryRun(rig.CutoverTo(authority.KindFile))

	require.ErrorIs(t, err, errDriver, "the cutover did not report the commit's error")
	r.RequireNoFile(r.Flow.Place.Journal())
	r.RequireWritableWith(authority.KindSQLite, commits)
}
