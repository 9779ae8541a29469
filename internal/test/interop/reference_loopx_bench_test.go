//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
)

// BenchmarkReferenceBesideLoopX moves the reference Goal from a journal to SQLite: this program with its preview and
// LoopX's check, and LoopX by its own plan and migration. "x" is how many times as fast this program is.
func BenchmarkReferenceBesideLoopX(b *testing.B) {
	for b.Loop() {
		ours := newJournalGoal(b).measureCutover()
		theirs := newJournalGoal(b).measureLoopXMigration()
		b.ReportMetric(theirs.Seconds()/ours.Seconds(), "x")
	}
}

func newJournalGoal(b *testing.B) *referenceGoal {
	g := newReferenceGoal(b, program(b, built))
	g.growIn(authority.KindFile, referenceCommits())
	return g
}

func (g *referenceGoal) measureCutover() time.Duration {
	var screens strings.Builder
	process := g.Command(g.argv("cutover --to sqlite --yes")...)
	process.Stdout = &screens
	cost, err := perf.Run(process)
	clitest.Must(g.T, err)
	if !strings.Contains(screens.String(), "checked with LoopX") {
		g.T.Fatalf("LoopX did not check the Goal\n%s", &screens)
	}
	_, downtime := readDowntimes(g.T, screens.String(), false)
	g.T.Logf("loopx-migrate: %s; downtime %v", formatCost(cost), downtime)
	return cost.Wall
}

// measureLoopXMigration lets LoopX's background process finish after the command has stopped waiting for it. That
// process holds the writers' lock throughout, and has verified the journal before the time starts.
func (g *referenceGoal) measureLoopXMigration() time.Duration {
	place, err := authority.NewPlace(filepath.Join(g.Bakery.Dir, "runtime"), "bakery")
	clitest.Must(g.T, err)
	plan := filepath.Join(g.T.TempDir(), "plan.json")
	g.awaitLoopX()

	began := time.Now()
	planned := g.RunJSON(installed.loopx, "--format", "json", "authority-archive", "plan-migration", "--goal-id", "bakery",
		"--plan", plan, "--provider", "sqlite").OK(g.T)
	command := g.Command(installed.loopx, "--format", "json", "authority-archive", "migrate", "--goal-id", "bakery",
		"--plan", plan, "--plan-sha256", planned.Str("plan_sha256"), "--execute")
	clitest.Must(g.T, command.Start())
	locked, peak := g.watchLockHolder(place.MaintenanceLock())
	total := time.Since(began)

	g.T.Logf("LoopX: %.0f s, %d MiB; downtime %.0f s; its command's error: %v",
		total.Seconds(), peak>>20, locked.Seconds(), command.Wait())
	selector, err := os.ReadFile(place.Selector())
	if err != nil || !strings.Contains(string(selector), `"sqlite:`) {
		g.T.Errorf("LoopX has not selected SQLite: %s, %v", selector, err)
	}
	return total
}

// watchLockHolder waits until a lock is taken and released, and returns that time and its holder's peak memory.
func (g *referenceGoal) watchLockHolder(lock string) (held time.Duration, peak int64) {
	var holder int
	clitest.Await(g.T, "LoopX takes the lock", func() bool {
		holder = lockfile.MarkerOwner(lock)
		return holder != 0
	})
	taken, released := time.Now(), make(chan struct{})
	go func() {
		defer close(released)
		for lockfile.MarkerOwner(lock) == holder {
			time.Sleep(100 * time.Millisecond)
		}
	}()
	peak = perf.WatchPeakMemory(holder, released)
	return time.Since(taken), peak
}
