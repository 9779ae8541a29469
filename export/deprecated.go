package export

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Deprecated: Use VerifyFile.
func VerifyArchive(ctx context.Context, path string) (authority.Lineage, error) {
	seal, err := VerifyFile(ctx, path)
	return seal.Lineage, err
}

// Deprecated: Use [Archive.Verify].
//
//go:fix inline
func (a *Archive) Prove(ctx context.Context) (Seal, error) { return a.Verify(ctx) }

// Deprecated: Use [VerifyFile].
//
//go:fix inline
func ProveArchive(ctx context.Context, path string) (Seal, error) { return VerifyFile(ctx, path) }
