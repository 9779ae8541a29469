package export

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Deprecated: Use ProveArchive.
func VerifyArchive(ctx context.Context, path string) (authority.Lineage, error) {
	seal, err := ProveArchive(ctx, path)
	return seal.Lineage, err
}
