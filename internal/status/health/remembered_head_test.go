package health_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Status opens a database three times, and must not count its whole history each time.
func TestStatusSkipsTheCommitsThatItHasSeenBefore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewWithRows(t, "goal-file-v1", 70)
	r.Run(rig.CutoverTo(authority.KindSQLite))
	r.AppendCommits(authority.KindSQLite, "since", 5)
	status, err := r.Flow.Status(t.Context())
	require.NoError(t, err)
	require.NoError(t, storeops.SaveLastSeen(t.Context(), r.Flow.Goal(), status.Position.Newest()))

	ref := storeops.QuickReadRef(r.Flow.Goal(),
		manifest.Binding{Kind: authority.KindSQLite, Identity: status.Verdict.Identity})

	assert.Equal(t, authority.Cursor(70+5), ref.Proved, "wrong number of skipped commits")
}
