package export

import (
	"bytes"
	"context"
)

// ProveBytes is VerifyFile without a file, for tests that verify thousands of archives.
func ProveBytes(ctx context.Context, content []byte) (Seal, error) {
	a := &Archive{content: bytes.NewReader(content)}
	if err := a.verifyHeader(); err != nil {
		return Seal{}, err
	}
	return a.Verify(ctx)
}
