package markdownstore

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// verifiedArchive is the result of auditing a retained history. It is immutable.
type verifiedArchive struct {
	checksum authority.Digest // of the archive's bytes
	lineage  authority.Lineage
	head     authority.Canonical
}

// addRetainedHistory verifies the archive. It uses an earlier audit of the same bytes if none of their rows is needed.
func (a *audit) addRetainedHistory(ctx context.Context) error {
	options := a.store.options
	before, isCacheable := a.store.checksumArchive()
	if isCacheable {
		if known := options.Heads.archive.Load(); known != nil && known.checksum == before && a.canSkip(known) {
			return a.skipArchive(known)
		}
	}
	lineage, err := options.Retained.Audit(ctx, nil, progress.Visitor(ctx, func(row authority.Row) error {
		a.retainedHead = append(a.retainedHead[:0], row.Projection...)
		return a.addRow(row)
	}))
	if err != nil || !isCacheable {
		return err
	}
	if after, ok := a.store.checksumArchive(); ok && after == before {
		options.Heads.archive.Store(&verifiedArchive{checksum: before, lineage: lineage, head: a.retainedHead})
	}
	return nil
}

// checksumArchive returns false if there is no cache, or no checksum. The audit reports a read error.
func (s *Store) checksumArchive() (authority.Digest, bool) {
	archive, can := s.options.Retained.(driver.Checksummer)
	if !can || s.options.Heads == nil {
		return authority.Digest{}, false
	}
	sum, err := archive.Checksum()
	return sum, err == nil
}

// canSkip reports whether neither the visitor nor the bookmark needs a row from inside the archive.
func (a *audit) canSkip(known *verifiedArchive) bool {
	if a.from == nil {
		return a.visit == nil
	}
	return a.from.Cursor >= known.lineage.End.Cursor
}

func (a *audit) skipArchive(known *verifiedArchive) (err error) {
	if a.logical, err = authority.ResumeLogicalHash(known.lineage.End.Logical); err != nil {
		return err
	}
	if a.from == nil {
		a.lineage.Transactions = known.lineage.Transactions
		a.lineage.Events = known.lineage.Events
		a.lineage.Receipts = known.lineage.Receipts
	}
	a.retainedHead = known.head
	return a.advanceTo(known.lineage.End)
}
