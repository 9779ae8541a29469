package cutover_test

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// ioErrorStores fail to open or query one kind of store, from the call numbered firstFailure on.
type ioErrorStores struct {
	driver.Drivers
	kind         authority.Kind
	firstFailure int64
	calls        atomic.Int64
}

func (s *ioErrorStores) injectError(ref driver.Ref) error {
	if ref.Kind != s.kind || s.calls.Add(1) < s.firstFailure {
		return nil
	}
	return &authority.Error{
		Verb:   "load",
		Kind:   ref.Kind,
		Class:  authority.ClassUnavailable,
		Reason: authority.ReasonReadUnavailable,
		Err:    syscall.EIO,
	}
}

func (s *ioErrorStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if err := s.injectError(ref); err != nil {
		return nil, err
	}
	return s.Drivers.Open(ctx, ref)
}

func (s *ioErrorStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	if err := s.injectError(ref); err != nil {
		return authority.Glance{}, err
	}
	return s.Drivers.Glance(ctx, ref)
}

// assertReadErrorsAreNamed makes a store fail from each of a command's calls in turn, in copies of the runtime root.
// The command must not mistake that for a difference, a write or another authority.
func assertReadErrorsAreNamed(r *rig.Rig, request request.Request, kind authority.Kind) {
	r.Helper()
	reasons := []string{"provider_read_unavailable", "selected_store_unreadable"}
	for call := int64(1); ; call++ {
		attempt := r.CopyRoot()
		stores := &ioErrorStores{Drivers: attempt.Flow.Stores, kind: kind, firstFailure: call}
		attempt.Flow.Stores = stores
		attempt.SkipsRootHash = true // skips hashing the root

		_, err := attempt.TryRun(request)

		if err != nil {
			assert.Contains(r.T, reasons, failure.AsRefusal(err).Reason, "wrong reason for %s call %d: %v", kind, call, err)
		}
		if stores.calls.Load() < call {
			return
		}
	}
}

func TestCutoverReportsAnUnreadableSourceAsUnreadable(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)

	assertReadErrorsAreNamed(r, rig.CutoverTo(authority.KindSQLite), authority.KindFile)
}

func TestCutoverReportsAnUnreadableTargetAsUnreadable_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)

	assertReadErrorsAreNamed(r, rig.CutoverTo(authority.KindSQLite), authority.KindSQLite)
}

func TestRollbackReportsAnUnreadableStoreAsUnreadable_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.MigrateToSQLite()

	assertReadErrorsAreNamed(r, rig.RollbackRequest(), authority.KindFile)
	assertReadErrorsAreNamed(r, rig.RollbackRequest(), authority.KindSQLite)
}

func TestPromoteReportsAnUnreadableStoreAsUnreadable_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.RunThroughCompare(authority.KindSQLite)

	assertReadErrorsAreNamed(r, request.Request{Command: request.CommandPromote}, authority.KindFile)
	assertReadErrorsAreNamed(r, request.Request{Command: request.CommandPromote}, authority.KindSQLite)
}

func TestUnreadableRetiredStoreIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	r := rig.NewTiny(t)
	r.MigrateToSQLite()
	r.Flow.Stores = &ioErrorStores{Drivers: r.Flow.Stores, kind: authority.KindFile}

	status := r.PeekAtStatus()

	assert.Empty(t, status.Tripped, "status reports a write behind the fence")
	assert.NoError(t, status.Health.Err(), "status calls the Goal unhealthy")
	var warnings []string
	for _, warning := range status.Health.Warnings {
		warnings = append(warnings, warning.Reason)
	}
	assert.Contains(t, warnings, "retired_store_lost", "status does not warn")
}
