package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	earlier "github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// BenchmarkCutoverStall measures how long nobody can write: from the frozen selector
// to the published one, with 100 transactions that came after the history had been
// copied. The targets are a second, and with a history ten times as long at most half
// as much again.
func BenchmarkCutoverStall(b *testing.B) {
	const tail = 100
	for _, l := range []load{
		kib64("v0", 1000),
		{name: "v0-10000x4KiB", format: "v0", rows: 10_000, todos: 4, text: 550},
		{name: "v1-1000x1KiB", format: "v1", rows: 1000, todos: 2, text: 100},
		{name: "v1-10000x1KiB", format: "v1", rows: 10_000, todos: 2, text: 100},
		{name: "v1-100000x1KiB", format: "v1", rows: 100_000, todos: 2, text: 100},
	} {
		b.Run(l.name, func(b *testing.B) {
			pristine := newGoal(b, l)
			reportStall(b, func(path string) func() time.Duration {
				before := pristine.effectsBeforeLocks(b, path, l.cutover()...)
				return func() time.Duration {
					g := pristine.copyGoal(b)
					g.pausedAt(b, path, before, func() { g.append(b, l.tail(tail)) }, l.cutover()...)
					return g.stalls(b).Promotion.duration()
				}
			})
		})
	}
}

// BenchmarkRollbackStall measures the same of a rollback from SQLite: from the fence to the
// restored selector, with 100 transactions that came after the export had been made and
// compared. Before that came 100 since the promotion, or 10,000.
func BenchmarkRollbackStall(b *testing.B) {
	const tail = 100
	for _, c := range []struct {
		load
		since int
	}{
		{load{name: "v1-1000x1KiB", format: "v1", rows: 1000, todos: 2, text: 100}, 100},
		{load{name: "v1-1000x1KiB-10000-since", format: "v1", rows: 1000, todos: 2, text: 100}, 10_000},
		{load{name: "v1-10000x1KiB", format: "v1", rows: 10_000, todos: 2, text: 100}, 100},
		{load{name: "v1-100000x1KiB", format: "v1", rows: 100_000, todos: 2, text: 100}, 100},
	} {
		l := c.load
		b.Run(l.name, func(b *testing.B) {
			unmoved := newGoal(b, l)
			reportStall(b, func(path string) func() time.Duration {
				pristine := unmoved.copyGoal(b)
				run(b, pristine.preview(b, path, l.cutover()...))
				pristine.commit(b, l.tail(c.since))
				before := pristine.effectsBeforeLocks(b, path, "rollback")
				return func() time.Duration {
					g := pristine.copyGoal(b)
					g.pausedAt(b, path, before, func() { g.commit(b, l.tail(c.since+tail)) }, "rollback")
					return g.stalls(b).Rollback.duration()
				}
			})
		})
	}
}

// reportStall reports the mean stall of a move, and its ratio to that of release 0.6.0, which runs in turns with it.
func reportStall(b *testing.B, walk func(program string) func() time.Duration) {
	b.Helper()
	walks := []func() time.Duration{walk(program(b, broken)), walk(earlier.Program(b, "d93e460b", "loopx-migrate", "faultinject"))}
	took, runs := make([]time.Duration, len(walks)), 0
	for ; b.Loop(); runs++ {
		for i, once := range walks {
			took[i] += once()
		}
	}
	b.ReportMetric(float64(took[0].Milliseconds())/float64(runs), "ms-stall")
	b.ReportMetric(float64(took[0])/float64(took[1]), "x-0.6.0")
}

func (l load) cutover() []string {
	return append([]string{"cutover", "--to", "sqlite:", "--max-stall", "1m"}, l.accepted()...)
}

// accepted are the flags of a promotion without a qualification. Another build has to know them too.
func (l load) accepted() []string {
	if l.rows < hold.LongHistory {
		return nil
	}
	return []string{"--accept", hold.QualificationMissing, "--owner", "bench", "--reason", "it is measured here"}
}

// firstLock is the first durable effect of a step after everything was copied and
// before anything is locked or fenced.
const firstLock = "authority-transition/file-v0/shadow-management-"

// effectsBeforeLocks is the number of that effect, by a step on a copy.
func (g goal) effectsBeforeLocks(b *testing.B, path string, words ...string) int {
	b.Helper()
	rehearsed := g.copyGoal(b)
	trace := filepath.Join(b.TempDir(), "trace")
	run(b, rehearsed.preview(b, path, words...), "LM_FAULT_TRACE="+trace, "LM_FAULT_ROOT="+rehearsed.runtime)
	text, err := os.ReadFile(trace)
	require.NoError(b, err)
	for i, line := range strings.Split(string(text), "\n") {
		if strings.Contains(line, firstLock) {
			return i + 1
		}
	}
	b.Fatalf("%q took no lock", words)
	return 0
}

