package parity_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/parity"
)

// openArm opens a view of a real store for the rest of the test.
func openArm(t testing.TB, name string, store authority.Store) parity.Arm {
	t.Helper()
	view, err := store.(authority.Viewer).View(context.Background())
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, view.Close()) })
	return parity.Arm{Name: name, View: view, CheckCommit: store.CheckCommit}
}

func openJournal(t testing.TB, dir, goal string) authority.Store {
	t.Helper()
	store, err := filestore.Open(filestore.Options{Dir: dir, GoalID: goal, Mode: filestore.ReadWrite})
	require.NoError(t, err)
	return store
}

func createJournal(t testing.TB, steps []fixture.Step) authority.Store {
	t.Helper()
	dir := t.TempDir()
	fixture.FileV0(t, dir, fixture.HistoryGoal, slices.Values(steps))
	return openJournal(t, dir, fixture.HistoryGoal)
}

// copyToSQLite copies every row of a store into a new SQLite store.
func copyToSQLite(t testing.TB, from authority.Store) authority.Store {
	t.Helper()
	ctx := t.Context()
	path := filepath.Join(t.TempDir(), "candidate.sqlite")
	candidate, err := sqlitestore.CreateCandidate(ctx, sqlitestore.CandidateOptions{
		Path:     path,
		GoalID:   from.GoalID(),
		Identity: "sqlite:0123456789abcdef0123456789abcdef",
	})
	require.NoError(t, err)
	_, err = from.(authority.Auditor).Audit(ctx, nil, func(row authority.Row) error {
		return candidate.Append(ctx, row)
	})
	require.NoError(t, err)
	require.NoError(t, candidate.Seal(ctx))

	store, err := sqlitestore.Open(sqlitestore.Options{Path: path, GoalID: from.GoalID()})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, store.Close()) })
	return store
}

func compareArms(t *testing.T, arms ...parity.Arm) parity.Report {
	t.Helper()
	report, err := parity.Compare(t.Context(), arms, parity.Options{})
	require.NoError(t, err)
	return report
}

func replaceFirst(text []byte, from, to string) []byte {
	return bytes.Replace(text, []byte(from), []byte(to), 1)
}

func TestJournalWrittenByLoopXEqualsItsSQLiteCopy(t *testing.T) {
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(fixture.Copy(t, name), "runtime", "authority", "file-v0")
			journal := openJournal(t, dir, "harbour-crane")
			source := openArm(t, "file", journal)
			source.Digest = func(context.Context) (authority.Digest, error) {
				return authority.DigestOf([]byte(fixture.TreeHash(t, dir))), nil
			}
			target := openArm(t, "sqlite", copyToSQLite(t, journal))

			report, err := parity.Compare(t.Context(), []parity.Arm{source, target}, parity.Options{
				MinimumOperations: 231,
				RequireEventKinds: []string{"todo_upsert", "lease_upsert"},
			})

			require.NoError(t, err)
			assert.Equal(t, parity.Qualified, report.Verdict, "a check failed: %+v", report.Checks)
			assert.EqualValues(t, 231, report.Coverage.Operations, "wrong number of operations")
			assert.EqualValues(t, 133, report.Coverage.EventKinds["lease_upsert"],
				"wrong number of lease events")
		})
	}
}

func TestEditedCommitIsFoundInRealStores(t *testing.T) {
	steps := fixture.Steps(fixture.History(9, 150, 10, 60))
	journal := createJournal(t, steps)
	steps[99].Projection = replaceFirst(steps[99].Projection, `"hard_lease"`, `"soft_claim"`)
	database := copyToSQLite(t, createJournal(t, steps))

	report := compareArms(t, openArm(t, "file", journal), openArm(t, "sqlite", database))

	assert.Equal(t, parity.Drifted, report.Verdict, "wrong verdict")
	found := report.Check(parity.CheckScans).Differences
	require.Len(t, found, 1, "wrong number of differences")
	assert.EqualValues(t, 100, found[0].Cursor, "the wrong commit is named")
	assert.Equal(t, "projection.handoff_mode", found[0].Field, "the wrong field is named")
}

func TestDigestsAndWholeRowsGiveTheSameReport(t *testing.T) {
	for _, changes := range []int{1, 8, 50} { // 50 is more than a report lists
		t.Run(fmt.Sprint(changes, " changes"), func(t *testing.T) {
			steps := fixture.Steps(fixture.History(1, 100, 4, 30))
			changed := changeAtRandom(steps, changes)
			arms := []parity.Arm{
				openArm(t, "file", createJournal(t, steps)),
				openArm(t, "sqlite", copyToSQLite(t, createJournal(t, changed))),
			}

			byDigests := compareArms(t, arms...)
			for i, arm := range arms {
				require.Implements(t, (*authority.Outliner)(nil), arm.View)
				arms[i].View = struct{ authority.View }{arm.View} // hides Outline
			}
			byRows := compareArms(t, arms...)

			assert.Equal(t, parity.Drifted, byRows.Verdict, "the changes were not found")
			assert.Equal(t, byRows, byDigests, "comparing by digests gives another report")
		})
	}
}

// changeAtRandom returns a copy of a history with n changes; n is also the seed.
func changeAtRandom(steps []fixture.Step, n int) []fixture.Step {
	random := rand.New(rand.NewPCG(uint64(n), 0))
	steps = slices.Clone(steps)
	for i := range n {
		step := &steps[random.IntN(len(steps))]
		switch random.IntN(5) {
		case 0:
			step.Events = replaceFirst(step.Events, `"schema_version":"`, `"schema_version":"x`)
		case 1:
			step.Receipts = replaceFirst(step.Receipts, `"schema_version":"`, `"schema_version":"x`)
		case 2:
			step.OperationID = fmt.Sprintf("altered-%d", i)
		case 3:
			steps = steps[:len(steps)-1]
		default:
			step.Projection = replaceFirst(step.Projection, `"hard_lease"`, `"soft_claim"`)
		}
	}
	return steps
}
