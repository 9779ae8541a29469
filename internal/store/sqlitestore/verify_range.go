package sqlitestore

import (
	"context"
	"runtime"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// Nearly all the time of a read goes into two digests of each row's state. Only rebuilding the states is
// sequential, so several rows are hashed at once.
const (
	maxPendingRows  = 8
	maxPendingBytes = 1 << 20 // of their states; two rows may exceed it
	// A smaller state is hashed by the caller, because waking another thread would take longer.
	minConcurrentBytes = 8 << 10
)

// verifyRange passes the rows from first to last to visit, verifying every row from the preceding checkpoint on.
// visit runs in the caller's goroutine, in cursor order, and its arguments are valid only until it returns. If
// several rows are damaged, the error names the first.
func (s *session) verifyRange(ctx context.Context, first, last uint64, visit func(record, []byte) error) error {
	start := checkpointFor(first)
	checkpoint, digest, _, err := s.readCheckpoint(start)
	if err != nil {
		return err
	}
	tree, err := canonical.NewState(checkpoint)
	if err != nil {
		return err
	}
	p := replayer{cursor: start - 1, tree: tree}
	queue := digestQueue{identity: s.identity, first: first, visit: visit}
	err = s.eachRecord(ctx, start, last, func(r record) error {
		if r.cursor == start {
			// As in LoopX, the delta and parent of a checkpoint's row are not checked.
			if digest != r.state {
				return checkpointDigestError(r)
			}
			p.advance(r, checkpoint)
			return queue.add(&unverifiedRow{record: r, projection: checkpoint, isCheckpoint: true})
		}
		if err := p.applyDelta(r); err != nil {
			return err
		}
		p.advance(r, p.tree.AppendTo(queue.takeBuffer(len(p.state))))
		return queue.add(&unverifiedRow{record: r, projection: p.state})
	})
	// The pending rows precede the one that ended the loop, so their error comes first.
	if earlier := queue.drain(); earlier != nil {
		return earlier
	}
	if err == nil && p.cursor != last {
		return violation(notContiguous).Field("commits.cursor").At(p.cursor + 1)
	}
	return err
}

// pendingRowLimit returns how many states of this size may wait for their digests. Two for each processor keep it
// busy while the next state is rebuilt.
func pendingRowLimit(stateBytes int) int {
	if stateBytes < minConcurrentBytes {
		return 1
	}
	return max(2, min(2*runtime.GOMAXPROCS(0), maxPendingRows, maxPendingBytes/stateBytes))
}

func checkpointDigestError(r record) error {
	return violation(checkpointDigest).Field("checkpoints.projection_digest").At(r.cursor)
}

// unverifiedRow is a row with its rebuilt state.
type unverifiedRow struct {
	record
	projection   []byte
	isCheckpoint bool // projection is the stored checkpoint, which must not be overwritten

	hashing sync.WaitGroup
	err     error // the result of verifyDigests, once hashing is done
}

func (row *unverifiedRow) verifyDigests(identity authority.Identity) error {
	state := digestcache.Of(identity, row.projection)
	if !digestEquals(state.Digest(), row.state) {
		if row.isCheckpoint {
			return checkpointDigestError(row.record)
		}
		return stateDigestError(row.record)
	}
	proof := replayer{identity: identity}
	return proof.verifyCommitDigest(row.record, state)
}

// digestQueue verifies the digests of rows concurrently, and visits the verified rows in order. After the first
// error it visits no more.
type digestQueue struct {
	identity authority.Identity
	first    uint64 // earlier rows are verified, but not visited
	visit    func(record, []byte) error

	pending []*unverifiedRow
	spare   []byte // the buffer of the row that was finished last
	err     error
}

// takeBuffer returns an empty buffer for a state of about the given size.
func (q *digestQueue) takeBuffer(size int) []byte {
	buffer := q.spare[:0]
	q.spare = nil
	if cap(buffer) < size {
		return make([]byte, 0, size+size/16)
	}
	return buffer
}

// add starts to verify a row. If the queue is then full, it finishes the oldest rows.
func (q *digestQueue) add(row *unverifiedRow) error {
	limit := pendingRowLimit(len(row.projection))
	if limit == 1 {
		row.err = row.verifyDigests(q.identity)
	} else {
		row.hashing.Go(func() { row.err = row.verifyDigests(q.identity) })
	}
	q.pending = append(q.pending, row)
	for len(q.pending) >= limit {
		q.finishOldest()
	}
	return q.err
}

// drain finishes all rows, so that no goroutine outlives the read, and returns the first error.
func (q *digestQueue) drain() error {
	for len(q.pending) > 0 {
		q.finishOldest()
	}
	return q.err
}

func (q *digestQueue) finishOldest() {
	row := q.pending[0]
	q.pending = slices.Delete(q.pending, 0, 1)
	row.hashing.Wait()
	if q.err == nil {
		q.err = row.err
	}
	if q.err == nil && row.cursor >= q.first {
		q.err = q.visit(row.record, row.projection)
	}
	if !row.isCheckpoint {
		q.spare = row.projection
	}
}
