package qualify

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/workload"
)

// Stores makes stores of one kind for Goals that are made up.
type Stores interface {
	// Begin opens a Goal's store for writing, and makes it where it is not there.
	Begin(ctx context.Context, goal string) (authority.Store, error)
	// Fill loads a history into the store of a new Goal; rows that it has are passed over.
	Fill(ctx context.Context, goal string, rows iter.Seq[authority.Row]) error
	// Size is what the store takes on disk, in bytes, 0 where that is not to be seen.
	Size(goal string) (int64, error)
	// Written is how many bytes a server has written; false where this process writes them.
	Written(ctx context.Context) (written int64, known bool, err error)
}

// StoresDir is the folder of the stores that are files, in that of the ledger. Once everything is measured it is removed.
const StoresDir = "stores"

// Config is one run.
type Config struct {
	Dir     string // keeps the ledger
	Profile Profile
	Stores  Stores
	Clock   func() time.Time
	Quick   bool // only the parts that take less than a minute
	History int  // the longest history, in transactions
	// Writer is a process that calls Write.
	Writer func(goal string) *exec.Cmd
	Watch  func(side.Progress)
}

// Run does the parts that are not on record yet, and returns the ledger. When ctx ends, what was
// measured stays on record.
func Run(ctx context.Context, c Config) (*Ledger, error) {
	if err := atomicfile.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := lockfile.AcquireKernel(ctx, filepath.Join(c.Dir, ledgerName), 0, "qualify")
	if err != nil {
		return nil, err
	}
	l, err := openLedger(c.Dir, c.Profile)
	if err == nil {
		err = c.measureMissingParts(ctx, l)
	}
	return l, errors.Join(err, lock.Release())
}

func (c Config) measureMissingParts(ctx context.Context, l *Ledger) error {
	for _, p := range partSpecs {
		if err := ctx.Err(); err != nil {
			return err
		}
		if p, wanted := c.shouldMeasure(p, l); wanted {
			if err := c.measurePart(ctx, p, l); err != nil {
				return err
			}
		}
	}
	if c.Quick {
		return nil
	}
	return faultio.RemoveAll(filepath.Join(c.Dir, StoresDir))
}

// shouldMeasure says whether a part is to be measured, and with how long a history.
func (c Config) shouldMeasure(p partSpec, l *Ledger) (partSpec, bool) {
	if c.Quick && !p.quick || p.needsFullHistory && p.transactions > c.History {
		return p, false
	}
	p.transactions = min(p.transactions, c.History)
	done, there := l.findPart(p.name)
	return p, !there || done.Transactions < p.transactions
}

// measurePart does one part and puts it on record.
func (c Config) measurePart(ctx context.Context, p partSpec, l *Ledger) error {
	began := c.Clock()
	values := map[string]float64{}
	if err := c.loadHistory(ctx, p, values); err != nil {
		return err
	}
	store, err := c.Stores.Begin(ctx, p.goalID())
	if err != nil {
		return err
	}
	c.Watch(side.Progress{Act: "measuring"})
	b := &bench{partSpec: p, Config: c, timedStore: timedStore{store, &stopwatch{}}, samples: clamp(20, p.transactions/20, 500), values: values,
		random: rand.New(rand.NewPCG(1, uint64(p.transactions)))}
	if err := errors.Join(p.measure(ctx, b), store.Close()); err != nil {
		return err
	}
	size, err := c.Stores.Size(p.goalID())
	if err != nil {
		return err
	}
	if size > 0 {
		values[valueStore] = float64(size)
	}
	l.putPart(Part{Name: p.name, About: p.about, Transactions: p.transactions, Bytes: p.size.Bytes, FinishedAt: c.Clock().UTC(),
		TookMillis: c.Clock().Sub(began).Milliseconds(), Latencies: b.watch.latencies(p.name), Values: values})
	l.UpdatedAt = c.Clock().UTC()
	l.Judge()
	return l.save(c.Dir)
}

// loadHistory loads the history of a part, unless an earlier part did.
func (c Config) loadHistory(ctx context.Context, p partSpec, values map[string]float64) error {
	rows, err := workload.Past(p.goalID(), p.size, p.transactions)
	if err != nil {
		return err
	}
	there, err := c.hasHistory(ctx, p)
	if err != nil || there {
		return err
	}
	began := time.Now()
	err = c.Stores.Fill(ctx, p.goalID(), func(yield func(authority.Row) bool) {
		for row := range rows {
			if row.Cursor%1000 == 0 {
				c.Watch(side.Progress{Act: "loading", Done: uint64(row.Cursor), Total: uint64(p.transactions)})
			}
			if !yield(row) {
				return
			}
		}
	})
	values[valueLoaded] = float64(time.Since(began).Milliseconds())
	return err
}

// hasHistory reports whether the Goal has its history.
func (c Config) hasHistory(ctx context.Context, p partSpec) (bool, error) {
	store, err := c.Stores.Begin(ctx, p.goalID())
	if err != nil {
		return false, ignoreMissing(err)
	}
	head, err := store.Load(ctx)
	return err == nil && int(head.Cursor) >= p.transactions, errors.Join(ignoreMissing(err), store.Close())
}
