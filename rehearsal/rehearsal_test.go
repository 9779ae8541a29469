package rehearsal_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestThreeArmsAgreeAndRollBack_Slow(t *testing.T) {
	targets := []authority.Kind{authority.KindSQLite, authority.KindPostgreSQL}
	s := newTestSetup(t, slices.Clone(targets)...)
	s.onServer()

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireOnlyWitnessMissing(t, report)
	assertChecksPassed(t, report)
	assert.True(t, report.Source.LeftAlone(), "the source is reported as changed")
	assert.Len(t, report.Stalls, 4, "not every cutover and rollback has one downtime")
	assertNotChecked(t, report, "hold needs_service_runtime", "a real cutover")

	requireRollbacksProved(t, report, 2)
	for _, rollback := range report.WayBack {
		assert.NotZero(t, rollback.Exported, "a rollback exported nothing: %+v", rollback)
	}

	require.Len(t, report.Arms, 3, "wrong number of arms")
	control := report.Arms[0]
	commits := transactions + report.WayBack[0].Exported
	for _, arm := range report.Arms[1:] {
		assert.Equal(t, control.LogicalDigest, arm.LogicalDigest, "%s has another history", arm.Name)
		assert.Equal(t, control.HeadDigest, arm.HeadDigest, "%s has another head", arm.Name)
		assert.Equal(t, commits, arm.Transactions, "wrong number of commits in %s", arm.Name)
	}

	assert.EqualValues(t, transactions, report.Plan.Cursor, "the plan has the wrong cursor")
	assert.EqualValues(t, fixture.Identity, report.Plan.SourceIdentity, "the plan has the wrong source")
	assert.Equal(t, targets, report.Plan.Targets, "the plan has the wrong targets")

	text, err := report.Encode()
	require.NoError(t, err)
	_, err = evidence.DecodeRehearsal(text)
	assert.NoError(t, err, "the result cannot be read back")
	assert.NotContains(t, string(text), s.config.Parent, "the result reveals the copies' path")
	assert.NotContains(t, string(text), s.root, "the result reveals the source's path")
}

// assertChecksPassed checks the verdicts of a rehearsal with two migrated arms.
func assertChecksPassed(t *testing.T, report *evidence.Rehearsal) {
	t.Helper()
	runs := map[string]int{}
	for _, v := range report.Verdicts {
		name := v.By + " " + v.Check
		runs[name]++
		assert.NotEqual(t, parity.Differs, v.Outcome, "%s found %+v", name, v.Differences)
		assert.NotEqual(t, parity.Failed, v.Outcome, "%s failed with %+v", name, v.Differences)
		if v.Outcome == parity.Equal {
			assert.NotZero(t, v.Compared, "%s passed without comparing anything", name)
		}
	}
	for name, want := range map[string]int{
		"rehearsal answers":        1,
		"parity head":              1,
		"parity receipts":          1,
		"parity scans":             1,
		"parity lineage":           1,
		"parity consumers":         1,
		"parity way_back_lineage":  2,
		"parity way_back_receipts": 2,
	} {
		assert.Equal(t, want, runs[name], "%s ran the wrong number of times", name)
	}
}

// alteringStores opens SQLite stores that alter the events of one operation.
type alteringStores struct {
	driver.Drivers
	operationID string
}

func (s alteringStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	opened, err := s.Drivers.Open(ctx, ref)
	if err != nil || ref.Kind != authority.KindSQLite || ref.Access != driver.AccessWrite {
		return opened, err
	}
	return alteringStore{opened, opened.(driver.Fencer), s.operationID}, nil
}

type alteringStore struct {
	authority.History
	driver.Fencer
	operationID string
}

func (s alteringStore) Commit(
	ctx context.Context, r authority.CommitRequest,
) (authority.Applied, error) {
	if r.OperationID == s.operationID {
		r.Events = bytes.Replace(r.Events, []byte("mutation_event_v0"), []byte("mutation_event_v1"), 1)
	}
	return s.History.Commit(ctx, r)
}

