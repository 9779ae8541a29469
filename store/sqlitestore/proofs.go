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

// checksumAt reads a database that has no log, and so is all in its one file. The mark must still describe it afterwards.
func checksumAt(ctx context.Context, path string, mark stamp) (sum authority.Digest, ok bool) {
	if mark.logged() {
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
	now, err := look(path)
	return sum, err == nil && now == mark
}

func (p *Proofs) remember(ctx context.Context, l *lens, lineage authority.Lineage) {
	if p == nil || !l.fixed || checksum.Unwanted(ctx) {
		return
	}
	if sum, ok := checksumAt(ctx, l.path, l.mark); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		lineage.Findings = slices.Clone(lineage.Findings)
		p.size, p.sum, p.lineage = l.mark.main.size, sum, lineage
	}
}

// recall returns the audit of the file's present bytes, and the mark under which they were read.
func (p *Proofs) recall(ctx context.Context, path string) (lineage authority.Lineage, mark stamp, ok bool) {
	if p == nil {
		return lineage, mark, false
	}
	p.mu.Lock()
	size, audited, lineage := p.size, p.sum, p.lineage
	p.mu.Unlock()
	mark, err := look(path)
	if err != nil || audited.IsZero() || mark.main.size != size || lockfile.Pause(ctx, mark.unsettled()) != nil || mark.unsettled() > 0 {
		return lineage, mark, false
	}
	lineage.Findings = slices.Clone(lineage.Findings)
	sum, ok := checksumAt(ctx, path, mark)
	return lineage, mark, ok && sum == audited
}

// Recall reads the database and returns a view of it if this process has audited the same bytes.
// Otherwise it returns false, and only an audit says whether anything is wrong.
func (s *Store) Recall(ctx context.Context) (authority.View, bool) {
	s.mu.Lock()
	connected := !s.untouched() && (s.held != nil || s.writer != nil)
	s.mu.Unlock()
	if connected { // on some systems, closing the file after the checksum would drop that connection's locks
		return nil, false
	}
	lineage, mark, ok := s.options.Proofs.recall(ctx, s.options.Path)
	if !ok {
		return nil, false
	}
	l, err := s.aim(ctx)
	if err != nil || l == nil {
		return nil, false
	}
	v := &view{Named: s.Named, store: s, lens: l, lineage: lineage}
	l.proved = uint64(lineage.End.Cursor)
	if err = l.exec("BEGIN"); err == nil {
		v.head, err = l.ending()
	}
	if now, looked := look(s.options.Path); err != nil || looked != nil || now != mark {
		_ = l.close() // the audit that follows reports what is wrong
		return nil, false
	}
	return v, true
}
