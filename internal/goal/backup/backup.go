// Package backup reads and writes the backup files from which a Goal can be restored.
//
// There are three kinds: the tar.gz of loopx backup-state, the tar.gz that LoopX writes before its
// own import, and a portable archive. [Write] produces the first layout for a single Goal. A tar.gz
// may also have been decompressed, repacked or unpacked into a folder.
//
// A backup is untrusted. [Open] reads every member (an entry of the tar file) and notes its defects.
// [File.Extract] copies the members of one Goal into a private folder, and fails only on defects in those members.
package backup

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// MissingFolderRemedy is the remedy for a backup's folder that does not exist. It does not advise creating the folder:
// below an empty mount point, the backups would go to the disk that they are meant to protect.
const MissingFolderRemedy = "mount the drive that has that folder, or correct the path; " +
	"create the folder only if the backups belong on this disk"

// File is a backup that passed the checks of Open.
type File struct {
	Path string
	// SHA256 is the digest of the file. For a folder it covers the names and contents of the members.
	SHA256 authority.Digest
	// Portable marks a portable archive, which has a history and nothing else.
	Portable bool
	// FromDatabase marks a portable archive that [OpenDatabase] has made.
	FromDatabase bool
	// HandOver marks a file whose writer retired its own copy of the Goal.
	HandOver bool
	// HandOverID is the same in every file of one hand-over. It is "" before format version 3.
	HandOverID string
	// Tenant is the Goal's tenant if its store was PostgreSQL, and otherwise "". It is "" before format version 3.
	Tenant string
	// ExecuteBits says that the file records which members their owner could execute.
	ExecuteBits bool
	// OperationID is the operation id of the export that wrote the file, or "".
	OperationID string
	// Created is the creation time that the file states, or "".
	Created string
	// IDs are the ids of the Goals in the file.
	IDs []string

	size       int64
	folder     string      // where the manifest of an unpacked backup is
	topEntries []string    // the entries of that folder that belong to the backup
	spool      io.ReaderAt // temporary copy of a backup that was read from a pipe or a database
	members    map[string]*member
	names      []string // sorted names of the members
	registries []string // the members that may be registries, in order of preference
	manifest   tarManifest
}

// Open recognizes a backup by its content and reads it. The path may be a folder, a pipe, or [Stdio].
func Open(ctx context.Context, path string) (*File, error) {
	if IsPipe(path) {
		return pipesFromContext(ctx).open(ctx, path)
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return openFolder(ctx, path)
	}
	return openFile(ctx, path)
}

func openFile(ctx context.Context, path string) (*File, error) {
	file, err := system.Open(path)
	if err != nil {
		return nil, unreadableError(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, unreadableError(err)
	}
	f, sum := &File{Path: path, size: info.Size()}, sha256.New()
	in := bufio.NewReaderSize(io.TeeReader(cancellableReader{ctx, file}, sum), bufferSize)
	if first, _ := in.Peek(1); string(first) == "{" {
		err = f.readHeader(in)
	} else {
		err = f.scanMembers(func(visit memberVisitor) error { return f.eachInTar(ctx, in, visit) })
	}
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return nil, wrapReadError(ctx, err)
	}
	sum.Sum(f.SHA256[:0])
	return f, nil
}

// Carries reports whether the backup's format version includes a part. If it does, a file that the backup lacks
// did not exist when it was written.
func (f *File) Carries(part parts.File) bool {
	switch f.manifest.own.SchemaVersion {
	case schemaV1:
		return part == parts.GoalFolder
	case schemaV2, schemaV3:
		return part != parts.Monitors
	}
	return true
}

// reopen opens the backup for another pass. The backup must not be a folder.
func (f *File) reopen() (io.ReadCloser, error) {
	if f.spool != nil {
		return io.NopCloser(io.NewSectionReader(f.spool, 0, f.size)), nil
	}
	file, err := system.Open(f.Path)
	if err != nil {
		return nil, unreadableError(err)
	}
	return file, nil
}

func (f *File) readHeader(in *bufio.Reader) error {
	archive, err := export.OpenArchive(f.Path)
	if err != nil {
		refusal := unknownFormatError(peekHeader(in))
		if refusal.Reason == "backup_invalid" { // it may be a damaged archive
			refusal.Err = err
		}
		return refusal
	}
	f.Portable, f.IDs = true, []string{archive.Header().Goal}
	return errors.Join(checkID(f.IDs[0]), archive.Close())
}

// checkID validates a Goal id. It is stricter than LoopX, since the id becomes a file name and an argument.
func checkID(id string) error {
	if authority.CheckGoalID(id) != nil || !filepath.IsLocal(id) || strings.ContainsFunc(id, isControl) || len(id) > 255 || id != strings.TrimSpace(id) {
		return invalidBackupError("its Goal id %q cannot be the name of a folder", truncateName(id))
	}
	return nil
}

func isControl(r rune) bool { return r < ' ' || r >= 0x7f && r < 0xa0 }

func invalidBackupError(format string, args ...any) error {
	return failure.Refuse(failure.KindRefused, "backup_invalid", "the backup is damaged or unsafe: %s", fmt.Sprintf(format, args...))
}

func unreadableError(err error) error {
	return &failure.Refusal{Kind: failure.KindRefused, Reason: "backup_unreadable", Sentence: "the backup cannot be read: " + causeOf(err), Err: err}
}

// causeOf is the system's reason for an error, without the call and the path.
func causeOf(err error) string {
	if failed, is := errors.AsType[*fs.PathError](err); is {
		return failed.Err.Error()
	}
	return err.Error()
}

// truncateName shortens a name from the file for a message.
func truncateName(name string) string {
	const most = 120
	if len(name) > most {
		return strings.ToValidUTF8(name[:most/3]+"..."+name[len(name)-2*most/3:], "?") // the end names the file
	}
	return name
}

// cancellableReader stops a long read when its context ends.
type cancellableReader struct {
	ctx context.Context
	io.Reader
}

// Read fails once the context has ended.
func (c cancellableReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.Reader.Read(p)
}
