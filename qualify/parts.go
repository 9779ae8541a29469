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
	"github.com/loopx-project/loopx-migrate/workload"
)

// Names of the parts that budgets speak of.
const (
	partBase   = "64KiB"
	partKill   = "kill"
	partAgents = "agents"
	partLong   = "64KiB-100000"
)

// baseHistoryLength is the length of an ordinary history.
const baseHistoryLength = 10_000

// partSpec is one part of the measurement.
type partSpec struct {
	name, about      string
	quick            bool
	size             workload.Size
	transactions     int  // loaded before it is measured
	needsFullHistory bool // left out where a history may not be as long; others are measured on a shorter one
	measure          func(context.Context, *bench) error
}

// partSpecs are all parts in their order. Parts of one size and length share a Goal.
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

// goalID names the Goal of a part.
func (p partSpec) goalID() string {
	return fmt.Sprintf("qualify-%dx%d-%d", p.size.Bytes>>10, p.size.Active, p.transactions)
}

// bench is what a part is measured on.
type bench struct {
	partSpec
	Config
	timedStore
	samples int
	values  map[string]float64
	random  *rand.Rand
	serial  atomic.Int64
}

// openNewConnection opens the same store anew.
func (b *bench) openNewConnection(ctx context.Context) (authority.Store, error) {
	return b.Stores.Begin(ctx, b.goalID())
}

// newOperationID is a new operation id. A part that is measured again has other ones.
func (b *bench) newOperationID() string {
	return fmt.Sprintf("%s-%d-%d", b.name, b.Clock().UnixMilli(), b.serial.Add(1))
}

// noteBytes is how long the note of a commit is: the longest that agents write.
const noteBytes = 4096

// commitNote commits a note and returns how long the commit was: the projection, event and receipt.
func (b *bench) commitNote(ctx context.Context, store authority.Store) (int, error) {
	head, err := store.Load(ctx)
	if err != nil {
		return 0, err
	}
	request := workload.Note(head, b.newOperationID(), noteBytes)
	_, err = store.Commit(ctx, request)
	return len(request.Projection) + len(request.Events) + len(request.Receipts), err
}

// measureStoreCalls measures each operation of the store alone.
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

// randomCursor is a place in the loaded history with so many transactions behind it, if it has them.
func (b *bench) randomCursor(behind int) authority.Cursor {
	return authority.Cursor(2 + b.random.IntN(max(b.transactions-behind-1, 1)))
}

// measureColdStart measures what a process does that has nothing open yet: read the head, and everything that one LoopX
// command asks of a store.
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

// simulateLoopXCommand does what a LoopX command does: who is it, was this done before, the head, one commit, and its receipt.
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

// bytesWritten counts the bytes that were written so far, by the server or by this process.
func (b *bench) bytesWritten(ctx context.Context) (float64, bool) {
	n, known, err := b.Stores.Written(ctx)
	if err != nil {
		return 0, false // a role may not be allowed to ask; the budget is missing then
	}
	if !known {
		n, known = bytesWrittenByProcess()
	}
	return float64(n), known
}

// killCount is how many writers are killed.
const killCount = 5

// measureKillRecovery has processes write until they are killed, and measures until this one has committed.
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

// startAndKillWriter ends a writer in the middle of its work, as soon as it has committed a few times.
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

// Writer starts a program's command qualify-writer, which gets the stores on its standard input: no address of a
// server stands on its command line.
func Writer(program string, environment []string, stores Stores) func(goal string) *exec.Cmd {
	return func(goal string) *exec.Cmd {
		text, err := json.Marshal(stores)
		writer := exec.Command(program, "--output=json", "qualify-writer", goal)
		writer.Env, writer.Stdin, writer.Err = environment, bytes.NewReader(text), err
		return writer
	}
}

// Write commits to a Goal of a qualification until ctx ends, for a process that is to be killed.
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