func TestArmThatAltersACommitFailsTheRehearsal(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Stores = alteringStores{s.config.Stores, "rehearsal-000002"}

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireResult(t, report, evidence.Failed)
	require.NotNil(t, report.First, "no difference is named")
	assert.EqualValues(t, transactions+2, report.First.Cursor, "the wrong commit is named")
	assert.Equal(t, "rehearsal-000002", report.First.OperationID, "the wrong operation is named")
	assert.Equal(t, "events[0].schema_version", report.First.Field, "the wrong field is named")
	require.Len(t, report.WayBack, 1, "wrong number of rollbacks")
	assert.False(t, report.WayBack[0].Proved, "the rollback of the altered arm counts as proved")
}

// A real migration would need another handoff mode, and would wait for the
// active lease. The rehearsal goes ahead, and notes both.
func TestMarkdownGoalWithAnActiveLeaseIsRehearsed(t *testing.T) {
	s := newTestSetup(t, authority.KindFile, authority.KindSQLite)
	s.onFiles("small")

	report, err := s.run(t.Context())

	require.NoError(t, err)
	assert.Nil(t, report.First, "the arms differ")
	requireRollbacksProved(t, report, 2)
	assertNotChecked(t, report, "handoff mode legacy", "hard_lease")
	assertNotChecked(t, report, "lease of todo_fce99541009e", "waits for its end")
	assertNotChecked(t, report, "hold legacy_read_only_in_loopx_2_1:demo-small", "a real rollback")
	for _, note := range report.NotChecked {
		assert.NotRegexp(t, "^hold.*todo_", note.What, "a hold on a Todo is listed")
	}
}

func TestMarkdownGoalWithOneTargetGetsASecondHistory(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.onFiles("small")

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireOnlyWitnessMissing(t, report)
	assert.Equal(t, []authority.Kind{authority.KindSQLite}, report.Plan.Targets, "the added arm became a target")
	require.Len(t, report.Arms, 3, "wrong number of arms")
	assert.Equal(t, authority.KindFile, report.Arms[1].Kind, "wrong kind of store added")
	assert.True(t, report.Arms[1].Added, "the result does not say which arm was added")
	assert.NotZero(t, report.Arms[2].ReceiptsCompared, "no receipt of the target was compared")
	assert.NotZero(t, report.Arms[2].RowsScanned, "no scan of the target was compared")
	assert.Equal(t, "hard_lease", report.Plan.HandoffMode, "wrong handoff mode")
	assert.Equal(t, report.Arms[2].Transactions-1, report.Workload.Outcomes.Applied, "commits after the import")
}

func TestWorkloadThatCommitsNothingIsIncomplete(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.useWorkload(
		`{"operation_id":"w-1","op":"archive_todo","agent":"alice","todo_id":"todo_nope"}`,
		`{"operation_id":"w-2","op":"lag","rows":3,"page":2}`)

	report, err := s.run(t.Context())

	require.NoError(t, err)
	assert.Contains(t, report.Reasons, "the workload committed nothing")
	want := &evidence.WorkloadOutcomes{Refused: 1, Refusals: map[string]uint64{"todo_unknown": 1}}
	assert.Equal(t, want, report.Workload.Outcomes)
	for _, latency := range report.Latencies {
		assert.Equal(t, "lag", latency.Operation, "a refused operation has a latency")
	}
}

func TestHeadBoundToItsStoreIsRehearsedWithANoteToRebind(t *testing.T) {
	type object = map[string]any
	s := newTestSetup(t, authority.KindSQLite)
	s.replaceJournal(slices.Values([]fixture.Step{{
		Cursor:      1,
		OperationID: "seed",
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
		Projection: fixture.Canonical(object{
			"schema_version":     "loopx_coordination_head_v1",
			"goal_id":            goal,
			"handoff_mode":       "hard_lease",
			"store_binding":      fixture.Identity,
			"authority_revision": 0,
			"coordination":       object{"todos": object{}, "leases": object{}},
			"receipt_index":      object{},
			"receipt_retention":  object{"mode": "retain_all_v0"},
		}),
	}}))

	report, err := s.run(t.Context())

	require.NoError(t, err)
	assert.Nil(t, report.First, "the arms differ")
	requireRollbacksProved(t, report, 1)
	assertNotChecked(t, report, "binding of the head", "rebind")
	// After the seed, three Todos are created. One is claimed, renewed, reclaimed,
	// released, claimed and completed. Its successor and another Todo are then
	// claimed. This kind of head does not support the workload's other commands.
	assert.EqualValues(t, 1+3+6+2, report.Arms[0].Transactions, "wrong number of commits")
}

