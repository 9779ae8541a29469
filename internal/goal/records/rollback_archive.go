package records

import (
	"path/filepath"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FindRollbackArchive returns the longest archive that an unfinished export or rollback to Markdown files has written,
// and its last cursor, or "". It looks in the folder, because the manifest m, which may be nil, records it only later.
func FindRollbackArchive(folder *manifest.Folder, m *manifest.Manifest) (path string, last authority.Cursor) {
	if !IsRollingBack(m) {
		return "", 0
	}
	for _, found := range pathname.Glob(filepath.Dir(folder.Retained(m.MigrationID, 0)), "*") {
		number, _, _ := strings.Cut(filepath.Base(found), ".")
		parsed, err := strconv.ParseUint(number, 10, 63)
		cursor := authority.Cursor(parsed)
		if err == nil && cursor > last && found == folder.Retained(m.MigrationID, cursor) {
			path, last = found, cursor
		}
	}
	return path, last
}
