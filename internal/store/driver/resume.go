package driver

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// ViewResumer is a store that can make a view without verifying again the commits up to a bookmark.
type ViewResumer interface {
	ViewFrom(context.Context, *authority.Bookmark) (authority.View, error)
}

// Checksummer is an archive that returns the keyed checksum of all its bytes.
type Checksummer interface {
	Checksum() (authority.Digest, error)
}