func TestInterruptedRehearsalLeavesNoCopiesAndNoReport(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.config.Watch = func(p progress.Report) {
		if p.Act == "work" && p.Arm == "sqlite" && p.Done == 3 {
			cancel()
		}
	}

	report, err := s.run(ctx)

	assert.Equal(t, failure.KindInterrupted, failure.AsRefusal(err).Kind, "wrong kind of error: %v", err)
	assert.Nil(t, report, "an interrupted rehearsal has a report")
}

func TestRunRefusesImpossibleArms(t *testing.T) {
	for name, test := range map[string]struct {
		arm    authority.Kind
		reason string
	}{
		"Markdown arm for a journal":  {authority.KindLegacy, "arm_not_possible"},
		"only the source's own kind":  {authority.KindFile, "arm_required"},
		"PostgreSQL without a server": {authority.KindPostgreSQL, "server_required"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newTestSetup(t, test.arm).run(t.Context())
			requireReason(t, err, test.reason)
		})
	}
}

func TestRunRefusesASourceWithASymbolicLink(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	require.NoError(t, os.Symlink(s.root, filepath.Join(s.root, "goals", goal, "elsewhere")))

	_, err := s.run(t.Context())

	requireReason(t, err, "source_holds_link")
}

func TestRunRefusesToMakeCopiesInsideTheSource(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Parent = filepath.Join(s.root, "goals")

	_, err := s.run(t.Context())

	requireReason(t, err, "rehearsal_on_production")
}

func TestRunRefusesTheProductionServer(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	production := rehearsal.DatabaseIdentity{System: "1", Database: "1:loopx"}
	s.config.Guard.Servers = []rehearsal.DatabaseIdentity{production}
	s.config.Server = &rehearsal.Server{
		URL:    "postgres:///loopx?host=" + t.TempDir(),
		Tenant: "copies",
		At:     production,
	}

	_, err := s.run(t.Context())

	requireReason(t, err, "rehearsal_on_production")
}

func TestRunRefusesAnOutputFileInsideTheSource(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Output = filepath.Join(s.root, "result.json")

	_, err := s.run(t.Context())

	requireReason(t, err, "rehearsal_on_production")
}

func TestRunRefusesAFrozenGoal(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.executeToSQLite(request.CommandFreeze)

	_, err := s.run(t.Context())

	requireReason(t, err, "migration_frozen")
}

func TestRunRefusesADamagedSource(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	require.NoError(t, os.Truncate(s.config.Place.Journal(), 1000))

	report, err := s.run(t.Context())

	assert.ErrorIs(t, err, authority.ErrFailed)
	assert.Nil(t, report, "a damaged source was rehearsed")
}

// acceptedProbe reports that a write got through the fence.
type acceptedProbe struct{}

func (acceptedProbe) Probe(context.Context) (manifest.Probe, error) {
	return manifest.Probe{By: "model", Refused: false}, nil
}

func TestFenceThatLetsAWriteThroughStopsItsArm(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	s.config.Flow = func(place authority.Place, r fence.Registration) (*cutover.Flow, error) {
		flow, err := s.newFlow(place, r)
		flow.Probes = func(authority.Kind) fence.Prober { return acceptedProbe{} }
		return flow, err
	}

	report, err := s.run(t.Context())

	require.NoError(t, err)
	requireResult(t, report, evidence.Incomplete)
	assert.Contains(t, report.Reasons, "phase cutover of arm sqlite failed", "the step is not named")
	assertNotChecked(t, report, "arm sqlite from cutover on", "fence_does_not_hold")
}
