package filestore

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// The pipeline's limits: the number of batches in flight, the bytes per batch, and the number of hashing
// goroutines. A batch may exceed its size by one row.
const (
	batches   = 4
	batchSize = 512 << 10
	hashers   = 2
)

// batch is a group of consecutive rows in the pipeline.
type batch struct {
	rows []*row
	text []byte // the buffer that holds the rows' text
	err  error  // the error that ended this batch; io.EOF after the last row
	done chan struct{}
}

// verify verifies the document up to its head, from its first row or from w.resume. For a defect it returns
// LoopX's error, as determined by diagnose.
func (d *document) verify(ctx context.Context, w *walk) error {
	err := d.verifyFast(ctx, w)
	var halt *stopError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &halt):
		return halt.err
	case ctx.Err() != nil:
		return ctx.Err()
	case w.resume != nil && w.rows < w.resume.cursor:
		return rewrittenError(w.resume.cursor).Because(err)
	}
	if err := d.diagnose(ctx); err != nil {
		return err
	}
	return violation("the document changed while it was read").Because(err)
}

// verifyFast runs the pipeline, first assuming that the document is canonical and, if that fails, without that
// assumption.
func (d *document) verifyFast(ctx context.Context, w *walk) error {
	if found, ok := d.findCanonicalLayout(ctx); ok {
		d.layout = found
		err := d.verifyRows(ctx, w)
		var halt *stopError
		if err == nil || errors.As(err, &halt) {
			return err
		}
	}
	o, err := d.scanTopLevel(ctx)
	if err != nil {
		return err
	}
	if d.layout, err = d.checkHeader(o); err != nil {
		return err
	}
	if err := d.verifyRows(ctx, w); err != nil {
		return err
	}
	w.findings.addTopLevelFindings(o)
	return nil
}

// addTopLevelFindings adds the findings about the document's top level.
func (f *findings) addTopLevelFindings(o topLevel) {
	if o.repeated != "" {
		f.add(authority.Finding{Code: authority.FindingDuplicateKey, Field: o.repeated})
	}
	for _, kind := range f.kinds {
		if kind.Code == authority.FindingSpelling {
			return
		}
	}
	f.add(authority.Finding{Code: authority.FindingSpelling})
}

// verifyRows verifies the rows of a document whose layout is known.
func (d *document) verifyRows(ctx context.Context, w *walk) error {
	if w.resume != nil && w.resume.Format != d.header.format {
		return &stopError{rewrittenError(w.resume.cursor)}
	}
	if err := w.reset(); err != nil {
		return &stopError{err}
	}
	ctx, cancel := context.WithCancel(ctx)
	p := pipeline{free: make(chan *batch, batches), hash: make(chan *batch, batches), order: make(chan *batch, batches)}
	for range batches {
		p.free <- &batch{done: make(chan struct{}, 1)}
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	rows := newRowReader(d, w.firstRow(d.header.format))
	rows.verified = w.knownDigests != nil
	if w.resume != nil {
		if err := rows.skipTo(w.resume.cursor); err != nil {
			return err
		}
	}
	running.Go(func() { p.readBatches(ctx, rows) })
	for range hashers {
		running.Go(func() { p.hashBatches(newRevisionHasher(d.goal, d.identity), w) })
	}
	return p.collectInOrder(ctx, w, d.header)
}

// pipeline passes batches from the goroutine that reads rows, through those that hash them, to the one that checks
// the chain. Each channel has room for all batches, so no send blocks.
type pipeline struct {
	free, hash, order chan *batch
}

// readBatches fills batches until the rows end, an error occurs or ctx is done.
func (p *pipeline) readBatches(ctx context.Context, c *rowReader) {
	defer close(p.hash)
	defer close(p.order)
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-p.free:
			b.fill(c)
			ended := b.err != nil // read this before other goroutines own the batch
			p.order <- b
			p.hash <- b
			if ended {
				return
			}
		}
	}
}

func (b *batch) fill(c *rowReader) {
	if b.text == nil { // allocate once, because growing it would copy it many times
		b.text = make([]byte, 0, min(batchSize+batchSize/4, max(0, c.end-c.offset())))
	}
	b.rows, b.text, b.err = b.rows[:0], b.text[:0], nil
	for b.err == nil && len(b.text) < batchSize {
		r, err := c.readRow(&b.text)
		if err != nil {
			b.err = err
			return
		}
		r.checkpointAt = c.checkpointAt
		b.rows = append(b.rows, r)
	}
}

// hashBatches runs the checks that need only one row at a time.
func (p *pipeline) hashBatches(s *revisionHasher, w *walk) {
	var model modelCheck
	for b := range p.hash {
		for _, r := range b.rows {
			if int(r.number) <= len(w.knownDigests) {
				r.useKnownDigest(w.knownDigests[r.number-1])
			} else {
				r.verify(s, &model, w.audited)
			}
		}
		b.done <- struct{}{}
	}
}

// useKnownDigest parses a row that an earlier audit verified, and takes its state digest from that audit.
func (r *row) useKnownDigest(state authority.Digest) {
	r.err = r.validate()
	r.digest = state
}

// verify validates the row and checks its revision; for an audit it also computes the digest and findings. It
// stores any error in r.err.
func (r *row) verify(s *revisionHasher, model *modelCheck, audited bool) {
	if r.err = r.validate(); r.err != nil {
		return
	}
	r.key = operationKeyOf(r.operationID)
	state := digestcache.Of(s.store, r.projection)
	if r.err = r.checkRevision(s, state); r.err != nil || !audited {
		return
	}
	r.digest = state.Digest()
	r.modelFault = state.FindFault("read model", model.findWrongMember)
	if r.checkedByTracker {
		r.odd.InexactInteger = r.odd.InexactInteger || canonical.HoldsInexactInteger(r.projection)
	}
}

// collectInOrder passes the hashed rows to the walk in cursor order.
func (p *pipeline) collectInOrder(ctx context.Context, w *walk, h header) error {
	var last []byte
	report := progress.Visitor(ctx, nil)
	for b := range p.order {
		<-b.done
		for _, r := range b.rows {
			if err := w.acceptRow(r); err != nil {
				return err
			}
			w.checkpointAt = r.checkpointAt
			if report != nil && w.visit == nil { // a visitor reports for itself
				_ = report(r.authorityRow()) // never fails
			}
		}
		if errors.Is(b.err, io.EOF) {
			if len(b.rows) > 0 {
				last = b.rows[len(b.rows)-1].projection
			}
			return w.finish(h, last)
		}
		if b.err != nil {
			return b.err
		}
		last = append(last[:0], b.rows[len(b.rows)-1].projection...)
		p.free <- b
		if err := ctx.Err(); err != nil {
			return &stopError{err}
		}
	}
	return &stopError{ctx.Err()}
}
