package sqlitestore

import (
	"context"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/checksum"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Proofs remembers the last database file that was audited at rest, by a checksum of its bytes,
// so that the same bytes need no second audit. Stores and goroutines may share it.
type Proofs struct {
	mu      sync.Mutex
	size    int64
	sum     authority.Digest
	lineage authority.Lineage
}

// checksumIfUnchanged reads a database that has no log, and so is all in its one file. The mark must still describe it afterwards.
func checksumIfUnchanged(ctx context.Context, path string, mark databaseStamp) (sum authority.Digest, ok bool) {
	if mark.hasLog() {
		return sum, false
	}
	file, err := system.Open(path)
	if err != nil {
		return sum, false
	}
	defer file.Close()
	if sum, err = checksum.Of(ctx, file, mark.main.size); err != nil {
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

// lookUp returns the audit of the file's present bytes, and the mark under which they were read.
func (p *Proofs) lookUp(ctx context.Context, path string) (lineage authority.Lineage, mark databaseStamp, ok bool) {
	if p == nil {
		return lineage, mark, false
	}
	p.mu.Lock()
	size, audited, lineage := p.size, p.sum, p.lineage
	p.mu.Unlock()
	mark, err := statDatabase(path)
	if err != nil || audited.IsZero() || mark.main.size != size || lockfile.Pause(ctx, mark.timestampWait()) != nil || mark.timestampWait() > 0 {
		return lineage, mark, false
	}
	lineage.Findings = slices.Clone(lineage.Findings)
	sum, ok := checksumIfUnchanged(ctx, path, mark)
	return lineage, mark, ok && sum == audited
}

// Recall reads the database and returns a view of it if this process has audited the same bytes.
// Otherwise it returns false, and only an audit says whether anything is wrong.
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
