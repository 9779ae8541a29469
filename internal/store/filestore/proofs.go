package filestore

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
)

// Proofs caches which journals were verified, by a checksum of all their bytes, so that a file with the same bytes
// and identity is not verified again. It may be shared by stores and is safe for concurrent use. The zero value is
// an empty cache.
//
// An audit is cached at once. An ordinary read, or an audit by a caller that reads only once, is cached the second
// time, so that a single read does not pay for a checksum.
type Proofs struct {
	mu    sync.Mutex
	seen  []journalKey // the newest last
	known []*proof
}

// maxProofs is the number of cache entries. Each holds the head and about 70 bytes per row.
const maxProofs = 4

// journalKey is the cache key of a journal: what is known about it without reading its rows.
type journalKey struct {
	goal     string
	identity authority.Identity
	size     int64
}

func (d *document) key() journalKey { return journalKey{d.goal, d.identity, d.size} }

// proof is the cache entry of a journal that was verified, or written by appending to a verified one. It is
// immutable.
type proof struct {
	journalKey
	sum     authority.Digest // checksum of the whole file
	frame   layout
	index   rowIndex
	lineage *authority.Lineage // nil unless the journal was audited
	states  []authority.Digest // state digests from that audit
}

// rowIndex locates the rows of a verified journal.
type rowIndex struct {
	at         []int64  // byte offset of each row
	tails      []uint32 // canonical v0 only: length of the text after each row's projection
	operations map[operationKey]uint32
}

func (x *rowIndex) addRow(r *row) {
	x.at = append(x.at, r.span.start)
	x.tails = append(x.tails, r.tailLength())
}

// entriesWithKey returns the cache entries with this key. Their checksums may differ.
func (p *Proofs) entriesWithKey(m journalKey) (found []*proof) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, known := range p.known {
		if known.journalKey == m {
			found = append(found, known)
		}
	}
	return found
}

// markKeySeen records the key, and reports whether it was seen recently.
func (p *Proofs) markKeySeen(m journalKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.seen, m) {
		return true
	}
	p.seen = append(p.seen[max(0, len(p.seen)-2*maxProofs):], m)
	return false
}

// add caches an entry, replacing any entry for the same bytes.
func (p *Proofs) add(made *proof) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known = slices.DeleteFunc(p.known, func(old *proof) bool { return old.journalKey == made.journalKey && old.sum == made.sum })
	p.known = append(p.known[max(0, len(p.known)-maxProofs+1):], made)
}

// cacheIfUseful caches a journal that was just verified, if it is likely to be read again. It does not if the
// checksum cannot be computed or the file has changed meanwhile.
func (p *Proofs) cacheIfUseful(ctx context.Context, v *view, lineage *authority.Lineage) {
	d := v.document
	if again := p.markKeySeen(d.key()); !again && (lineage == nil || checksum.Unwanted(ctx)) && len(p.entriesWithKey(d.key())) == 0 {
		return
	}
	if sum, ok := d.checksum(ctx); ok && !v.wasModified() {
		p.add(&proof{journalKey: d.key(), sum: sum, frame: d.layout, index: v.rowIndex, lineage: lineage, states: v.states})
	}
}

// verifiedView opens the journal as a view, and verifies it unless it is in the cache. The caller must close it.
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

// cachedView opens the journal as a view if it is in the cache; the view has a lineage if it was audited. The
// caller must close it. On any failure it returns false, and leaves the error for the verification to report.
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

// lookUp returns the cache entry for the document's bytes, or nil.
func (p *Proofs) lookUp(ctx context.Context, d *document) *proof {
	among := p.entriesWithKey(d.key())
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

// checksum computes the checksum of the whole file. It returns false if the file cannot be read.
func (d *document) checksum(ctx context.Context) (sum authority.Digest, ok bool) {
	sum, err := checksum.Of(ctx, d.file, d.size)
	return sum, err == nil
}

// commitBase returns the verified journal as the base of a commit.
func (v *view) commitBase() *commitBase {
	head := v.document.head()
	return &commitBase{document: v.document, identity: v.document.identity, projection: head.Projection,
		head: authority.Applied{Cursor: head.Cursor, Revision: head.Revision}, rowIndex: v.rowIndex}
}

// clone returns a copy to which rows can be added without changing the cached index.
func (x rowIndex) clone() rowIndex {
	return rowIndex{slices.Clip(x.at), slices.Clip(x.tails), maps.Clone(x.operations)}
}

// cacheEntry returns the cache entry for the journal just written. It returns nil if the old rows were converted
// to canonical form, because their offsets in the index are then wrong.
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

// indexRow adds a row that is about to be written to the index.
func (a *appender) indexRow(r *row, text []byte) {
	start, end := a.out.bytes, a.out.bytes+int64(len(text))
	if r.number > 1 {
		start++ // skip the comma
	}
	r.span, r.revision = span{start, end}, canonical.AppendString(nil, r.storedRevision)
	a.base.addRow(r)
}
