package rehearsal_test

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestArmOfNoKVNeedsItsWorkbench(t *testing.T) {
	_, err := newTestSetup(t, authority.KindNoKV).run(t.Context())

	assert.ErrorContains(t, err, "needs Options.NoKV")
}

func TestLocalArmsNeedNoServerURL(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Server = &rehearsal.Server{}

	_, err := s.run(t.Context())

	assert.NoError(t, err)
}

func TestOmittedDependenciesAreNamed(t *testing.T) {
	_, err := rehearsal.Run(t.Context(), nil, rehearsal.Options{})
	assert.ErrorContains(t, err, "the Flow of a Goal")
	_, err = rehearsal.Recorded(t.Context(), nil, 1, time.Now())
	assert.ErrorContains(t, err, "a store")
	assert.ErrorContains(t, rehearsal.Save(nil, filepath.Join(t.TempDir(), "result.json")), "a result")
}

func TestRehearsalWithDefaultsCountsForAPromotion_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	s := newTestSetup(t)
	t.Chdir(s.root) // the copies must not be made here, and the guard must not look for them here
	stores := stores.Opener{}

	report, _, err := rehearsal.RunWithConfig(t.Context(), rehearsal.Config{
		Place:   s.config.Place,
		Stores:  stores,
		Flow:    s.newFlow,
		Arms:    []authority.Kind{authority.KindSQLite},
		Witness: independent.Readers{Stores: stores},
	})

	require.NoError(t, err)
	requireResult(t, report, evidence.Passed)
	request := migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}}
	request.Demand.File = filepath.Join(t.TempDir(), "result.json")
	require.NoError(t, rehearsal.Save(report, request.Demand.File))
	source, err := migrate.Open(migrate.Options{RuntimeRoot: s.root, GoalID: goal, LoopX: "none"})
	require.NoError(t, err)
	_, err = source.Preview(t.Context(), request)
	assert.NoError(t, err, "the promotion refuses the rehearsal")
}

func TestDefaultGuardKeepsCopiesOutOfTheSource(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Guard = nil
	s.config.Parent = s.root

	_, err := s.run(t.Context())

	requireReason(t, err, "rehearsal_on_production")
}

func TestRunRefusesAFlowThatIsNotForTheCopy(t *testing.T) {
	const production = "rehearsal_on_production"
	for name, c := range map[string]struct {
		spoil      func(flow *cutover.Flow, source rehearsal.Config) *cutover.Flow
		wantReason string
	}{
		"nil": {func(*cutover.Flow, rehearsal.Config) *cutover.Flow { return nil }, "usage"},
		"no Folder": {func(flow *cutover.Flow, _ rehearsal.Config) *cutover.Flow {
			flow.Folder = nil
			return flow
		}, "usage"},
		"no Stores": {func(flow *cutover.Flow, _ rehearsal.Config) *cutover.Flow {
			flow.Stores = nil
			return flow
		}, "usage"},
		"the source's Place": {func(flow *cutover.Flow, source rehearsal.Config) *cutover.Flow {
			flow.Place = source.Place
			return flow
		}, production},
		"the source's Folder": {func(flow *cutover.Flow, source rehearsal.Config) *cutover.Flow {
			flow.Folder = manifest.Open(source.Place)
			return flow
		}, production},
		"the source's registry": {func(flow *cutover.Flow, source rehearsal.Config) *cutover.Flow {
			flow.Registration.Path = source.Registration.Path
			return flow
		}, production},
		"the source's state file": {func(flow *cutover.Flow, source rehearsal.Config) *cutover.Flow {
			flow.Registration.StateFile = source.Registration.StateFile
			return flow
		}, production},
	} {
		for _, firstSpoiledCall := range []int32{1, 2} { // the first is for the inspection, the second for an arm
			t.Run(fmt.Sprint(name, " in call ", firstSpoiledCall), func(t *testing.T) {
				s := newTestSetup(t, authority.KindSQLite)
				s.config.Registration.StateFile = filepath.Join(s.root, "goals", goal, "ACTIVE_GOAL_STATE.md")
				require.NoError(t, os.WriteFile(s.config.Registration.StateFile, []byte("# Goal\n"), 0o600))
				s.config.Registration.Path = filepath.Join(s.root, "registry.json")
				var calls atomic.Int32
				s.config.Flow = func(place authority.Place, r fence.Registration) (*cutover.Flow, error) {
					flow, err := s.newFlow(place, r)
					if calls.Add(1) >= firstSpoiledCall {
						flow = c.spoil(flow, s.config)
					}
					return flow, err
				}

				_, err := s.run(t.Context())

				requireReason(t, err, c.wantReason)
				assert.ErrorContains(t, err, "settings.Flow")
			})
		}
	}
}

func TestReusedGuardKeepsCopiesOutOfTheNextSource(t *testing.T) {
	first := newTestSetup(t, authority.KindSQLite)
	first.config.Parent = first.root
	second := newTestSetup(t, authority.KindSQLite)
	second.config.Guard = first.config.Guard
	second.config.Output = filepath.Join(second.root, "result.json")
	_, err := first.run(t.Context())
	requireReason(t, err, "rehearsal_on_production")

	_, err = second.run(t.Context())

	requireReason(t, err, "rehearsal_on_production")
	requireReason(t, first.config.Guard.Folder(first.root), "rehearsal_on_production")
}
