package filestore

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/checksum"
)

// Proofs remembers which journals were proved, by a checksum of all their bytes: a file
// that holds the same bytes under the same identity need not be proved again. Stores that
// share one, and goroutines, may use it at once. The zero value has met nothing.
//
// An audit is remembered at once. A plain read, or an audit by a caller that reads only once, is
// remembered the second time, so that a single question pays for no checksum.
type Proofs struct {
	mu    sync.Mutex
	seen  []journalKey // the newest last
	known []*proof
}

// maxProofs is how many proofs are kept, each with some 70 bytes a row and the head.
const maxProofs = 4

// journalKey is what is seen of a journal without reading it.
type journalKey struct {
	goal     string
	identity authority.Identity
	size     int64
}

func (d *document) key() journalKey { return journalKey{d.goal, d.identity, d.size} }

// proof is a document that was proved, or written on top of one. It is never changed once
// made.
type proof struct {
	journalKey
	sum     authority.Digest // of all bytes
	frame   layout
	index   rowIndex
	lineage *authority.Lineage // nil where nobody audited
	states  []authority.Digest // and what it found the projections to be
}

// rowIndex says where the rows of a proved document stand.
type rowIndex struct {
	at         []int64  // byte offset of each row
	tails      []uint32 // length of what follows its projection, in LoopX's own spelling of v0
	operations map[operationKey]uint32
}

func (x *rowIndex) addRow(r *row) {
	x.at = append(x.at, r.span.start)
	x.tails = append(x.tails, r.tailLength())
}

// withKey are the proofs of journals that look like this one.
func (p *Proofs) withKey(m journalKey) (found []*proof) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, known := range p.known {
		if known.journalKey == m {
			found = append(found, known)
		}
	}
	return found
}

// markSeen reports whether a journal that looks like this one was met before.
func (p *Proofs) markSeen(m journalKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.seen, m) {
		return true
	}
	p.seen = append(p.seen[max(0, len(p.seen)-2*maxProofs):], m)
	return false
}

// add takes a proof in, in the place of one of the same bytes.
func (p *Proofs) add(made *proof) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known = slices.DeleteFunc(p.known, func(old *proof) bool { return old.journalKey == made.journalKey && old.sum == made.sum })
	p.known = append(p.known[max(0, len(p.known)-maxProofs+1):], made)
}

// cacheIfUseful remembers a document that was just proved, where it is worth it. A document that
// cannot be read again, or that was changed meanwhile, is not remembered.
func (p *Proofs) cacheIfUseful(ctx context.Context, v *view, lineage *authority.Lineage) {
	d := v.document
	if again := p.markSeen(d.key()); !again && (lineage == nil || checksum.Unwanted(ctx)) && len(p.withKey(d.key())) == 0 {
		return
	}
	if sum, ok := d.checksum(ctx); ok && !v.wasModified() {
		p.add(&proof{journalKey: d.key(), sum: sum, frame: d.layout, index: v.rowIndex, lineage: lineage, states: v.states})
	}
}

// verifiedView opens the document as a view, and proves it unless its bytes were proved before.
// The caller closes it.
func (s *Store) verifiedView(ctx context.Context) (*view, error) {
	if v, ok := s.cachedView(ctx); ok {
		return v, nil
	}
	w := &walk{}
	d, err := s.openVerified(ctx, w)
	if err != nil {
		return nil, err
	}
	v := &view{Named: s.Named, store: s, document: d, rowIndex: w.rowIndex}
	s.proofs.cacheIfUseful(ctx, v, nil)
	return v, nil
}

// cachedView opens the document as a view, where its bytes were proved before; the view has a
// lineage if they were audited. Who gets one closes it. False says nothing but that the
// document has to be proved, whatever the reason: the proof will name it.
func (s *Store) cachedView(ctx context.Context) (*view, bool) {
	d, err := s.open()
	if err != nil {
		return nil, false
	}
	p := s.proofs.lookUp(ctx, d)
	if p == nil {
		d.close()
		return nil, false
	}
	d.layout = p.frame
	v := &view{Named: s.Named, store: s, document: d, rowIndex: p.index}
	if p.lineage != nil {
		v.lineage, v.states = *p.lineage, p.states
	}
	return v, true
}

// lookUp is the proof of the document's bytes, nil where there is none.
func (p *Proofs) lookUp(ctx context.Context, d *document) *proof {
	among := p.withKey(d.key())
	if len(among) == 0 {
		return nil
	}
	sum, ok := d.checksum(ctx)
	i := slices.IndexFunc(among, func(known *proof) bool { return ok && known.sum == sum })
	if i < 0 {
		return nil
	}
	return among[i]
}

// checksum is the checksum of the whole document; false when it cannot be read.
func (d *document) checksum(ctx context.Context) (sum authority.Digest, ok bool) {
	sum, err := checksum.Of(ctx, d.file, d.size)
	return sum, err == nil
}

// commitBase is what a commit stands on, for a document that was proved.
func (v *view) commitBase() *commitBase {
	head := v.document.head()
	return &commitBase{document: v.document, identity: v.document.identity, projection: head.Projection,
		head: authority.Applied{Cursor: head.Cursor, Revision: head.Revision}, rowIndex: v.rowIndex}
}

// clone is an index that rows can be added to: what a proof remembers stays as it is.
func (x rowIndex) clone() rowIndex {
	return rowIndex{slices.Clip(x.at), slices.Clip(x.tails), maps.Clone(x.operations)}
}

// cacheEntry is that of the document as it was written, for the next call; nil where the places
// of the rows before are not those of the new document, since they were spelled anew.
func (a *appender) cacheEntry(sum authority.Digest) *proof {
	if d := a.base.document; d != nil && d.nonCanonical {
		return nil
	}
	return &proof{
		journalKey: journalKey{a.store.options.GoalID, a.base.identity, a.out.bytes}, sum: sum, index: a.base.rowIndex,
		frame: layout{rows: span{int64(len(rowsOpen)), a.end}, header: header{
			format: a.format, revision: string(a.head.Revision), cursor: a.head.Cursor.String(), head: slices.Clip(a.state)}},
	}
}

// indexRow puts a row that is about to be written into the index.
func (a *appender) indexRow(r *row, text []byte) {
	start, end := a.out.bytes, a.out.bytes+int64(len(text))
	if r.number > 1 {
		start++ // behind the comma
	}
	r.span, r.revision = span{start, end}, canonical.AppendString(nil, r.storedRevision)
	a.base.addRow(r)
}
