package filestore

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// fileStamp is what changes when anybody writes to a file. The zero stamp is that of a file whose next
// write might not change it.
type fileStamp struct {
	device, inode     uint64
	size              int64
	modified, changed int64 // nanoseconds since 1970
}

func stampOf(info fs.FileInfo) fileStamp {
	file, known := system.Of(info)
	modified, changed := system.Changed(info)
	if !known || max(modified, changed) >= system.FileTime() {
		return fileStamp{}
	}
	return fileStamp{file.Device, file.Inode, info.Size(), modified, changed}
}

// wasModified reports whether the file's status shows a write since the document was opened.
func (v *view) wasModified() bool {
	info, err := v.document.file.Stat()
	return err != nil || v.checkUnchanged() != nil || v.document.stamp != (fileStamp{}) && v.document.stamp != stampOf(info)
}

// replayCachedAudit shows the rows of a journal whose bytes this process has audited, without computing their
// digests again. The bytes are compared by checksum first. done is false where the journal has
// to be audited.
func (s *Store) replayCachedAudit(ctx context.Context, visit func(authority.Row) error) (lineage authority.Lineage, done bool, err error) {
	if visit == nil || ctx.Err() != nil {
		return lineage, false, nil
	}
	d, err := s.open()
	if err != nil {
		return lineage, false, nil //nolint:nilerr // the audit will say it
	}
	defer d.close()
	before := s.proofs.lookUp(ctx, d)
	if before == nil || before.lineage == nil || before.frame.nonCanonical {
		return lineage, false, nil
	}
	d.layout = before.frame
	err = d.verifyRows(ctx, &walk{knownDigests: before.states, visit: newAuditWalk(visit).visit})
	if halt, is := errors.AsType[*stopError](err); is {
		return lineage, true, halt.err
	}
	if same := d.isUnchanged(ctx, before.sum); ctx.Err() != nil {
		return lineage, true, ctx.Err()
	} else if err != nil || !same {
		return lineage, true, modifiedError().Because(err)
	}
	lineage = *before.lineage
	lineage.Findings = slices.Clone(lineage.Findings)
	return lineage, true, nil
}

// isUnchanged reports whether an open document that had this checksum has not been written since.
func (d *document) isUnchanged(ctx context.Context, sum authority.Digest) bool {
	if info, err := d.file.Stat(); err == nil && d.stamp != (fileStamp{}) && d.stamp == stampOf(info) {
		return true
	}
	now, ok := d.checksum(ctx)
	return ok && now == sum
}

// Recall reads the journal and returns a view of it if this process has audited the same bytes.
// Otherwise it returns false, and only an audit says whether anything is wrong.
func (s *Store) Recall(ctx context.Context) (authority.View, bool) {
	v, ok := s.cachedAuditedView(ctx)
	if !ok {
		return nil, false
	}
	return v, true
}

func (s *Store) cachedAuditedView(ctx context.Context) (*view, bool) {
	v, ok := s.cachedView(ctx)
	if !ok {
		return nil, false
	}
	if v.states == nil {
		v.document.close()
		return nil, false
	}
	v.lineage.Findings = slices.Clone(v.lineage.Findings)
	return v, true
}
