package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Status opens a database three times, and must not count its whole history each time.
func TestStatusSkipsTheCommitsThatItHasSeenBefore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithRows(t, "goal-file-v1", 70)
	r.run(cutoverTo(authority.KindSQLite))
	r.appendCommits(authority.KindSQLite, "since", 5)
	status, err := r.flow.Status(t.Context())
	require.NoError(t, err)
	require.NoError(t, side.Remember(t.Context(), r.flow.Goal(), status.Position.Newest()))

	ref := side.Beside(r.flow.Goal(), manifest.Binding{Kind: authority.KindSQLite, Identity: status.Verdict.Identity})

	assert.Equal(t, authority.Cursor(70+5), ref.Proved, "wrong number of skipped commits")
}
