package qualify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
)

// The names of the parts that the budgets refer to.
const (
	partBase   = "64KiB"
	partKill   = "kill"
	partAgents = "agents"
	partLong   = "64KiB-100000"
)

// baseHistoryLength is the number of transactions in the history of most parts.
const baseHistoryLength = 10_000

// partSpec defines one part of the qualification.
type partSpec struct {
	name, about      string
	quick            bool
	size             workload.Size
	transactions     int  // the length of the history that is loaded before measuring
	needsFullHistory bool // skip the part if Config.History is shorter, instead of shortening its history
	measure          func(context.Context, *bench) error
}

// partSpecs lists all parts in the order in which they run. Parts with the same size and history length share a
// Goal.
var partSpecs = []partSpec{
	{partBase, "reads and commits with projections of 64 KiB", true, workload.Size{Bytes: 64 << 10}, baseHistoryLength, false, measureStoreCalls},
	{partKill, "a writer is killed, and the next one goes on", true, workload.Size{Bytes: 64 << 10}, baseHistoryLength, false, measureKillRecovery},
	{"8KiB", "reads and commits with projections of 8 KiB", false, workload.Size{Bytes: 8 << 10}, baseHistoryLength, false, measureStoreCalls},
	{partAgents, "8 agents, 3 Todos always leased, five reads for each write", false, workload.Size{Bytes: 64 << 10}, baseHistoryLength, false, measureAgents},
	{"writers", "four writers, on four Todos and on one", false, workload.Size{Bytes: 64 << 10, Payload: 1024}, 1000, false, measureConcurrentWriters},
	{"burst", "10 commits a second, while a consumer reads what it missed in a day", false, workload.Size{Bytes: 64 << 10}, baseHistoryLength, false, measureBurst},
	{"1000-todos", "the agents on a Goal with 1,000 active Todos", false, workload.Size{Bytes: 400 << 10, Active: 1000}, 300, true, measureAgents},
	{"1MiB", "reads and commits with projections of 1 MiB", false, workload.Size{Bytes: 1 << 20}, 300, true, measureStoreCalls},
	{partLong, "reads and commits behind 100,000 transactions", false, workload.Size{Bytes: 64 << 10}, 100_000, true, measureStoreCalls},
	{"64KiB-300000", "reads and commits behind 300,000 transactions", false, workload.Size{Bytes: 64 << 10}, 300_000, true, measureStoreCalls},
}

func findPartSpec(name string) partSpec {
	for _, p := range partSpecs {
		if p.name == name {
			return p
		}
	}
	return partSpec{}
}

// goalID returns the id of the synthetic Goal on which the part is measured.
func (p partSpec) goalID() string {
	return fmt.Sprintf("qualify-%dx%d-%d", p.size.Bytes>>10, p.size.Active, p.transactions)
}

// bench holds the open store and the measurements while one part runs.
type bench struct {
	partSpec
	Config
	timedStore
	samples int
	values  map[string]float64
	random  *rand.Rand
	serial  atomic.Int64
}

// openNewConnection opens another connection to the part's store.
func (b *bench) openNewConnection(ctx context.Context) (authority.Store, error) {
	return b.Stores.Begin(ctx, b.goalID())
}

// newOperationID returns an operation id that is unique even if the part is measured again.
func (b *bench) newOperationID() string {
	return fmt.Sprintf("%s-%d-%d", b.name, b.Clock().UnixMilli(), b.serial.Add(1))
}

// noteBytes is the size of the note in each commit: the longest that agents write.
const noteBytes = 4096

// commitNote commits a note, and returns the commit's size in bytes: its projection, events and receipts.
func (b *bench) commitNote(ctx context.Context, store authority.Store) (int, error) {
	head, err := store.Load(ctx)
	if err != nil {
		return 0, err
	}
	request := workload.Note(head, b.newOperationID(), noteBytes)
	_, err = store.Commit(ctx, request)
	return len(request.Projection) + len(request.Events) + len(request.Receipts), err
}

// measureStoreCalls times each kind of store call, without concurrent load.
func measureStoreCalls(ctx context.Context, b *bench) error {
	before, _ := b.bytesWritten(ctx)
	sum := 0
	for range b.samples {
		n, err := b.commitNote(ctx, b)
		if err != nil {
			return err
		}
		sum += n
	}
	b.values[valueCommitted] = float64(sum / b.samples)
	if after, known := b.bytesWritten(ctx); known {
		b.values[valueWritten] = (after - before) / float64(sum)
	}
	for i := range b.samples {
		if _, err := b.Receipt(ctx, workload.PastOperation(b.randomCursor(1))); err != nil {
			return err
		}
		if i%5 > 0 {
			continue
		}
		if err := b.watch.measure(opScan, func() error { _, err := b.Scan(ctx, b.randomCursor(100), 100); return err }); err != nil {
			return err
		}
	}
	return b.measureColdStart(ctx)
}

