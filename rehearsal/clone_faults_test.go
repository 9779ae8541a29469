//go:build faultinject

package rehearsal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

func TestRunReportsAreCopiedWhereHardLinksFail(t *testing.T) {
	const report = "goals/shop/runs/2026-03-01T10-00-00.md"
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	path := filepath.Join(place.Root(), report)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte("# Run\n"), 0o600))
	refusedLinks := 0
	faultio.Interpose(func(effect faultio.Effect) error {
		if effect.Kind != "link" {
			return effect.Do()
		}
		refusedLinks++
		return errors.ErrUnsupported
	})
	defer faultio.Interpose(nil)

	copied, err := goalCopy{place: place}.duplicate(t.Context(), t.TempDir())

	require.NoError(t, err)
	assert.Equal(t, 1, refusedLinks, "wrong number of attempts to link")
	assert.Equal(t, "# Run\n", readText(t, copied.place.Root(), report), "the report was not copied")
}
