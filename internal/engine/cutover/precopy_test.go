package cutover_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// rereadRecorder records the reads behind the fence that the pre-copy should have made unnecessary: those of a
// whole history, and those of target commits that were already verified.
type rereadRecorder struct {
	driver.Drivers
	place    authority.Place
	target   authority.Kind
	verified authority.Cursor // the target's last commit that is verified before the freeze
	rereads  []string
}

func (s *rereadRecorder) recordIfFrozen(action string, ref driver.Ref) {
	if fence.ReadSelector(s.place).State == fence.SelectorFrozen {
		s.rereads = append(s.rereads, fmt.Sprintf("%s: %s %s", action, ref.Kind, filepath.Base(ref.Path)))
	}
}

// recordRecount covers SQLite, which counts the rows after ref.Proved.
func (s *rereadRecorder) recordRecount(ref driver.Ref) {
	isTargetDatabase := ref.Kind == s.target && ref.Path == s.place.Database()
	if isTargetDatabase && ref.Proved < s.verified {
		s.recordIfFrozen("count from "+ref.Proved.String(), ref)
	}
}

func (s *rereadRecorder) Settle(ctx context.Context, ref driver.Ref) error {
	s.recordRecount(ref)
	return s.Drivers.Settle(ctx, ref)
}

func (s *rereadRecorder) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	s.recordRecount(ref)
	store, err := s.Drivers.Open(ctx, ref)
	isWritable := ref.Access == driver.AccessWrite || ref.Access == driver.AccessCreate
	if err != nil || ref.Quarantine != "" || isWritable {
		return store, err
	}
	return rereadRecordingStore{History: store, recorder: s, ref: ref}, nil
}

type rereadRecordingStore struct {
	authority.History
	recorder *rereadRecorder
	ref      driver.Ref
}

func (s rereadRecordingStore) View(ctx context.Context) (authority.View, error) {
	s.recorder.recordIfFrozen("view", s.ref)
	return s.History.View(ctx)
}

func (s rereadRecordingStore) Audit(
	ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error,
) (authority.Lineage, error) {
	isTarget := s.ref.Kind == s.recorder.target
	if from == nil || (isTarget && from.Cursor < s.recorder.verified) {
		s.recorder.recordIfFrozen("audit", s.ref)
	}
	return s.History.Audit(ctx, from, visit)
}

func TestRollbackReadsOnlyTheTailBehindTheFence_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, test := range map[string]struct{ source, target authority.Kind }{
		"journal to SQLite":     {source: authority.KindFile, target: authority.KindSQLite},
		"journal to PostgreSQL": {source: authority.KindFile, target: authority.KindPostgreSQL},
		"SQLite to PostgreSQL":  {source: authority.KindSQLite, target: authority.KindPostgreSQL},
		"SQLite to journal":     {source: authority.KindSQLite, target: authority.KindFile},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t, "goal-file-v1")
			if test.source == authority.KindSQLite {
				r.MigrateToSQLite()
			}
			r.MigrateStepwiseTo(test.target)
			r.AppendCommits(test.target, "before", 3)
			recorder := &rereadRecorder{
				Drivers:  r.Flow.Stores,
				place:    r.Flow.Place,
				target:   test.target,
				verified: authority.Cursor(r.Rows + 3),
			}
			r.Flow.Stores = recorder
			hasTail := r.AfterPrecopy(func() { r.AppendCommits(test.target, "late", 2) })

			result := r.Run(rig.RollbackRequest())

			require.True(t, hasTail(), "the rollback made no pre-copy")
			rig.AssertExportedCount(t, 5, result)
			assert.Empty(t, recorder.rereads, "more than the tail was read behind the fence")
			r.RequireFixtureReceipts(test.source, "goal-file-v1")
			for _, operation := range []string{"before-2", "late-0", "late-1"} {
				r.RequireReceipt(test.source, operation)
			}
			r.RequireManifestVerifies()
		})
	}
}

func TestRollbackKeepsCommitsThatArriveBetweenVerificationAndPrecopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AppendCommits(authority.KindSQLite, "before", 1)
	stop := r.CommitBeforeExport("meanwhile", 2)

	result := r.Run(rig.RollbackRequest())
	stop()

	rig.AssertExportedCount(t, 3, result)
	r.RequireAuthority(authority.KindFile)
	r.RequireFixtureReceipts(authority.KindFile, "goal-file-v1")
}

// requireRetriedRollbackKeepsEveryCommit checks the state after an undone rollback: SQLite takes another commit,
// and a new rollback exports it together with the earlier ones.
func requireRetriedRollbackKeepsEveryCommit(r *rig.Rig, earlier int) {
	r.Helper()
	r.RequireAuthority(authority.KindSQLite)
	r.AppendCommits(authority.KindSQLite, "free", 1)

	result := r.Run(rig.RollbackRequest())

	rig.AssertExportedCount(r.T, earlier+1, result)
	r.RequireReceipt(authority.KindFile, "free-0")
}

func TestRollbackIsUndoneWhenItsExportGainsACommitBehindTheFence_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewAfterCutover(t, "goal-file-v1")
	r.AppendCommits(authority.KindSQLite, "after", 2)
	stopCommitting := r.CommitBeforeExport("late", 1)
	stopDamaging := r.BeforeExportOpen(rig.ExportUse{Fenced: true}, 0, func(path string) error {
		r.CommitIgnoringFence(path)
		return nil
	})

	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, "export_differs")
	stopDamaging()
	stopCommitting()

	requireRetriedRollbackKeepsEveryCommit(r, 3)
}

func TestRollbackIsUndoneWhenItsPrecopyLosesCommits(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, test := range map[string]struct {
		earlierReads int
		wantReason   string
	}{
		"before the verification": {earlierReads: 0, wantReason: "read_back_differs"},
		"before the comparison":   {earlierReads: 2, wantReason: "export_differs"},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t, "goal-file-v1")
			older := r.ReadText(r.Flow.Place.Journal())
			r.MigrateToSQLite()
			r.AppendCommits(authority.KindSQLite, "after", 2)
			requireExportWritten := r.BeforeExportOpen(rig.ExportUse{Writing: true}, 0, func(string) error { return nil })
			stopDamaging := r.BeforeExportOpen(rig.ExportUse{}, test.earlierReads, func(path string) error {
				assert.NoError(t, os.WriteFile(path, []byte(older), 0o600))
				return nil
			})

			r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, test.wantReason)
			stopDamaging()
			requireExportWritten()

			requireRetriedRollbackKeepsEveryCommit(r, 2)
		})
	}
}
