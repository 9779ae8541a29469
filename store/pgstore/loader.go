package pgstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// loaders is how many batches are on their way at once. The server parses one while it
// seals the one before; they become durable in order.
const loaders = 2

// loader sends batches with goroutines of its own.
type loader struct {
	c       *Candidate
	now     *batch // being filled
	handed  *batch // the last one passed on, nil before the first
	full    chan *batch
	broken  chan struct{} // closed with the first fault
	fault   error
	once    sync.Once
	ending  context.CancelFunc
	running sync.WaitGroup
}

func startLoader(ctx context.Context, c *Candidate) *loader {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // it outlives the first Append, within its limit
	l := &loader{c: c, now: newBatch(c.format), full: make(chan *batch), broken: make(chan struct{}), ending: cancel}
	for range min(loaders, c.options.Connections) {
		l.running.Go(func() { l.run(ctx) })
	}
	return l
}

func (l *loader) run(ctx context.Context) {
	for b := range l.full {
		if err := l.c.send(ctx, b, l.broken); err != nil {
			l.once.Do(func() {
				l.fault = err
				close(l.broken)
			})
			return
		}
		close(b.done)
	}
}

func (l *loader) take(ctx context.Context, row authority.Row) error {
	if err := l.now.add(l.c, row); err != nil {
		return err
	}
	if l.now.rows < l.c.options.BatchRows && l.now.commits.size+l.now.events.size+l.now.receipts.size < batchBytes {
		return nil
	}
	return l.hand(ctx)
}

// hand passes the batch on when somebody is free to send it.
func (l *loader) hand(ctx context.Context) error {
	b := l.now
	if b.rows == 0 {
		return nil
	}
	b.done = make(chan struct{})
	if l.handed != nil {
		b.before = l.handed.done
	} else {
		begun := make(chan struct{})
		close(begun)
		b.before = begun
	}
	select {
	case l.full <- b:
	case <-l.broken:
		return l.fault
	case <-ctx.Done():
		return ctx.Err()
	}
	l.handed, l.now = b, newBatch(l.c.format)
	return nil
}

func (l *loader) flush(ctx context.Context) (newest, error) {
	if err := l.hand(ctx); err != nil {
		return newest{}, err
	}
	if l.handed == nil {
		return l.c.durable, nil
	}
	select {
	case <-l.handed.done:
		return newest{cursor: l.handed.last, sum: l.handed.sum}, nil
	case <-l.broken:
		return newest{}, l.fault
	case <-ctx.Done():
		return newest{}, ctx.Err()
	}
}

func (l *loader) stop() {
	l.ending()
	close(l.full)
	l.running.Wait()
}

// sendWait lets a full batch travel at 64 KiB a second.
const sendWait = batchBytes / (64 << 10) * time.Second

var errBatchBefore = errors.New("the batch before this one failed")

// send makes a batch durable, when the one before is, and if the head still stands where
// the batch begins. A batch that need not wait takes two round trips.
func (c *Candidate) send(ctx context.Context, b *batch, broken <-chan struct{}) error {
	how := c.stance()
	how.patience = c.options.LockWait + answerWait + sendWait
	how.idle = how.patience + c.options.CommitWait // for the batch before; a candidate has no writers
	return c.link.writing(ctx, how, "candidate batch", func(ctx context.Context, in *session) error {
		inserts := b.inserts()
		select {
		case <-b.before:
		default:
			if err := in.stage(ctx, inserts); err != nil {
				return err
			}
		}
		select {
		case <-b.before:
		case <-broken:
			return errBatchBefore
		case <-ctx.Done():
			return ctx.Err()
		}
		// Hosts that were given one operation id name their candidates alike, and only one of them leads.
		in.queueLeading()
		h := in.queuePlace("NULL::text", " FOR UPDATE")
		in.check(func() error {
			if h.cursor == b.first-1 {
				return nil
			}
			return refuse(authority.ClassFailed, authority.ReasonForeignStore, "another process is loading this candidate").
				At(uint64(h.cursor)).Field("authority_heads.cursor")
		})
		for _, rows := range inserts {
			in.queue(fmt.Sprintf("INSERT INTO loopx_control_plane.%s (%s, tenant_id, goal_id) SELECT r.*, $%d::text, $%d::text FROM (%s) AS r",
				rows.table, rows.columns, len(rows.args)+1, len(rows.args)+2, rows.query), append(rows.args, in.tenant, in.goal)...)
		}
		in.queue(`UPDATE loopx_control_plane.authority_heads
			SET provider_revision = $3, cursor = $3, head = $4::jsonb, updated_at = transaction_timestamp()
			WHERE tenant_id = $1 AND goal_id = $2`, in.tenant, in.goal, b.last, b.head)
		return repeated(in.flush(ctx))
	})
}

// stage has the server parse the rows into temporary tables while it seals the batch before, and makes the
// inserts read from there.
func (s *session) stage(ctx context.Context, inserts []insert) error {
	for i, rows := range inserts {
		name := "loopx_migrate_staged_" + rows.table
		s.queue("CREATE TEMPORARY TABLE "+name+" ON COMMIT DROP AS "+rows.query, rows.args...)
		inserts[i].query, inserts[i].args = "TABLE pg_temp."+name, nil
	}
	return s.flush(ctx)
}
