package fence

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

const (
	goal = "harbour-crane"

	sqliteIdentity  = "sqlite:0123456789abcdef0123456789abcdef"
	journalIdentity = "file:b1ffed5e26ca4803b6b891a35b097114"
)

// newPlace copies a Goal that LoopX has promoted to a journal. It has a writer
// fence and no selector.
func newPlace(t *testing.T) authority.Place {
	t.Helper()
	root := filepath.Join(fixture.Copy(t, "goal-file-v0"), "runtime")
	place, err := authority.NewPlace(root, goal)
	require.NoError(t, err)
	return place
}

// writeFile creates or overwrites a file, and creates its parents.
func writeFile(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func selectionOf(kind authority.Kind, identity authority.Identity) Selection {
	return Selection{Provider: kind, GoalID: goal, StoreIdentity: identity}
}

func requireRegistryError(t *testing.T, err error, reason string) {
	t.Helper()
	var refusal *RegistryError
	require.ErrorAs(t, err, &refusal, "want the refusal %s", reason)
	require.Equal(t, reason, refusal.Reason, "wrong reason code for %q", err)
}
