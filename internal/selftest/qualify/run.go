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
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Stores creates and opens stores of one kind for synthetic Goals.
type Stores interface {
	// Begin opens a Goal's store for writing, and creates it if it does not exist.
	Begin(ctx context.Context, goal string) (authority.Store, error)
	// Fill loads a history into a new Goal's store, and skips the rows that the store already has.
	Fill(ctx context.Context, goal string, rows iter.Seq[authority.Row]) error
	// Size returns the store's size on disk in bytes, or 0 if that cannot be determined.
	Size(goal string) (int64, error)
	// Written returns how many bytes the database server has written. known is false for a local store.
	Written(ctx context.Context) (written int64, known bool, err error)
}

// StoresDir is the subfolder of Config.Dir for local stores. It is removed once all parts are measured.
const StoresDir = "stores"

// Config holds the settings of one qualification run.
type Config struct {
	Dir     string // the folder of the ledger
	Profile Profile
	Stores  Stores
	Clock   func() time.Time
	Quick   bool // only the parts that take less than a minute
	History int  // the longest history, in transactions
	// Writer returns the command of a process that calls Write.
	Writer func(goal string) *exec.Cmd
	Watch  func(progress.Report)
}

// Run measures the parts that the ledger does not have yet, and returns the ledger. If ctx is cancelled, the
// finished parts stay saved.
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

// shouldMeasure reports whether a part must be measured, and returns it with its history limited to c.History.
func (c Config) shouldMeasure(p partSpec, l *Ledger) (partSpec, bool) {
	if c.Quick && !p.quick || p.needsFullHistory && p.transactions > c.History {
		return p, false
	}
	p.transactions = min(p.transactions, c.History)
	done, there := l.findPart(p.name)
	return p, !there || done.Transactions < p.transactions
}

// measurePart measures one part and saves its results in the ledger.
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
	c.Watch(progress.Report{Act: "measuring"})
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
				c.Watch(progress.Report{Act: "loading", Done: uint64(row.Cursor), Total: uint64(p.transactions)})
			}
			if !yield(row) {
				return
			}
		}
	})
	values[valueLoaded] = float64(time.Since(began).Milliseconds())
	return err
}

// hasHistory reports whether the part's Goal already has a history of the required length.
func (c Config) hasHistory(ctx context.Context, p partSpec) (bool, error) {
	store, err := c.Stores.Begin(ctx, p.goalID())
	if err != nil {
		return false, ignoreMissing(err)
	}
	head, err := store.Load(ctx)
	return err == nil && int(head.Cursor) >= p.transactions, errors.Join(ignoreMissing(err), store.Close())
}
