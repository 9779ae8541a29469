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
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// rebuilt is a row whose state was replayed, on its way to the commit digest and the visitor.
type rebuilt struct {
	record
	parsed     canonical.Delta
	projection []byte
	sum        authority.Digest // zero until check has run
	findings   authority.Findings
}

// Rows pass between the goroutines in batches, since handing over a short row costs more than proving it.
// A batch may be longer by one row.
const (
	auditBatches    = 3
	auditBatchBytes = 256 << 10
)

// rebuiltBatch is a run of rows, and the error that follows them.
type rebuiltBatch struct {
	rows []rebuilt
	text []byte // holds their projections
	size int
	err  error
}

// stream replays the rows behind start and shows them. Two goroutines share the work: one reads
// and replays, the caller's takes the commit digest, the logical digest and the visitor.
func (a *audit) stream(ctx context.Context, s *session, start *replayer, end ending) error {
	// Each channel has room for all batches, so no send waits.
	full, free := make(chan *rebuiltBatch, auditBatches), make(chan *rebuiltBatch, auditBatches)
	for range auditBatches {
		free <- &rebuiltBatch{}
	}
	var reading sync.WaitGroup
	defer reading.Wait() // the connection is free again
	replaying, stop := context.WithCancel(ctx)
	defer stop()
	defer close(free)
	reading.Go(func() {
		defer close(full)
		s.rebuild(replaying, start, end.cursor, full, free)
	})
	for b := range full {
		if err := a.prove(ctx, start.identity, b); err != nil {
			return err
		}
		b.rows, b.text, b.size = b.rows[:0], b.text[:0], 0
		free <- b
	}
	return nil
}

func (a *audit) prove(ctx context.Context, id authority.Identity, b *rebuiltBatch) error {
	proof := replayer{identity: id}
	for _, row := range b.rows {
		if err := ctx.Err(); err != nil {
			return err
		}
		if row.sum.IsZero() {
			if err := row.check(); err != nil {
				return err
			}
		}
		if err := proof.prove(row.record, row.projection); err != nil {
			return err
		}
		if err := a.show(id, row); err != nil {
			return err
		}
	}
	return b.err
}

func (a *audit) show(id authority.Identity, row rebuilt) error {
	shown := authority.Row{
		Transaction: authority.Transaction{
			Cursor: authority.Cursor(row.cursor), Revision: revision(id, row.cursor), OperationID: row.operationID,
			Events: row.events, Projection: row.projection, Receipts: row.receipts,
		},
		StateDigest: row.sum,
	}
	if err := a.Show(shown); err != nil {
		return err
	}
	a.mark = row.commit
	for _, finding := range row.findings {
		a.note(finding)
	}
	return nil
}

// rebuild replays the rows behind p to the end and sends them.
func (s *session) rebuild(ctx context.Context, p *replayer, end uint64, full chan<- *rebuiltBatch, free <-chan *rebuiltBatch) {
	b := <-free
	err := s.records(ctx, p.cursor+1, math.MaxInt64, func(r record) error {
		// A waiting batch means that the other goroutine is the slower one.
		if err := s.rebuildRow(p, r, b, len(full) > 0); err != nil || b.size < auditBatchBytes {
			return err
		}
		full <- b
		if b = <-free; b == nil {
			return errUnheard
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

var errUnheard = errors.New("nobody listens any more")

// rebuildRow adds a row to the batch. Unless it is to check the row, it leaves that to the receiver.
func (s *session) rebuildRow(p *replayer, r record, b *rebuiltBatch, check bool) error {
	if err := p.replay(r); err != nil {
		return err
	}
	start := len(b.text)
	b.text = p.tree.AppendTo(slices.Grow(b.text, len(p.state)))
	row := rebuilt{record: r, projection: slices.Clip(b.text[start:]), parsed: p.delta}
	checkpoint := covering(r.cursor) == r.cursor
	if check || checkpoint {
		if err := row.check(); err != nil {
			return err
		}
	}
	if checkpoint {
		respelled, err := s.matchCheckpoint(r, row.projection)
		if err != nil {
			return err
		}
		if respelled {
			row.findings = append(row.findings, finding(r, authority.FindingSpelling, "checkpoints.projection"))
		}
	}
	p.advance(r, row.projection)
	b.rows = append(b.rows, row)
	b.size += len(row.projection) + len(r.delta) + len(r.events) + len(r.receipts)
	return nil
}

// check proves the state digest and looks for oddities.
func (row *rebuilt) check() (err error) {
	if row.sum = authority.DigestOf(row.projection); !equals(row.sum, row.state) {
		return wrongState(row.record)
	}
	row.findings, err = oddities(row.record, row.parsed)
	return err
}

// matchCheckpoint proves that a checkpoint holds the state that was replayed.
func (s *session) matchCheckpoint(r record, state []byte) (respelled bool, err error) {
	projection, digest, respelled, err := s.checkpoint(r.cursor)
	if err != nil {
		return false, err
	}
	if digest != r.state || !bytes.Equal(projection, state) {
		return false, violation(checkpointDigest).Field("checkpoints.projection").At(r.cursor)
	}
	return respelled, nil
}

func finding(r record, code, field string) authority.Finding {
	return authority.Finding{Code: code, Cursor: authority.Cursor(r.cursor), OperationID: r.operationID, Field: field}
}

// oddities looks at what the row brought: its events, its receipts, and the delta, which
// holds every value that is new in the projection. A delta may be spelled otherwise than
// LoopX builds it, since its text enters no digest.
func oddities(r record, delta canonical.Delta) (found authority.Findings, err error) {
	respelled := strings.Fields(r.respelled)
	for _, column := range []struct {
		name    string
		text    []byte
		inspect func([]byte) (canonical.Oddities, error)
	}{{"commits.delta", r.delta, delta.Inspect}, {"commits.events", r.events, inspectCanonical}, {"commits.receipts", r.receipts, inspectCanonical}} {
		odd, err := column.inspect(column.text)
		if err != nil {
			return nil, notJSON(spoken(column.name), err).Field(column.name).At(r.cursor).Operation(r.operationID)
		}
		if odd.DuplicateKey {
			found = append(found, finding(r, authority.FindingDuplicateKey, column.name))
		}
		if odd.InexactInteger {
			found = append(found, finding(r, authority.FindingInexactInteger, column.name))
		}
		if odd.Respelled { // only the delta can still be
			respelled = append(respelled, "delta")
		}
	}
	for _, column := range respelled {
		found = append(found, finding(r, authority.FindingSpelling, "commits."+column))
	}
	return found, nil
}

// inspectCanonical is canonical.Inspect for text that is known to be canonical.
func inspectCanonical(text []byte) (canonical.Oddities, error) {
	return canonical.Oddities{InexactInteger: canonical.HoldsInexactInteger(text)}, nil
}
