package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"uuid"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// IsDatabase reports whether a path is a SQLite database.
func IsDatabase(path string) bool {
	const header = "SQLite format 3\x00"
	return !IsPipe(path) && string(system.ReadBeginning(path, int64(len(header)))) == header
}

// ListDatabases returns the SQLite files in a folder, but not in its subfolders. They include those that only have
// such a name, since they may be damaged or unreadable. A folder that stands for an unpacked backup has none.
func ListDatabases(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // Open reports the error
	if _, err := findUnpackedBackup(dir); err == nil {
		return nil
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		info, err := os.Stat(path)
		isCandidate := err == nil && info.Mode().IsRegular() && !strings.HasPrefix(entry.Name(), ".")
		if isCandidate && !isTarGzFile(entry) && (filepath.Ext(path) == ".sqlite" || IsDatabase(path)) {
			paths = append(paths, path)
		}
	}
	return paths
}

// OpenDatabase returns a snapshot of a SQLite store as a portable archive, which writeArchive must create. Like a pipe,
// the database is read once in a command, so that later commits do not change the plan.
func OpenDatabase(ctx context.Context, path string, writeArchive func(archive string) error) (_ *File, err error) {
	p := pipesFromContext(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.read[path]; f != nil {
		return f, nil
	}
	dir := filepath.Join(os.TempDir(), "loopx-migrate-read-"+uuid.NewV4().String())
	if err := faultio.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, faultio.RemoveAll(dir)) }()
	archive := filepath.Join(dir, "authority.jsonl")
	if err := writeArchive(archive); err != nil {
		return nil, err
	}
	f, err := openFile(ctx, archive)
	if err != nil {
		return nil, err
	}
	if f.spool, err = faultio.OpenFile(archive, os.O_RDWR, 0); err != nil {
		return nil, err
	}
	f.Path = path
	f.FromDatabase = true
	p.read[path] = f
	return f, nil
}
