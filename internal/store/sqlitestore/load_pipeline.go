package sqlitestore

import (
	"context"
	"errors"
	"sync"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/loopx-project/loopx-migrate/authority"
)

// loadPipeline loads rows in two background goroutines: one computes deltas and commit digests, and the other
// writes. Rows keep their order.
type loadPipeline struct {
	toDerive, toWrite chan *loadItem
	free              chan *loadItem
	large             chan *loadItem // the free items for large rows
	failed            chan struct{}  // closed on the first error
	err               error
	once              sync.Once
	running           sync.WaitGroup
	stopped           bool
}

// loadItem is either a row in the pipeline, or a request to flush all rows before it.
type loadItem struct {
	pendingRow
	flushed  chan<- historyTip // set only in a flush request; receives the result
	freeList chan<- *loadItem
}

// Up to queueLength rows wait between two stages, so that the other stages continue while one waits for the disk.
// To bound memory, at most maxLargeRows rows of more than largeRow bytes are in the pipeline at a time.
const (
	queueLength  = 64
	largeRow     = 32 << 10
	maxLargeRows = 6
)

func startPipeline(s *session, from historyTip, batchRows int) (*loadPipeline, error) {
	digest := ""
	if from.cursor != 0 {
		digest = from.sum.String()
	}
	d, err := newDeltaBuilder(from.projection, digest)
	if err != nil {
		return nil, err
	}
	l := &loadPipeline{
		toDerive: make(chan *loadItem, queueLength), toWrite: make(chan *loadItem, queueLength),
		free: make(chan *loadItem, 3*queueLength), large: make(chan *loadItem, maxLargeRows), failed: make(chan struct{}),
	}
	for range maxLargeRows {
		l.large <- &loadItem{freeList: l.large}
	}
	l.running.Add(2)
	go func() {
		defer l.running.Done()
		defer close(l.toWrite)
		l.runDeltaStage(d)
	}()
	go func() {
		defer l.running.Done()
		w := &batchWriter{session: s, limit: batchRows, last: from}
		l.runWriteStage(w)
		w.rollBack()
	}()
	return l, nil
}

// fail stops the pipeline, and keeps only the first error.
func (l *loadPipeline) fail(err error) {
	l.once.Do(func() {
		l.err = err
		close(l.failed)
	})
}

// getItem returns an item to fill, reusing the buffers of a written one if possible. For a large row it waits
// until an item is free.
func (l *loadPipeline) getItem(ctx context.Context, size int) *loadItem {
	if size > largeRow {
		select {
		case p := <-l.large:
			return p
		case <-l.failed:
			return &loadItem{}
		case <-ctx.Done():
			return &loadItem{}
		}
	}
	select {
	case p := <-l.free:
		return p
	default:
		return &loadItem{freeList: l.free}
	}
}

// copyRow copies the row into the item's buffers.
func (p *loadItem) copyRow(id authority.Identity, row authority.Row) {
	p.request = request{
		identity: id, cursor: uint64(row.Cursor), operation: row.OperationID,
		events:     append(p.events[:0], row.Events...),
		projection: append(p.projection[:0], row.Projection...),
		receipts:   append(p.receipts[:0], row.Receipts...),
	}
	p.stateDigest, p.flushed = row.StateDigest, nil
}

func (l *loadPipeline) send(ctx context.Context, p *loadItem) error {
	select {
	case l.toDerive <- p:
		return nil
	case <-l.failed:
		return l.err
	case <-ctx.Done():
		p.recycle()
		return ctx.Err()
	}
}

func (p *loadItem) recycle() {
	select {
	case p.freeList <- p:
	default:
	}
}

// flush waits until everything sent before is durable.
func (l *loadPipeline) flush(ctx context.Context) (historyTip, error) {
	answer := make(chan historyTip, 1)
	if err := l.send(ctx, &loadItem{flushed: answer}); err != nil {
		return historyTip{}, err
	}
	select {
	case durable := <-answer:
		return durable, nil
	case <-l.failed:
		return historyTip{}, l.err
	case <-ctx.Done():
		return historyTip{}, ctx.Err()
	}
}

// stop ends the goroutines and discards the rows that are not yet durable.
func (l *loadPipeline) stop() {
	if !l.stopped {
		l.stopped = true
		close(l.toDerive)
		l.running.Wait()
	}
}

// runDeltaStage is the first stage. It diffs each row against the previous one, so the second stage must not
// recycle a row's buffers until the next row has reached it.
func (l *loadPipeline) runDeltaStage(d *deltaBuilder) {
	for p := range l.toDerive {
		if p.flushed == nil {
			if err := d.setDeltaAndDigests(&p.pendingRow); err != nil {
				l.fail(err)
				return
			}
		}
		select {
		case l.toWrite <- p:
		case <-l.failed:
			return
		}
	}
}

// runWriteStage is the second stage, which inserts the rows.
func (l *loadPipeline) runWriteStage(w *batchWriter) {
	var before *loadItem
	for p := range l.toWrite {
		if p.flushed != nil {
			if err := w.commit(); err != nil {
				l.fail(err)
				return
			}
			p.flushed <- w.last
			continue
		}
		if before != nil {
			before.recycle()
		}
		before = p
		if err := w.add(&p.pendingRow); err != nil {
			l.fail(err)
			return
		}
	}
}

// batchWriter inserts many rows per SQLite transaction, and updates the head once per transaction.
type batchWriter struct {
	session *session
	limit   int
	open    bool
	rows    int
	bytes   int
	newest  *pendingRow // the last row in the open transaction
	last    historyTip  // the last durable row
}

func (w *batchWriter) add(n *pendingRow) error {
	if !w.open {
		if err := w.session.exec("BEGIN IMMEDIATE"); err != nil {
			return err
		}
		w.open = true
	}
	if err := w.session.insertRow(n); err != nil {
		return classifyInsertError(err, n)
	}
	w.rows, w.bytes, w.newest = w.rows+1, w.bytes+len(n.delta)+len(n.events)+len(n.receipts), n
	if checkpointFor(n.cursor) == n.cursor {
		w.bytes += len(n.projection)
	}
	if w.rows < w.limit && w.bytes < batchBytes {
		return nil
	}
	return w.commit()
}

func (w *batchWriter) commit() error {
	if !w.open {
		return nil
	}
	if err := w.session.updateHead(w.newest); err != nil {
		return err
	}
	w.open = false
	if err := w.session.commit("candidate batch"); err != nil {
		return err
	}
	n := w.newest
	w.last = historyTip{cursor: n.cursor, projection: append([]byte(nil), n.projection...), sum: n.stateDigest}
	w.rows, w.bytes = 0, 0
	return nil
}

// rollBack rolls back what is not committed.
func (w *batchWriter) rollBack() {
	if w.open {
		// Ignore the error, because closing the connection also rolls back.
		_ = w.session.exec("ROLLBACK")
	}
}

// classifyInsertError converts a violation of the unique index on operation_id to a conflict.
func classifyInsertError(err error, n *pendingRow) error {
	if said, is := errors.AsType[*sqlite.Error](err); is && said.Code() == sqlite3.SQLITE_CONSTRAINT_UNIQUE {
		r := newDraft(authority.ClassConflict, authority.ReasonOperationExists, "").
			At(n.cursor).Operation(n.operation).Field("operation_id")
		return r.Because(err)
	}
	return err
}
