//go:build unix

package gateway

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestCommitLimitFollowsTheSizeWhileTheHookWaits(t *testing.T) {
	t.Parallel()
	s := newServer(Config{})
	assert.Equal(t, 10*time.Second, s.commitLimit(0, 0))
	assert.Equal(t, 18*time.Second, s.commitLimit(1<<20, 0))
	assert.Equal(t, 25*time.Second, s.commitLimit(16<<20, 0))
	assert.Equal(t, 16*time.Second, s.commitLimit(16<<20, 9*time.Second))
	assert.Equal(t, 10*time.Second, s.commitLimit(16<<20, 19*time.Second))
}

// limitRecorder reports how much time each commit gets.
type limitRecorder struct {
	stores.Opener
	limits chan time.Duration
}

func (r limitRecorder) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	opened, err := r.Opener.Open(ctx, ref)
	return limitRecordingStore{opened, r.limits}, err
}

type limitRecordingStore struct {
	authority.History
	limits chan<- time.Duration
}

func (s limitRecordingStore) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	end, _ := ctx.Deadline()
	s.limits <- time.Until(end)
	return s.History.Commit(ctx, r)
}

func TestLargeCommitGetsTimeForItsUpload(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	stores := limitRecorder{limits: make(chan time.Duration, 1)}
	config := Config{Stores: stores, Server: r.db.DSN(r.role), Root: r.place.Root()}
	env, stop, err := Start(context.Background(), config, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, stop()) }()
	r.socket = lookupEnv(env, addressVariable)

	answer := r.call("commit", commitFields(1), fields{"next_projection": fields{"note": strings.Repeat("x", 2<<20)}})

	require.Equal(t, "applied", answer["status"])
	assert.Greater(t, <-stores.limits, 10*time.Second)
}
