package faultio

import (
	"errors"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// File is an open file whose changes are subject to fault injection. It does not embed os.File, because io.Copy
// would then find os.File.ReadFrom and bypass the injection.
type File struct{ file *os.File }

// Write writes all of data or fails. It counts as one effect, whatever the length.
func (f *File) Write(data []byte) (int, error) {
	return performWrite(f.file.Name(), data, f.file.Write)
}

// WriteAt writes all of data at a byte offset.
func (f *File) WriteAt(data []byte, offset int64) (int, error) {
	return performWrite(f.file.Name(), data, func(part []byte) (int, error) {
		return f.file.WriteAt(part, offset)
	})
}

// ReadAt reads at a byte offset. Reads are not counted as effects.
func (f *File) ReadAt(data []byte, offset int64) (int, error) { return f.file.ReadAt(data, offset) }

// Sync makes the file's content durable, but not its name; see SyncDir.
func (f *File) Sync() error { return performEffect(opSync, f.file.Name(), f.file.Sync) }

// Truncate changes the file's size, and leaves the file offset unchanged.
func (f *File) Truncate(size int64) error {
	return performEffect(opTruncate, f.file.Name(), func() error { return f.file.Truncate(size) })
}

// Chmod sets the permission bits.
func (f *File) Chmod(perm fs.FileMode) error {
	return performEffect(opChmod, f.file.Name(), func() error { return f.file.Chmod(perm) })
}

// Stat is os.File.Stat.
func (f *File) Stat() (fs.FileInfo, error) { return f.file.Stat() }

// Name returns the path the file was opened by.
func (f *File) Name() string { return f.file.Name() }

// Fd returns the descriptor, for flock and the like. It is valid until Close.
func (f *File) Fd() uintptr { return f.file.Fd() }

// Lease calls system.TakeLease, which changes nothing durable. It returns nil while a test uses Interpose, because
// such a test reads files between effects, and its simulated kills would not end a lease.
func (f *File) Lease() *system.Lease {
	if hasInterposer() {
		return nil
	}
	return system.TakeLease(f.Fd())
}

// Close closes the file. It is not counted as an effect, since it makes nothing durable.
func (f *File) Close() error { return f.file.Close() }

func closeAndJoin(file *os.File, err error) error { return errors.Join(err, file.Close()) }
