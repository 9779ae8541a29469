package parity

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestEqualArmsQualify(t *testing.T) {
	options := Options{
		MinimumOperations: rows,
		RequireEventKinds: []string{
			"todo_upsert", "lease_upsert", "loopx_local_coordination_promotion_event_v0",
		},
	}
	report := compare(t, options,
		history(authority.KindFile, rows),
		history(authority.KindSQLite, rows),
		history(authority.KindPostgreSQL, rows))

	assertVerdict(t, report, Qualified)
	for _, check := range report.Checks {
		assertOutcome(t, report, check.Name, Equal)
		assert.NotZero(t, check.Compared, "check %s compared nothing", check.Name)
		assert.Empty(t, check.Notes, "check %s has notes", check.Name)
	}
	assert.Empty(t, report.Readable, "equal arms have a diff")
	require.Len(t, report.Arms, 3, "wrong number of arms")
	assert.Equal(t, *report.Arms[0].Logical, *report.Arms[2].Logical, "logical digests differ")

	assert.EqualValues(t, rows, report.Coverage.Operations, "wrong number of operations")
	// Every commit after the first has one event of these two kinds.
	kinds := report.Coverage.EventKinds
	mutations := kinds["todo_upsert"] + kinds["lease_upsert"]
	assert.EqualValues(t, rows-1, mutations, "wrong number of mutation events")
}

func TestThroughIgnoresLaterCommits(t *testing.T) {
	behind := history(authority.KindSQLite, rows)
	behind.rows = behind.rows[:100]
	behind.computeLineage()

	report := compare(t, Options{Through: 100}, history(authority.KindFile, rows), behind)

	assertVerdict(t, report, Qualified)
	assert.EqualValues(t, 100, report.Coverage.Operations, "wrong number of operations")
	assert.Equal(t, *report.Arms[0].Head, *report.Arms[1].Head, "head digests differ")
}

func TestArmWithoutHistoryIsComparedByItsHead(t *testing.T) {
	store := history(authority.KindSQLite, rows)
	markdown := store.headOnlyArm("legacy")
	markdown.Projection = "loopx_migrate_legacy_v1"

	report := compareArms(t, markdown, store.arm("sqlite"))

	assertVerdict(t, report, Qualified)
	assertOutcome(t, report, CheckScans, NotCompared)
	assertOutcome(t, report, CheckConsumers, Equal)
	notes := report.Check(CheckHead).Notes
	require.Len(t, notes, 1, "wrong number of notes on the head")
	assert.Contains(t, notes[0], markdown.Projection, "the note does not name the projection")
}

func TestUnreachableArmIsAnError(t *testing.T) {
	a, b := history(authority.KindFile, 9), history(authority.KindSQLite, 9)
	b.loadErr = b.refuse(authority.ClassUnavailable, authority.ReasonConnectionUnavailable)

	report, err := Compare(t.Context(), []Arm{a.arm("a"), b.arm("b")}, Options{})

	assert.ErrorIs(t, err, authority.ErrUnavailable)
	requireFailure(t, report, CheckHead, "arm_unreadable")
}

func TestEmptyArmIsNeverEqual(t *testing.T) {
	empty := history(authority.KindSQLite, 0)

	report := compare(t, Options{}, history(authority.KindFile, 9), empty)

	requireDifference(t, report, CheckHead, Difference{Code: "arm_empty", Arm: "b"})
	for _, check := range report.Checks {
		if check.Name != CheckSourceUntouched {
			assert.NotEqual(t, Equal, check.Outcome, "check %s passed", check.Name)
		}
	}
}

func TestArmWithoutAHeadIsNeverEqual(t *testing.T) {
	journal := history(authority.KindFile, 9)
	noHead := Arm{Name: "b", Head: func(context.Context) (authority.Canonical, error) { return nil, nil }}
	reducedToNothing := journal.headOnlyArm("b")
	reducedToNothing.Compatible = func(authority.Canonical) authority.Canonical { return nil }

	for _, arm := range []Arm{noHead, reducedToNothing} {
		report, err := Compare(t.Context(), []Arm{journal.arm("a"), arm}, Options{})

		assert.NoError(t, err)
		requireDifference(t, report, CheckHead, Difference{Code: "arm_empty", Arm: "b"})
	}
}

func TestInterruptedComparisonDoesNotQualify(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a, b := history(authority.KindFile, 200), history(authority.KindSQLite, 200)
	scans := 0
	b.onScan = func(*scanCall) {
		scans++
		if scans == 2 {
			cancel()
		}
	}

	report, err := Compare(ctx, []Arm{a.arm("a"), b.arm("b")}, Options{})

	assert.ErrorIs(t, err, context.Canceled)
	assert.NotEqual(t, Qualified, report.Verdict, "a partial comparison qualified")
}

func TestCompareRefusesInvalidArms(t *testing.T) {
	f := history(authority.KindFile, 1)
	for name, arms := range map[string][]Arm{
		"one arm":                  {f.arm("a")},
		"four arms":                {f.arm("a"), f.arm("b"), f.arm("c"), f.arm("d")},
		"repeated name":            {f.arm("a"), f.arm("a")},
		"no arm with a history":    {f.headOnlyArm("a"), f.headOnlyArm("b")},
		"arm without view or head": {f.arm("a"), {Name: "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Compare(t.Context(), arms, Options{})
			assert.ErrorIs(t, err, ErrArms)
		})
	}
}

func TestArmThatEndsBeforeThroughFails(t *testing.T) {
	a, b := history(authority.KindFile, 10), history(authority.KindSQLite, 9)

	report := compare(t, Options{Through: 10}, a, b)

	requireFailure(t, report, CheckHead, "arm_unreadable")
}
