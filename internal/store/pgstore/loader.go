package pgstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// concurrentBatches is how many batches are sent at once. The server parses one while it seals the
// previous one. They become durable in order.
const concurrentBatches = 2

// loader groups a candidate's rows into batches, and commits them in background goroutines.
type loader struct {
	c             *Candidate
	current       *batch // the batch being filled
	lastSubmitted *batch // nil before the first batch is submitted
	full          chan *batch
	failed        chan struct{} // closed at the first error
	err           error
	once          sync.Once
	cancel        context.CancelFunc
	running       sync.WaitGroup
}

func startLoader(ctx context.Context, c *Candidate) *loader {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // outlives the first Append, but keeps its deadline limit
	l := &loader{c: c, current: newBatch(c.format), full: make(chan *batch), failed: make(chan struct{}), cancel: cancel}
	for range min(concurrentBatches, c.options.Connections) {
		l.running.Go(func() { l.run(ctx) })
	}
	return l
}

func (l *loader) run(ctx context.Context) {
	for b := range l.full {
		if err := l.c.commitBatch(ctx, b, l.failed); err != nil {
			l.once.Do(func() {
				l.err = err
				close(l.failed)
			})
			return
		}
		close(b.done)
	}
}

func (l *loader) addRow(ctx context.Context, row authority.Row) error {
	if err := l.current.add(l.c, row); err != nil {
		return err
	}
	if l.current.rows < l.c.options.BatchRows && l.current.hasRoomForRow() {
		return nil
	}
	return l.submitBatch(ctx)
}

// submitBatch passes the current batch to a sending goroutine, and waits until one is free.
func (l *loader) submitBatch(ctx context.Context) error {
	b := l.current
	if b.rows == 0 {
		return nil
	}
	b.done = make(chan struct{})
	if l.lastSubmitted != nil {
		b.previousDone = l.lastSubmitted.done
	} else {
		begun := make(chan struct{})
		close(begun)
		b.previousDone = begun
	}
	select {
	case l.full <- b:
	case <-l.failed:
		return l.err
	case <-ctx.Done():
		return ctx.Err()
	}
	l.lastSubmitted, l.current = b, newBatch(l.c.format)
	return nil
}

func (l *loader) flush(ctx context.Context) (rowSummary, error) {
	if err := l.submitBatch(ctx); err != nil {
		return rowSummary{}, err
	}
	if l.lastSubmitted == nil {
		return l.c.durable, nil
	}
	select {
	case <-l.lastSubmitted.done:
		return rowSummary{cursor: l.lastSubmitted.last, stateDigest: l.lastSubmitted.headDigest}, nil
	case <-l.failed:
		return rowSummary{}, l.err
	case <-ctx.Done():
		return rowSummary{}, ctx.Err()
	}
}

func (l *loader) stop() {
	l.cancel()
	close(l.full)
	l.running.Wait()
}

// sendWait is the time to send a full batch at 64 KiB per second.
const sendWait = batchBytes / (64 << 10) * time.Second

var errBatchBefore = errors.New("the batch before this one failed")

// commitBatch commits a batch once the previous one is durable, provided that the head is still just
// before the batch's first row. A batch that need not wait takes two round trips.
func (c *Candidate) commitBatch(ctx context.Context, b *batch, broken <-chan struct{}) error {
	how := c.txOptions()
	how.silenceLimit = c.options.LockWait + answerWait + sendWait
	how.idleLimit = how.silenceLimit + c.options.CommitWait // it may wait for the previous batch; a candidate has no writers to block
	return c.runner.withWriteTx(ctx, how, "candidate batch", func(ctx context.Context, in *session) error {
		inserts := b.buildInserts()
		select {
		case <-b.previousDone:
		default:
			if err := in.stageInserts(ctx, inserts); err != nil {
				return err
			}
		}
		select {
		case <-b.previousDone:
		case <-broken:
			return errBatchBefore
		case <-ctx.Done():
			return ctx.Err()
		}
		// Check the owner: hosts that were given the same operation id use the same candidate id, and
		// only one of them owns the Goal.
		in.queueOwnerCheck()
		h := in.queueHeadRow("NULL::text", " FOR UPDATE")
		in.queueCheck(func() error {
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
		return translateDuplicateOperation(in.flush(ctx))
	})
}

// stageInserts makes the server parse the rows into temporary tables while it is still sealing the
// previous batch. It changes the inserts to read from those tables.
func (s *session) stageInserts(ctx context.Context, inserts []insert) error {
	for i, rows := range inserts {
		name := "loopx_migrate_staged_" + rows.table
		s.queue("CREATE TEMPORARY TABLE "+name+" ON COMMIT DROP AS "+rows.query, rows.args...)
		inserts[i].query, inserts[i].args = "TABLE pg_temp."+name, nil
	}
	return s.flush(ctx)
}
