//go:build interop && linux

package interop

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/downtime"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/perf"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// referenceMove is one move of a tour. Each begins where the previous one has ended.
type referenceMove struct {
	name, command string
	from          authority.Kind
}

// referenceTours begin with the history in the store of their first move.
var referenceTours = map[string][]referenceMove{
	"local": {
		{"journal to SQLite", "cutover --to sqlite", authority.KindFile},
		{"rollback to the journal", "rollback", authority.KindSQLite},
	},
	"markdown": {
		{"rollback to Markdown", "rollback" + toMarkdown, authority.KindSQLite},
		{"next cutover from Markdown", "cutover --to sqlite" + leavingMarkdown, authority.KindLegacy},
		{"SQLite to a journal", "cutover --to file", authority.KindSQLite},
		{"rollback to SQLite", "rollback", authority.KindFile},
	},
	"server": {
		{"journal to PostgreSQL", toServer + unrehearsed, authority.KindFile},
		{"rollback out of PostgreSQL", "rollback", authority.KindPostgreSQL},
	},
	"return": {
		{"SQLite to PostgreSQL", toServer + unrehearsed, authority.KindSQLite},
		{"PostgreSQL to SQLite", "cutover --to sqlite", authority.KindPostgreSQL},
		{"rollback into PostgreSQL", "rollback", authority.KindSQLite},
	},
	"archive": {
		{"journal back to Markdown", "rollback" + toMarkdown, authority.KindFile},
		{"Markdown to a journal", "cutover --to file" + leavingMarkdown, authority.KindLegacy},
		{"journal back to Markdown", "rollback" + toMarkdown, authority.KindFile},
		{"Markdown to PostgreSQL", toServer + unrehearsed + leavingMarkdown, authority.KindLegacy},
		{"PostgreSQL back to Markdown", "rollback" + toMarkdown, authority.KindPostgreSQL},
	},
}

// BenchmarkReferenceDowntime prints the announced and the real downtime of each route, just before and just after
// a checkpoint.
func BenchmarkReferenceDowntime(b *testing.B) {
	for _, commits := range []int{59, 65} {
		b.Run(strconv.Itoa(commits), func(b *testing.B) { benchmarkTours(b, commits) })
	}
}

// BenchmarkReferenceMoves is the same with the whole history.
func BenchmarkReferenceMoves(b *testing.B) { benchmarkTours(b, referenceCommits()) }

// benchmarkTours runs each tour without LoopX. In a late tour, a commit arrives between each copy and its freeze.
func benchmarkTours(b *testing.B, commits int) {
	for _, name := range slices.Sorted(maps.Keys(referenceTours)) {
		for _, form := range []string{"quiet", "late"} {
			benchmarkBothBuilds(b, name+"/"+form, func(g *referenceGoal) {
				g.measureTour(referenceTours[name], commits, form == "late")
			})
		}
	}
}

// BenchmarkReferenceCommands prints the cost of the commands whose work follows the size of the state file.
func BenchmarkReferenceCommands(b *testing.B) {
	const flags = " --loopx none"
	benchmarkBothBuilds(b, "daily", func(g *referenceGoal) {
		g.measureCommand("cutover --to sqlite --max-stall 1h --yes" + leavingMarkdown + flags)
		g.commit(authority.KindSQLite, referenceCommits()-1)
		g.measureCommand("project --yes" + flags)
		g.measureCommand("status" + flags)
	})
	benchmarkBothBuilds(b, "rehearsal/markdown", func(g *referenceGoal) {
		g.measureCommand(readmeRehearsal + " --max-stall 1h" + flags)
	})
	benchmarkBothBuilds(b, "rehearsal/journal", func(g *referenceGoal) {
		g.growIn(authority.KindFile, referenceCommits())
		g.measureCommand(readmeRehearsal + " --max-stall 1h" + flags)
	})
}

// BenchmarkReferenceSteps prints what freeze announces, and what the commands after it take, beside release 0.12.0.
func BenchmarkReferenceSteps(b *testing.B) {
	run := func(b *testing.B, path string) {
		for b.Loop() {
			g := newReferenceGoal(b, path)
			g.growIn(authority.KindSQLite, referenceCommits())
			g.measureSteps("file")
			g.measureSteps("sqlite")
		}
	}
	b.Run("now", func(b *testing.B) { run(b, program(b, built)) })
	b.Run("0.12.0", func(b *testing.B) { run(b, released.Program(b, "e2b389a6", "loopx-migrate")) })
}

