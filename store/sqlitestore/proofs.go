package sqlitestore

import (
	"context"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/checksum"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Proofs remembers the last database file that was audited at rest, by a checksum of its bytes,
// so that a view of the same bytes needs no second audit. Stores and goroutines may share it.
type Proofs struct {
	mu      sync.Mutex
	sum     authority.Digest
	lineage authority.Lineage
}

// checksum is that of a database that has no log, and so is all in its one file.
func (l *lens) checksum(ctx context.Context) (sum authority.Digest, ok bool) {
	if !l.fixed || l.copy != nil {
		return sum, false
	}
	file, err := system.Open(l.path)
	if err != nil {
		return sum, false
	}
	defer file.Close()
	sum, err = checksum.Of(ctx, file)
	return sum, err == nil && l.steady()
}

func (p *Proofs) remember(ctx context.Context, l *lens, lineage authority.Lineage) {
	if p == nil {
		return
	}
	if sum, ok := l.checksum(ctx); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		lineage.Findings = slices.Clone(lineage.Findings)
		p.sum, p.lineage = sum, lineage
	}
}

func (p *Proofs) recall(ctx context.Context, l *lens) (lineage authority.Lineage, ok bool) {
	if p == nil {
		return lineage, false
	}
	p.mu.Lock()
	audited, lineage := p.sum, p.lineage
	p.mu.Unlock()
	if audited.IsZero() {
		return lineage, false
	}
	lineage.Findings = slices.Clone(lineage.Findings)
	sum, ok := l.checksum(ctx)
	return lineage, ok && sum == audited
}
