package driver

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// RememberedOperations is how many of a server's newest operation ids a host saves. If the server loses commits, these
// ids tell which operations were lost.
const RememberedOperations = 100

// RecentCommitLister is a server that lists the operation ids up to a cursor, newest first, with the checksum there.
type RecentCommitLister interface {
	RecentCommits(ctx context.Context, through authority.Cursor, limit int) (operations []string, mark string, err error)
}
