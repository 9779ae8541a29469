// Package diskspace compares the space that a command needs with what a disk has free.
package diskspace

import (
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Space holds the needed and the free disk space, in bytes.
type Space struct{ Needed, Free uint64 }

// ForMigration returns the bytes needed to migrate a source of the given size: for the copy, its write-ahead log,
// and the copy that a rollback makes. The minimum covers an empty database and the manifest.
func ForMigration(source int64) uint64 { return 3 * uint64(max(source, 1<<20)) }

// Check returns the free space on the disk of an existing directory, together with needed.
func Check(dir string, needed uint64) (Space, error) {
	free, err := system.FreeSpace(dir)
	if err != nil {
		return Space{}, fmt.Errorf("free space of %s: %w", filepath.Base(dir), err)
	}
	return Space{Needed: needed, Free: free}, nil
}

// Short reports whether less is free than is needed.
func (s Space) Short() bool { return s.Free < s.Needed }

// String gives both figures: "3.1 MB needed, 82 kB free".
func (s Space) String() string {
	return screen.Size(int64(s.Needed)) + " needed, " + screen.Size(int64(s.Free)) + " free"
}