func (g *referenceGoal) measureSteps(target string) {
	const flags = " --loopx none --yes"
	frozen := g.Run(g.argv("freeze --to " + target + flags)...).OK(g.T)
	announced := regexp.MustCompile(`about [^;]*? without pauses`).FindString(frozen.Unwrapped())
	var total perf.Cost
	for _, step := range []string{"import", "compare", "promote"} {
		cost, err := perf.Run(g.Command(g.argv(step + flags)...))
		clitest.Must(g.T, err)
		total = perf.Cost{Wall: total.Wall + cost.Wall, CPU: total.CPU + cost.CPU, Peak: max(total.Peak, cost.Peak)}
	}
	g.T.Logf("to %-6s announced %q, real %s", target, announced, formatCost(total))
	g.measurePass(authority.Kind(target))
}

// benchmarkBothBuilds measures a new Goal with this build, and another with release 0.11.0.
func benchmarkBothBuilds(b *testing.B, name string, measure func(*referenceGoal)) {
	run := func(b *testing.B, path string) {
		for b.Loop() {
			measure(newReferenceGoal(b, path))
		}
	}
	b.Run(name+"/now", func(b *testing.B) { run(b, program(b, broken)) })
	b.Run(name+"/0.11.0", func(b *testing.B) { run(b, released.Program(b, "7e91d283", "loopx-migrate", "faultinject")) })
}

func (g *referenceGoal) measureCommand(command string) {
	cost, err := perf.Run(g.Command(g.argv(command)...))
	clitest.Must(g.T, err)
	g.T.Logf("%-8s %s", strings.Fields(command)[0], formatCost(cost))
}

func formatCost(c perf.Cost) string {
	return fmt.Sprintf("%5.1f s, %5.1f s of processor time, %d MiB", c.Wall.Seconds(), c.CPU.Seconds(), c.Peak>>20)
}

func (g *referenceGoal) measureTour(tour []referenceMove, commits int, isLate bool) {
	g.growIn(tour[0].from, commits)
	pass := g.measurePass(tour[0].from)
	for _, move := range tour {
		if strings.HasPrefix(move.command, toServer) {
			g.addDatabase()
		}
		if move.name == "rollback into PostgreSQL" { // its downtime grows with these commits
			g.commit(move.from, commits/4)
			g.setUp("project")
		}
		cost, screens := g.measureMove(move, isLate)
		announced, actual := readDowntimes(g.T, screens, isLate)
		g.T.Logf("%-27s announced %6v, real %6v; %s, %4.1f passes", move.name,
			announced, actual, formatCost(cost), cost.CPU.Seconds()/pass.Seconds())
	}
}

// measurePass returns the processor time of one SHA-256 over as many states as the history has.
func (g *referenceGoal) measurePass(kind authority.Kind) time.Duration {
	head, err := storeops.Query(g.T.Context(), stores.Opener{}, g.ref(kind), authority.History.Load)
	clitest.Must(g.T, err)
	runtime.GC()
	g.T.Logf("one state: %+v", downtime.MeasureState(head.Projection))
	cost, _ := perf.Measure(func() error {
		for range head.Cursor {
			sha256.Sum256(head.Projection)
		}
		return nil
	})
	return cost.CPU
}

func (g *referenceGoal) measureMove(move referenceMove, isLate bool) (cost perf.Cost, screens string) {
	host, gate := g.Host, filepath.Join(g.T.TempDir(), "gate")
	isLate = isLate && move.from != authority.KindLegacy // its writers are stopped
	if isLate {                                          // pause before the first of LoopX's locks
		host = host.With("LM_FAULT_MATCH=shadow-management-", "LM_PAUSE=1:"+gate)
	}
	var out strings.Builder
	process := host.Command(g.argv(move.command + " --loopx none --max-stall 1h --yes")...)
	process.Stdout = &out
	syscall.Sync() // or the command's first flush would write the set-up
	ended := make(chan error, 1)
	go func() {
		var err error
		cost, err = perf.Run(process)
		ended <- err
	}()
	for isLate && len(ended) == 0 {
		time.Sleep(10 * time.Millisecond)
		if _, err := os.Stat(gate + ".reached"); err == nil {
			g.commit(move.from, 1)
			clitest.Must(g.T, os.WriteFile(gate, nil, 0o600))
			isLate = false
		}
	}
	if err := <-ended; err != nil || isLate {
		g.T.Fatalf("%s failed, or took no lock: %v\n%s", move.name, err, out.String())
	}
	return cost, out.String()
}
