// Package backup reads the files that a Goal can be restored from, and writes one.
//
// There are three kinds: the tar.gz of loopx backup-state, the tar.gz that LoopX writes before its
// own import, and a portable archive. [Write] produces the first layout for a single Goal.
//
// A backup is untrusted. [Open] checks every member while it streams the file and writes nothing.
// [File.Extract] copies the members of one Goal to names that this package chooses.
package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// File is a backup that passed the checks of Open. It holds nothing open.
type File struct {
	Path   string
	SHA256 authority.Digest
	// Portable marks a portable archive, which has a history and nothing else.
	Portable bool
	// HandOver marks a file whose writer retired its own copy of the Goal.
	HandOver bool
	// OperationID is that of the export that wrote the file, or "".
	OperationID string
	// Created is the time that the file states, or "".
	Created string
	// IDs are the Goals in the file.
	IDs []string

	size     int64
	members  map[string]member
	small    map[string][]byte // registries and selectors, which say what else is needed
	manifest tarManifest
}

// Open recognizes a backup by its content and checks it.
func Open(ctx context.Context, path string) (*File, error) {
	file, err := system.Open(path)
	if err != nil {
		return nil, unreadable(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, unreadable(err)
	}
	var magic [2]byte
	if _, err := file.ReadAt(magic[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, unreadable(err)
	}
	f, sum := &File{Path: path, size: info.Size()}, sha256.New()
	switch {
	case bytes.Equal(magic[:], []byte{0x1f, 0x8b}):
		err = f.scan(ctx, io.TeeReader(file, sum))
	case magic[0] == '{':
		if err = f.readHeader(); err == nil {
			_, err = io.Copy(sum, cancellable{ctx, file})
		}
	default:
		err = notABackup()
	}
	if err != nil {
		return nil, err
	}
	sum.Sum(f.SHA256[:0])
	return f, nil
}

func (f *File) readHeader() error {
	archive, err := export.OpenArchive(f.Path)
	if err != nil {
		refusal := notABackup()
		refusal.Err = err
		return refusal
	}
	f.Portable, f.IDs = true, []string{archive.Header().Goal}
	return errors.Join(checkID(f.IDs[0]), archive.Close())
}

// checkID is stricter than LoopX, since the id becomes a file name and an argument.
func checkID(id string) error {
	control := strings.ContainsFunc(id, func(r rune) bool { return r < ' ' || r >= 0x7f && r < 0xa0 })
	if authority.CheckGoalID(id) != nil || !local(id) || control || len(id) > 255 || id != strings.TrimSpace(id) {
		return invalid("its Goal id %q cannot be the name of a folder", clip(id))
	}
	return nil
}

func notABackup() *hold.Refusal {
	return hold.Refuse(hold.KindRefused, "backup_invalid", "the file is neither a LoopX backup (tar.gz) nor a portable archive")
}

func invalid(format string, args ...any) error {
	return hold.Refuse(hold.KindRefused, "backup_invalid", "the backup is damaged or unsafe: %s", fmt.Sprintf(format, args...))
}

func unreadable(err error) error {
	cause := err
	if failed, is := errors.AsType[*fs.PathError](err); is {
		cause = failed.Err
	}
	return &hold.Refusal{Kind: hold.KindRefused, Reason: "backup_unreadable", Sentence: "the backup cannot be read: " + cause.Error(), Err: err}
}

// clip shortens a name from the file for a message.
func clip(name string) string {
	const most = 120
	if len(name) > most {
		return name[:most] + "..."
	}
	return name
}

// cancellable ends a long read with its context.
type cancellable struct {
	ctx context.Context
	io.Reader
}

// Read fails once the context has ended.
func (c cancellable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.Reader.Read(p)
}
