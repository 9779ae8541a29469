package filestore

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// fileStamp is the file metadata that changes with every write. It is zero if the next write might not change it,
// for example because the file was modified within the current clock tick.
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

// wasModified reports whether the file's metadata shows a write since the document was opened.
func (v *view) wasModified() bool {
	info, err := v.document.file.Stat()
	return err != nil || v.checkUnchanged() != nil || v.document.stamp != (fileStamp{}) && v.document.stamp != stampOf(info)
}

// replayCachedAudit passes a journal's rows to visit without recomputing their digests, if this process has
// already audited a journal with the same checksum. done is false if a full audit is needed.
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
	same := d.isUnchanged(ctx, before.sum)
	if ctx.Err() != nil {
		return lineage, true, ctx.Err()
	} else if err != nil || !same {
		return lineage, true, modifiedError().Because(err)
	}
	lineage = *before.lineage
	lineage.Findings = slices.Clone(lineage.Findings)
	return lineage, true, nil
}

// isUnchanged reports whether the open document still has the given checksum. It rereads the file only if the
// metadata is inconclusive.
func (d *document) isUnchanged(ctx context.Context, sum authority.Digest) bool {
	if info, err := d.file.Stat(); err == nil && d.stamp != (fileStamp{}) && d.stamp == stampOf(info) {
		return true
	}
	now, ok := d.checksum(ctx)
	return ok && now == sum
}

// Recall returns a view of the journal if this process has already audited the same bytes. Otherwise it returns
// false, which does not mean that the journal is damaged.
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
