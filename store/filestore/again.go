package filestore

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// stamp is what changes when anybody writes to a file. The zero stamp is that of a file whose next
// write might not change it.
type stamp struct {
	device, inode     uint64
	size              int64
	modified, changed int64 // nanoseconds since 1970
}

func stampOf(info fs.FileInfo) stamp {
	file, known := system.Of(info)
	modified, changed := system.Changed(info)
	if !known || max(modified, changed) >= system.FileTime() {
		return stamp{}
	}
	return stamp{file.Device, file.Inode, info.Size(), modified, changed}
}

// written reports whether the file's status shows a write since the document was opened.
func (v *view) written() bool {
	info, err := v.document.file.Stat()
	return err != nil || v.unchanged() != nil || v.document.stamp != (stamp{}) && v.document.stamp != stampOf(info)
}

// showAgain shows the rows of a journal whose bytes this process has audited, without computing their
// digests again. The bytes are compared by checksum first. done is false where the journal has
// to be audited.
func (s *Store) showAgain(ctx context.Context, visit func(authority.Row) error) (lineage authority.Lineage, done bool, err error) {
	if visit == nil || ctx.Err() != nil {
		return lineage, false, nil
	}
	d, err := s.open()
	if err != nil {
		return lineage, false, nil //nolint:nilerr // the audit will say it
	}
	defer d.close()
	before := s.proofs.of(ctx, d)
	if before == nil || before.lineage == nil || before.frame.respelled {
		return lineage, false, nil
	}
	d.frame = before.frame
	err = d.run(ctx, &walk{known: before.states, visit: auditing(visit).visit})
	if halt, is := errors.AsType[*stop](err); is {
		return lineage, true, halt.err
	}
	if same := d.still(ctx, before.sum); ctx.Err() != nil {
		return lineage, true, ctx.Err()
	} else if err != nil || !same {
		return lineage, true, moved().Because(err)
	}
	lineage = *before.lineage
	lineage.Findings = slices.Clone(lineage.Findings)
	return lineage, true, nil
}

// still reports whether an open document that had this checksum has not been written since.
func (d *document) still(ctx context.Context, sum authority.Digest) bool {
	if info, err := d.file.Stat(); err == nil && d.stamp != (stamp{}) && d.stamp == stampOf(info) {
		return true
	}
	now, ok := d.sum(ctx)
	return ok && now == sum
}

// Recall reads the journal and returns a view of it if this process has audited the same bytes.
// Otherwise it returns false, and only an audit says whether anything is wrong.
func (s *Store) Recall(ctx context.Context) (authority.View, bool) {
	v, ok := s.recall(ctx)
	if !ok {
		return nil, false
	}
	return v, true
}

func (s *Store) recall(ctx context.Context) (*view, bool) {
	v, ok := s.known(ctx)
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
