package parity_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/parity"
)

// BenchmarkCompare audits and compares a journal of 1,000 commits of 64 KiB and
// its SQLite copy. It reports the cost as a multiple of one SHA-256 pass over the
// journal. The targets are 4 in elapsed time on two idle cores, and 8 in
// processor time.
func BenchmarkCompare(b *testing.B) {
	dir := b.TempDir()
	path, _ := fixture.FileV0(b, dir, fixture.HistoryGoal, fixture.History(1, 1000, 64, 550))
	file := openJournal(b, dir, fixture.HistoryGoal)
	sqlite := copyToSQLite(b, file)
	var ratio perf.Ratio
	for b.Loop() {
		ratio.Yardstick(b, func() error { return perf.Hash(path) })
		ratio.Work(b, func() error { return compareAsCutover(path, file, sqlite) })
	}
	ratio.Report(b, "hash")
}

// compareAsCutover takes all the steps that cutover takes for a comparison.
func compareAsCutover(path string, file, sqlite authority.Store) (err error) {
	digest := func(context.Context) (authority.Digest, error) {
		return authority.Digest{1}, perf.Hash(path)
	}
	arms := []parity.Arm{
		{Name: "file", Digest: digest},
		{Name: "sqlite", CheckCommit: sqlite.CheckCommit},
	}
	errs := make([]error, 3)
	var views sync.WaitGroup
	for i, store := range []authority.Store{file, sqlite} {
		views.Go(func() { arms[i].View, errs[i] = store.(authority.Viewer).View(context.Background()) })
	}
	views.Go(func() { arms[0].Before, errs[2] = digest(context.Background()) })
	views.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	arms[0].CheckCommit = arms[0].View.(interface {
		CheckCommit(context.Context, authority.CommitRequest) error
	}).CheckCommit
	report, err := parity.Compare(context.Background(), arms, parity.Options{})
	if err == nil && report.Verdict != parity.Qualified {
		err = fmt.Errorf("%s: %+v", report.Verdict, report.Checks)
	}
	return errors.Join(err, arms[0].View.Close(), arms[1].View.Close())
}
