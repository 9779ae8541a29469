package sqlitestore

import (
	"context"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
)

// Proofs caches the last audit of an idle database by a checksum of its file, so that the same bytes are not
// audited again. It may be shared by stores and is safe for concurrent use.
type Proofs struct {
	mu      sync.Mutex
	size    int64
	sum     authority.Digest
	lineage authority.Lineage
}

// checksumIfUnchanged computes the checksum of the database file. It fails if there is a log, which may hold more
// data, or if the files no longer match mark afterwards.
func checksumIfUnchanged(ctx context.Context, path string, mark databaseStamp) (sum authority.Digest, ok bool) {
	if mark.hasLog() {
		return sum, false
	}
	sum, err := checksum.OfFile(ctx, path)
	if err != nil {
		return sum, false
	}
	now, err := statDatabase(path)
	return sum, err == nil && now == mark
}

func (p *Proofs) add(ctx context.Context, l *reader, lineage authority.Lineage) {
	if p == nil || !l.snapshot || checksum.Unwanted(ctx) {
		return
	}
	if sum, ok := checksumIfUnchanged(ctx, l.path, l.stamp); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		lineage.Findings = slices.Clone(lineage.Findings)
		p.size, p.sum, p.lineage = l.stamp.main.size, sum, lineage
	}
}

// lookUp returns the cached audit if the file still has the same bytes, together with the stamp under which they
// were read.
func (p *Proofs) lookUp(ctx context.Context, path string) (lineage authority.Lineage, mark databaseStamp, ok bool) {
	if p == nil {
		return lineage, mark, false
	}
	p.mu.Lock()
	size, audited, lineage := p.size, p.sum, p.lineage
	p.mu.Unlock()
	mark, err := statDatabase(path)
	if err != nil || audited.IsZero() || mark.main.size != size || mark.waitUntilWritesDetectable(ctx) != nil {
		return lineage, mark, false
	}
	lineage.Findings = slices.Clone(lineage.Findings)
	sum, ok := checksumIfUnchanged(ctx, path, mark)
	return lineage, mark, ok && sum == audited
}

// Recall returns a view of the database if this process has already audited the same bytes. Otherwise it returns
// false, which does not mean that the database is damaged.
func (s *Store) Recall(ctx context.Context) (authority.View, bool) {
	s.mu.Lock()
	connected := !s.readsWithoutLocks() && (s.cachedReader != nil || s.writer != nil)
	s.mu.Unlock()
	if connected { // on some systems, closing the file after the checksum would drop that connection's locks
		return nil, false
	}
	lineage, mark, ok := s.options.Proofs.lookUp(ctx, s.options.Path)
	if !ok {
		return nil, false
	}
	l, err := s.openReader(ctx)
	if err != nil || l == nil {
		return nil, false
	}
	v := &view{Named: s.Named, store: s, reader: l, lineage: lineage}
	l.countedThrough = uint64(lineage.End.Cursor)
	if err = l.exec("BEGIN"); err == nil {
		v.head, err = l.verifyHead()
	}
	if now, looked := statDatabase(s.options.Path); err != nil || looked != nil || now != mark {
		_ = l.close() // the audit that follows reports what is wrong
		return nil, false
	}
	return v, true
}
