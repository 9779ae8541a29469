package storename

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// CursorOf returns the cursor that a revision of any kind of store names, or 0.
func CursorOf(revision authority.Revision) authority.Cursor {
	fields := strings.Split(string(revision), ":")
	at := fields[len(fields)-1]
	if len(fields) > 1 && fields[0] == string(authority.KindFile) {
		at = fields[1]
	}
	cursor, _ := authority.ParseCursor(at) // zero if it is invalid
	return cursor
}
