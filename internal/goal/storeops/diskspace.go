package storeops

import (
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// DiskSpace holds the needed and the free disk space, in bytes.
type DiskSpace struct{ Needed, Free uint64 }

// SpaceForMigration returns the bytes needed to migrate a source of the given size: for the copy, its write-ahead log,
// and the copy that a rollback makes. The minimum covers an empty database and the manifest.
func SpaceForMigration(source int64) uint64 { return 3 * uint64(max(source, 1<<20)) }

// CheckDiskSpace returns the free space on the disk of an existing directory, together with needed.
func CheckDiskSpace(dir string, needed uint64) (DiskSpace, error) {
	free, err := system.FreeSpace(dir)
	if err != nil {
		return DiskSpace{}, fmt.Errorf("free space of %s: %w", filepath.Base(dir), err)
	}
	return DiskSpace{Needed: needed, Free: free}, nil
}

// Short reports whether less is free than is needed.
func (s DiskSpace) Short() bool { return s.Free < s.Needed }

// String gives both figures: "3.1 MB needed, 82 kB free".
func (s DiskSpace) String() string {
	return human.Size(int64(s.Needed)) + " needed, " + human.Size(int64(s.Free)) + " free"
}