// pausedAt runs a step and lets something happen right before one of its effects.
func (g goal) pausedAt(b *testing.B, path string, effect int, meanwhile func(), words ...string) {
	b.Helper()
	argv := g.preview(b, path, words...)
	gate := filepath.Join(b.TempDir(), "gate")
	process := exec.Command(argv[0], argv[1:]...)
	process.Env = append(os.Environ(), fmt.Sprintf("LM_PAUSE=%d:%s", effect, gate))
	process.Stderr = os.Stderr
	require.NoError(b, process.Start())
	ended := make(chan error, 1)
	go func() { ended <- process.Wait() }()
	for reached := false; !reached; {
		select {
		case err := <-ended:
			b.Fatalf("%q ended before it locked anything: %v", words, err)
		case <-time.After(5 * time.Millisecond):
			_, err := os.Stat(gate + ".reached")
			reached = err == nil
		}
	}
	meanwhile()
	require.NoError(b, os.WriteFile(gate, nil, 0o600))
	require.NoError(b, <-ended)
}

// write commits to the database of the promoted Goal until it is told to stop.
func (g goal) write(ctx context.Context, b *testing.B) {
	store := g.database(b)
	for n := 0; ctx.Err() == nil; n++ {
		head, err := store.Load(b.Context())
		require.NoError(b, err)
		_, err = store.Commit(b.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: fmt.Sprint("meanwhile-", n),
			Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
		require.NoError(b, err)
	}
	require.NoError(b, store.Close())
}

func (g goal) database(b *testing.B) *sqlitestore.Store {
	b.Helper()
	place, err := authority.NewPlace(g.runtime, fixture.HistoryGoal)
	require.NoError(b, err)
	store, err := sqlitestore.Open(sqlitestore.Options{Path: place.Database(), GoalID: fixture.HistoryGoal, Mode: sqlitestore.ReadWrite})
	require.NoError(b, err)
	return store
}

// commit makes those of the steps that the promoted Goal lacks in its database, one by one.
func (g goal) commit(b *testing.B, steps iter.Seq[fixture.Step]) {
	b.Helper()
	store := g.database(b)
	for s := range steps {
		head, err := store.Load(b.Context())
		require.NoError(b, err)
		if uint64(s.Cursor) <= uint64(head.Cursor) {
			continue
		}
		_, err = store.Commit(b.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: s.OperationID,
			Events: s.Events, Projection: s.Projection, Receipts: s.Receipts})
		require.NoError(b, err)
	}
	require.NoError(b, store.Close())
}

// stalls are what the record of the migration says.
type stalls struct{ Promotion, Rollback stall }

type stall struct {
	Milliseconds int64 `json:"stall_ms"`
}

func (s stall) duration() time.Duration { return time.Duration(s.Milliseconds) * time.Millisecond }

func (g goal) stalls(b *testing.B) stalls {
	b.Helper()
	found, err := filepath.Glob(filepath.Join(g.runtime, "authority-transition", "loopx-migrate", "*", "manifest.json"))
	require.NoError(b, err)
	if len(found) != 1 {
		b.Fatalf("%d manifests", len(found))
	}
	text, err := os.ReadFile(found[0])
	require.NoError(b, err)
	var sealed struct {
		Body stalls `json:"body"`
	}
	require.NoError(b, json.Unmarshal(text, &sealed))
	return sealed.Body
}

// tail are the rows of a longer history that this one lacks.
func (l load) tail(rows int) iter.Seq[fixture.Step] {
	longer := l
	longer.rows += rows
	return func(yield func(fixture.Step) bool) {
		for step := range longer.steps() {
			if step.Cursor > l.rows && !yield(step) {
				return
			}
		}
	}
}

// BenchmarkQuietStall is the stall of both directions when no commit arrives during the command.
func BenchmarkQuietStall(b *testing.B) {
	l := load{format: "v1", rows: 1000, todos: 2, text: 100}
	pristine := newGoal(b, l)
	for _, command := range []string{"cutover", "rollback"} {
		b.Run(command, func(b *testing.B) {
			reportStall(b, func(path string) func() time.Duration {
				return func() time.Duration {
					g := pristine.copyGoal(b)
					if g.previewAndExecuteCost(b, path, l.cutover()...); command == "cutover" {
						return g.stalls(b).Promotion.duration()
					}
					g.previewAndExecuteCost(b, path, command)
					return g.stalls(b).Rollback.duration()
				}
			})
		})
	}
}
