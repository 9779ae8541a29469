// Package copyrecord reads and writes copy.json, in which a host records where the local copies of a Goal are.
//
// A copy's file knows only the Goal's id, so the record also says whose file it is. It does not say how far a file has
// come, or that it still exists.
package copyrecord

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// File is the name of the record in a Goal's migration folder.
const File = "copy.json"

// Copy is one SQLite file, and the store in PostgreSQL that it last followed.
type Copy struct {
	Path     string             `json:"path"` // absolute
	Identity authority.Identity `json:"store_identity"`
	Tenant   string             `json:"tenant_id"`
}

// IsAt reports whether path leads to the copy's file.
func (c Copy) IsAt(path string) bool {
	return pathname.Resolve(c.Path, "") == pathname.Resolve(path, "")
}

// Copies are the copies of one Goal. The one that was recorded last comes first.
type Copies []Copy

// Has reports whether one of the copies is at path.
func (all Copies) Has(path string) bool {
	return slices.ContainsFunc(all, func(c Copy) bool { return c.IsAt(path) })
}

type document struct {
	SchemaVersion string `json:"schema_version"`
	// Folder keeps a copy of the runtime root from taking the original's files for its own.
	Folder string `json:"migration_folder"`
	Copies Copies `json:"copies"`
}

var format = versioned.Format{Schema: "loopx_migrate_copy_v1", Encoding: versioned.Indented}

// Read returns the copies that a migration folder records. There are none if the record is missing, or was written in
// another folder. The errors are those of [versioned.Format.Read].
func Read(folder string) (Copies, error) {
	var d document
	err := format.Read(filepath.Join(folder, File), &d)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case pathname.Resolve(d.Folder, "") != pathname.Resolve(folder, ""):
		return nil, nil
	}
	return d.Copies, nil
}

// Add records a copy, and forgets those that were deleted. It replaces a damaged record, and fails if the migration
// folder does not exist.
func Add(ctx context.Context, folder string, added Copy) (err error) {
	if known, err := Read(folder); err == nil && slices.Contains(known, added) {
		return nil
	}
	if _, err := os.Stat(folder); err != nil { // the lock would create it
		return err
	}
	const wait = 5 * time.Second
	path := filepath.Join(folder, File)
	lock, err := lockfile.AcquireFolderOf(ctx, path, wait, "loopx-migrate")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	known, _ := Read(folder) // Write refuses to replace a newer or an unreadable record
	kept := slices.DeleteFunc(known, func(c Copy) bool { return c.IsAt(added.Path) || c.wasDeleted() })
	return format.Write(path, document{
		SchemaVersion: format.Schema,
		Folder:        pathname.Resolve(folder, ""),
		Copies:        slices.Insert(kept, 0, added),
	})
}

// wasDeleted is false if the file's folder is missing too, since its drive may only be unmounted.
func (c Copy) wasDeleted() bool {
	return !pathname.Exists(c.Path) && pathname.Exists(filepath.Dir(c.Path))
}
