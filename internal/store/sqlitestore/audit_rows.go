package sqlitestore

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// replayedRow is a row whose projection has been rebuilt, but whose commit digest is not yet checked.
type replayedRow struct {
	record
	parsed     canonical.Delta
	projection []byte
	hashed     digestcache.State // projection, identified once for both digests
	sum        authority.Digest  // state digest; zero until checkState has run
	findings   authority.Findings
}

// Rows pass between the goroutines in batches, because sending a short row costs more than verifying it. A batch
// may exceed its size by one row.
const (
	auditBatches    = 3
	auditBatchBytes = 256 << 10
)

// replayedBatch is a group of consecutive rows, and any error that occurred after them.
type replayedBatch struct {
	rows []replayedRow
	text []byte // holds their projections
	size int
	err  error
}

// verifyRows verifies and visits the rows after start. One goroutine reads the rows and applies their deltas; the
// caller's goroutine checks the commit digests, updates the logical digest and calls the visitor.
func (a *audit) verifyRows(ctx context.Context, s *session, start *replayer, end headState) error {
	// Each channel has room for all batches, so no send waits.
	full, free := make(chan *replayedBatch, auditBatches), make(chan *replayedBatch, auditBatches)
	for range auditBatches {
		free <- &replayedBatch{}
	}
	var reading sync.WaitGroup
	defer reading.Wait() // the goroutine must be done with the connection before we return
	replaying, stop := context.WithCancel(ctx)
	defer stop()
	defer close(free)
	reading.Go(func() {
		defer close(full)
		s.replayRows(replaying, start, end.cursor, full, free)
	})
	for b := range full {
		if err := a.verifyBatch(ctx, start.identity, b); err != nil {
			return err
		}
		b.rows, b.text, b.size = b.rows[:0], b.text[:0], 0
		free <- b
	}
	return nil
}

func (a *audit) verifyBatch(ctx context.Context, id authority.Identity, b *replayedBatch) error {
	proof := replayer{identity: id}
	for _, row := range b.rows {
		if err := ctx.Err(); err != nil {
			return err
		}
		if row.sum.IsZero() {
			if err := row.checkState(); err != nil {
				return err
			}
		}
		if err := proof.verifyCommitDigest(row.record, row.hashed); err != nil {
			return err
		}
		if err := a.visitRow(id, row); err != nil {
			return err
		}
	}
	return b.err
}

func (a *audit) visitRow(id authority.Identity, row replayedRow) error {
	shown := authority.Row{
		Transaction: authority.Transaction{
			Cursor: authority.Cursor(row.cursor), Revision: revisionAt(id, row.cursor), OperationID: row.operationID,
			Events: row.events, Projection: row.projection, Receipts: row.receipts,
		},
		StateDigest: row.sum,
	}
	if err := a.Show(shown); err != nil {
		return err
	}
	a.lastCommitDigest = row.commit
	for _, finding := range row.findings {
		a.addFinding(finding)
	}
	return nil
}

// replayRows rebuilds the projections of all rows after p, and sends them in batches.
func (s *session) replayRows(ctx context.Context, p *replayer, end uint64, full chan<- *replayedBatch, free <-chan *replayedBatch) {
	b := <-free
	err := s.eachRecord(ctx, p.cursor+1, math.MaxInt64, func(r record) error {
		// If a batch is waiting, the receiver is the bottleneck, so check the state digest here.
		if err := s.replayRow(p, r, b, len(full) > 0); err != nil || b.size < auditBatchBytes {
			return err
		}
		full <- b
		if b = <-free; b == nil {
			return errAuditStopped
		}
		return nil
	})
	if err == nil && p.cursor != end {
		err = violation(notContiguous).Field("commits.cursor").At(p.cursor + 1)
	}
	if b != nil {
		b.err = err
		full <- b
	}
}

var errAuditStopped = errors.New("the audit was stopped")

// replayRow rebuilds one row's projection and adds the row to the batch. Unless check is set or the row has a
// checkpoint, it leaves checkState to the receiver.
func (s *session) replayRow(p *replayer, r record, b *replayedBatch, check bool) error {
	if err := p.applyDelta(r); err != nil {
		return err
	}
	start := len(b.text)
	b.text = p.tree.AppendTo(slices.Grow(b.text, len(p.state)))
	row := replayedRow{record: r, projection: slices.Clip(b.text[start:]), parsed: p.delta}
	row.hashed = digestcache.Of(p.identity, row.projection)
	checkpoint := checkpointFor(r.cursor) == r.cursor
	if check || checkpoint {
		if err := row.checkState(); err != nil {
			return err
		}
	}
	if checkpoint {
		respelled, err := s.verifyCheckpoint(r, row.projection)
		if err != nil {
			return err
		}
		if respelled {
			row.findings = append(row.findings, newFinding(r, authority.FindingSpelling, "checkpoints.projection"))
		}
	}
	p.advance(r, row.projection)
	b.rows = append(b.rows, row)
	b.size += len(row.projection) + len(r.delta) + len(r.events) + len(r.receipts)
	return nil
}

// checkState verifies the state digest and collects the row's findings.
func (row *replayedRow) checkState() (err error) {
	if row.sum = row.hashed.Digest(); !digestEquals(row.sum, row.state) {
		return stateDigestError(row.record)
	}
	row.findings, err = findingsOfRow(row.record, row.parsed)
	return err
}

// verifyCheckpoint checks that the stored checkpoint equals the state rebuilt from the deltas.
func (s *session) verifyCheckpoint(r record, state []byte) (respelled bool, err error) {
	projection, digest, respelled, err := s.readCheckpoint(r.cursor)
	if err != nil {
		return false, err
	}
	if digest != r.state || !bytes.Equal(projection, state) {
		return false, violation(checkpointDigest).Field("checkpoints.projection").At(r.cursor)
	}
	return respelled, nil
}

func newFinding(r record, code, field string) authority.Finding {
	return authority.Finding{Code: code, Cursor: authority.Cursor(r.cursor), OperationID: r.operationID, Field: field}
}

// findingsOfRow returns the findings for a row's events, receipts and delta. The delta contains every new value of
// the projection. Its text may differ from LoopX's layout, because no digest covers it.
func findingsOfRow(r record, delta canonical.Delta) (found authority.Findings, err error) {
	respelled := strings.Fields(r.nonCanonical)
	for _, column := range []struct {
		name    string
		text    []byte
		inspect func([]byte) (canonical.Oddities, error)
	}{{"commits.delta", r.delta, delta.Inspect}, {"commits.events", r.events, inspectCanonical}, {"commits.receipts", r.receipts, inspectCanonical}} {
		odd, err := column.inspect(column.text)
		if err != nil {
			return nil, invalidJSONError(columnInWords(column.name), err).Field(column.name).At(r.cursor).Operation(r.operationID)
		}
		if odd.DuplicateKey {
			found = append(found, newFinding(r, authority.FindingDuplicateKey, column.name))
		}
		if odd.InexactInteger {
			found = append(found, newFinding(r, authority.FindingInexactInteger, column.name))
		}
		if odd.Respelled { // only the delta; the other columns were converted already
			respelled = append(respelled, "delta")
		}
	}
	for _, column := range respelled {
		found = append(found, newFinding(r, authority.FindingSpelling, "commits."+column))
	}
	return found, nil
}

// inspectCanonical is canonical.Inspect for text that is known to be canonical.
func inspectCanonical(text []byte) (canonical.Oddities, error) {
	return canonical.Oddities{InexactInteger: canonical.HoldsInexactInteger(text)}, nil
}
