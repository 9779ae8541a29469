package storeops

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Markdown files have no history. A rollback retains the store's history in an archive, and the next migration
// begins with it. Both do that work before the freeze.

func (s markdownStore) stagedArchivePath() string {
	return filepath.Join(filepath.Dir(s.rollbackCopyPath()), "history.tmp-staged")
}

// StageArchive writes and verifies the archive of a target that still takes writes.
func (s markdownStore) StageArchive(ctx context.Context, target driver.Ref) error {
	if err := s.removeStagedArchive(); err != nil {
		return err
	}
	seal, err := s.writeArchive(ctx, s.stagedArchivePath(), target)
	if err == nil {
		s.g.stagedArchive = &seal
	}
	return err
}

// removeStagedArchive also removes the temporary files of killed commands, each of which may have the archive's size.
func (s markdownStore) removeStagedArchive() error {
	s.g.stagedArchive = nil
	folder, name := filepath.Split(s.stagedArchivePath())
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), name) {
			err = errors.Join(err, faultio.Remove(filepath.Join(folder, entry.Name())))
		}
	}
	return err
}

func (s markdownStore) writeArchive(ctx context.Context, path string, target driver.Ref) (export.Seal, error) {
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return export.Seal{}, err
	}
	return Query(ctx, s.g.Stores, target, func(store authority.History, ctx context.Context) (export.Seal, error) {
		return export.WriteArchive(ctx, path, store)
	})
}

// archiveTargetHistory retains the fenced target's history in a verified archive, and returns the target's head.
func (s markdownStore) archiveTargetHistory(ctx context.Context, target driver.Ref) (head authority.Head, err error) {
	from := s.m.Rollback.RolledBackFrom
	path := s.g.Folder.Retained(s.m.MigrationID, from.Cursor)
	seal, err := s.ensureArchive(ctx, path, target)
	if err != nil {
		return head, err
	}
	if !hasHistoryOf(seal, from) {
		return head, archiveDiffersError()
	}
	s.m.Rollback.Archive = &manifest.Archive{Where: s.g.Place.Rel(path), SHA256: seal.SHA256, Cursor: from.Cursor, Logical: from.LogicalDigest}
	if head, err = Query(ctx, s.g.Stores, target, authority.History.Load); err != nil {
		return head, err
	}
	if head.Cursor != from.Cursor || authority.DigestOf(head.Projection) != from.HeadDigest {
		return head, failure.Refuse(failure.KindUnproved, "read_back_differs", "the target has changed since it was fenced")
	}
	return head, nil
}

// ensureArchive returns the seal of the archive at path. If there is none, it moves the staged one there. An archive
// cannot be appended to, so it is written again if the target has taken a commit since.
func (s markdownStore) ensureArchive(ctx context.Context, path string, target driver.Ref) (export.Seal, error) {
	exists, err := Exists(path)
	if err != nil {
		return export.Seal{}, err
	}
	if staged := s.g.stagedArchive; !exists && staged != nil && hasHistoryOf(*staged, s.m.Rollback.RolledBackFrom) {
		return *staged, s.installStagedArchive(ctx, path)
	}
	if err := s.removeStagedArchive(); err != nil {
		return export.Seal{}, err
	}
	if exists {
		return export.VerifyFile(ctx, path)
	}
	return s.writeArchive(ctx, path, target)
}

// installStagedArchive moves the staged archive to path, and checks there that it has the bytes that were verified.
func (s markdownStore) installStagedArchive(ctx context.Context, path string) error {
	if err := atomicfile.Move(s.stagedArchivePath(), path); err != nil {
		return err
	}
	sum, err := checksum.OfFile(ctx, path)
	if err != nil || sum == s.g.stagedArchive.Checksum {
		return err
	}
	// The next rollback would find the damaged file, and fail too.
	return errors.Join(archiveDiffersError(), atomicfile.Move(path, s.stagedArchivePath()))
}

func hasHistoryOf(seal export.Seal, store manifest.Binding) bool {
	return seal.Lineage.End.Cursor == store.Cursor && seal.Lineage.Logical == store.LogicalDigest
}

func archiveDiffersError() error {
	return failure.Refuse(failure.KindUnproved, "archive_differs", "the archive differs from the target's history")
}

// estimateArchivedSize returns about how many bytes a commit takes in an archive. previous is the state before it.
func estimateArchivedSize(previous authority.Canonical, row authority.Row) int {
	const keysAndDigests = 400
	size := keysAndDigests + len(row.OperationID) + len(row.Events) + len(row.Receipts)
	delta, err := canonical.Diff(previous, row.Projection)
	if err != nil { // the first commit
		return size + len(row.Projection)
	}
	return size + len(delta.AppendBuilt(nil))
}

// CopyRetainedHistory copies the archive of the last rollback into the candidate.
func (s markdownStore) CopyRetainedHistory(ctx context.Context) (_ authority.Lineage, err error) {
	archive, err := export.OpenArchive(s.retainedArchivePath())
	if err != nil {
		return authority.Lineage{}, err
	}
	defer Closing(archive, &err)
	return s.g.Endpoint(s.m, Target).CopyInto(ctx, CopyRequest{archive: archive})
}

func (s markdownStore) retainedArchivePath() string {
	return filepath.Join(s.g.Place.Root(), filepath.FromSlash(s.m.Retained.Where))
}

// CompareCandidate is VerifyAndCompare for a candidate that this run has verified as far as earlier, which may be nil.
func (s markdownStore) CompareCandidate(ctx context.Context, options parity.Options,
	earlier *Verification) (candidate Verification, report parity.Report, err error) {
	report, err = compareSourceAndTarget(ctx, s.g, s.m, options, earlier, &candidate)
	if earlier != nil && s.m.Target.Kind == authority.KindPostgreSQL {
		candidate.Bytes += earlier.Bytes // a server reports only the rows that were read, from the bookmark's on
	}
	return candidate, report, err
}