// randomCursor returns a random cursor in the loaded history. If the history is long enough, the given number of
// transactions follow it.
func (b *bench) randomCursor(behind int) authority.Cursor {
	return authority.Cursor(2 + b.random.IntN(max(b.transactions-behind-1, 1)))
}

// measureColdStart times two tasks on a new connection: reading the head, and all store calls of one LoopX
// command.
func (b *bench) measureColdStart(ctx context.Context) error {
	for range clamp(5, b.samples/5, 100) {
		if err := b.watch.measure(opOpen, func() error {
			return b.withNewConnection(ctx, func(s authority.Store) error { _, err := s.Load(ctx); return err })
		}); err != nil {
			return err
		}
		if err := b.watch.measure(opCommand, func() error {
			return b.withNewConnection(ctx, func(s authority.Store) error { return b.simulateLoopXCommand(ctx, s) })
		}); err != nil {
			return err
		}
	}
	return nil
}

// simulateLoopXCommand makes the store calls of one LoopX command: it reads the store identity, looks for an
// earlier receipt, loads the head, commits, and reads a receipt.
func (b *bench) simulateLoopXCommand(ctx context.Context, s authority.Store) error {
	if _, err := s.Identity(ctx); err != nil {
		return err
	}
	if _, err := s.Receipt(ctx, b.newOperationID()); ignoreMissing(err) != nil {
		return err
	}
	if _, err := b.commitNote(ctx, s); err != nil {
		return err
	}
	_, err := s.Receipt(ctx, workload.PastOperation(b.randomCursor(1)))
	return err
}

func (b *bench) withNewConnection(ctx context.Context, work func(authority.Store) error) error {
	store, err := b.openNewConnection(ctx)
	if err != nil {
		return err
	}
	return errors.Join(work(store), store.Close())
}

// bytesWritten returns the bytes written so far by the server or, for a local store, by this process.
func (b *bench) bytesWritten(ctx context.Context) (float64, bool) {
	n, known, err := b.Stores.Written(ctx)
	if err != nil {
		return 0, false // the role may lack the privilege; the budget is then reported as missing
	}
	if !known {
		n, known = bytesWrittenByProcess()
	}
	return float64(n), known
}

// killCount is how many writers are killed.
const killCount = 5

// measureKillRecovery repeatedly kills a writing process, and times the next commit on a new connection.
func measureKillRecovery(ctx context.Context, b *bench) error {
	for range killCount {
		if err := b.startAndKillWriter(ctx, b.Writer(b.goalID())); err != nil {
			return err
		}
		err := b.watch.measure(opRecovery, func() error {
			return b.withNewConnection(ctx, func(s authority.Store) error { _, err := b.commitNote(ctx, s); return err })
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// startAndKillWriter starts a writer process, and kills it as soon as it has made three commits.
func (b *bench) startAndKillWriter(ctx context.Context, writer *exec.Cmd) error {
	before, err := b.Store.Load(ctx)
	if err != nil {
		return err
	}
	if err := writer.Start(); err != nil {
		return err
	}
	var fault error
	ended := make(chan struct{})
	go func() { fault = writer.Wait(); close(ended) }()
	for {
		head, err := b.Store.Load(ctx)
		if err != nil || head.Cursor >= before.Cursor+3 {
			_ = writer.Process.Kill() // it may have ended by itself
			<-ended
			return err
		}
		select {
		case <-ended:
			return errors.Join(errors.New("the writer that was to be killed ended by itself"), fault)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// Writer returns a function that prepares the program's qualify-writer command for a Goal. The stores are passed
// on standard input, so that no server address appears in the process's arguments.
func Writer(program string, environment []string, stores Stores) func(goal string) *exec.Cmd {
	return func(goal string) *exec.Cmd {
		text, err := json.Marshal(stores)
		writer := exec.Command(program, "--output=json", "qualify-writer", goal)
		writer.Env, writer.Stdin, writer.Err = environment, bytes.NewReader(text), err
		return writer
	}
}

// Write commits to a synthetic Goal until ctx ends. It runs in the writer process that the qualification kills.
func Write(ctx context.Context, stores Stores, goal string) error {
	store, err := stores.Begin(ctx, goal)
	if err != nil {
		return err
	}
	for n := 0; err == nil; n++ {
		var head authority.Head
		if head, err = store.Load(ctx); err == nil {
			_, err = store.Commit(ctx, workload.Note(head, fmt.Sprintf("killed-%s-%d", head.Cursor, time.Now().UnixNano()), noteBytes))
		}
	}
	return errors.Join(err, store.Close())
}
