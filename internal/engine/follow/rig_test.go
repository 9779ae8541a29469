package follow_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestMain(m *testing.M) {
	os.Exit(fixture.Main(m))
}

// rig is a Goal of LoopX in a journal, and a flow over it.
type rig struct {
	*testing.T
	flow *cutover.Flow
	ops  int
}

func newRig(t *testing.T) *rig {
	t.Helper()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime"),
		GoalID: fixture.HistoryGoal, LockTimeout: 2 * time.Second, LoopX: "none"})
	require.NoError(t, err)
	goal.Flow.Stores = stores.Opener{Wait: 2 * time.Second}
	return &rig{T: t, flow: goal.Flow}
}

var toSQLite = request.Target{Kind: authority.KindSQLite}

// try previews a command and executes it.
func (r *rig) try(request request.Request) (cutover.Result, error) {
	r.ops++
	request.OperationID = fmt.Sprintf("op-%d", r.ops)
	preview, err := r.flow.Run(r.Context(), request)
	if err != nil {
		return preview, err
	}
	return r.flow.Run(r.Context(), preview.Next[0].Do)
}

func (r *rig) do(request request.Request) cutover.Result {
	r.Helper()
	result, err := r.try(request)
	require.NoError(r.T, err)
	return result
}

func (r *rig) record() *manifest.Manifest {
	r.Helper()
	now, err := r.flow.Folder.Load()
	require.NoError(r.T, err)
	return now.Manifest
}

// commits puts transactions onto the store of a kind at LoopX's place.
func (r *rig) commits(kind authority.Kind, name string, n int) {
	r.Helper()
	require.NoError(r.T, r.flow.Goal().With(r.Context(), r.flow.Goal().Ref(kind, driver.AccessWrite), func(s authority.History) error {
		for i := range n {
			head, err := s.Load(r.Context())
			if err != nil {
				return err
			}
			id := fmt.Sprintf("%s-%d", name, i)
			_, err = s.Commit(r.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: id, Projection: head.Projection,
				Events: []byte(`[{"kind":"lived"}]`), Receipts: []byte(`[{"id":"` + id + `"}]`)})
			if err != nil {
				return err
			}
		}
		return nil
	}))
}

// follows follows until seen says so, and returns how the following ended.
func (r *rig) follows(seen func(follow.Stand) bool) (follow.Stand, error) {
	r.Helper()
	ctx, stop := context.WithTimeout(r.Context(), time.Minute)
	defer stop()
	f := follow.Follower{Flow: r.flow, Migration: r.record().MigrationID, Often: time.Millisecond, Show: func(s follow.Stand) {
		if seen(s) {
			stop()
		}
	}}
	stand, err := f.Run(ctx)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.Fatalf("it did not come that far: %+v", stand)
	}
	return stand, err
}

// through follows until a cursor was proved.
func (r *rig) through(cursor authority.Cursor) follow.Stand {
	r.Helper()
	stand, err := r.follows(func(s follow.Stand) bool { return s.Proved >= cursor })
	require.NoError(r.T, err)
	return stand
}

func refused(t *testing.T, err error, reason string) *failure.Refusal {
	t.Helper()
	refusal := failure.AsRefusal(err)
	if err == nil || refusal.Reason != reason {
		t.Fatalf("%v, want %s", err, reason)
	}
	return refusal
}
