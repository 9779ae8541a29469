// Package testwriter simulates a LoopX writer, to test that a fence refuses writes. It finds the
// authority as LoopX does and, if no fence stops it, really commits: nothing else shows whether the fence works.
package testwriter

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Writer writes to one Goal.
type Writer struct {
	Place  authority.Place
	Stores driver.Drivers
	// LockWait is how long to wait for LoopX's maintenance lock.
	LockWait time.Duration
	// Write sends a newline to Ready once it has started, and then waits for a byte from Asked before it
	// writes. If both are nil, it writes at once.
	Ready io.Writer
	Asked io.Reader
}

// Write resolves the authority under the maintenance lock, and commits one transaction that changes no
// Todo. If writes are not allowed, the refusal says why.
func (w Writer) Write(ctx context.Context, operation string) (authority.Applied, error) {
	if w.Asked != nil {
		_, blank := io.WriteString(w.Ready, "\n")
		_, asked := io.ReadFull(w.Asked, make([]byte, 1))
		if err := errors.Join(blank, asked); err != nil {
			return authority.Applied{}, err // the parent process is gone, so nobody would check the write
		}
	}
	// Check without the lock first, so that a refused writer leaves no files behind.
	if _, err := w.resolveAuthority(ctx); err != nil {
		return authority.Applied{}, err
	}
	lock, err := lockfile.AcquireMarker(ctx, w.Place.MaintenanceLock(), w.LockWait)
	if err != nil {
		return authority.Applied{}, err
	}
	applied, err := w.commitProbe(ctx, operation)
	return applied, errors.Join(err, lock.Release())
}

func (w Writer) commitProbe(ctx context.Context, operation string) (authority.Applied, error) {
	v, err := w.resolveAuthority(ctx)
	if err != nil {
		return authority.Applied{}, err
	}
	ref := (&storeops.Goal{Place: w.Place}).Ref(v.Kind, driver.AccessWrite)
	return Mark(ctx, w.Stores, ref, operation, "loopx_migrate_probe_event_v1")
}

// resolveAuthority finds the store that takes writes, as a LoopX writer does. If there is none, the error
// says why.
func (w Writer) resolveAuthority(ctx context.Context) (fence.Verdict, error) {
	o, err := fence.Observe(ctx, w.Place, func(ctx context.Context, selected fence.Selection) (authority.Identity, error) {
		ref := (&storeops.Goal{Place: w.Place}).Ref(selected.Provider, driver.AccessReadOnly)
		return storeops.Query(ctx, w.Stores, ref, authority.History.Identity)
	})
	if err != nil {
		return fence.Verdict{}, err
	}
	v := o.Authority()
	if v.Blocked {
		return v, failure.Refuse(failure.KindRefused, v.Reason, "nobody can write: %s", v.Detail)
	}
	if v.Kind != authority.KindFile && v.Kind != authority.KindSQLite {
		return v, failure.Refuse(failure.KindRefused, "canonical_authority_required",
			"the goal has no writer fence, so no store accepts writes")
	}
	return v, nil
}

// Mark commits a transaction that leaves the state as it is and carries one event and one
// receipt.
func Mark(ctx context.Context, stores driver.Drivers, ref driver.Ref,
	operation, schema string) (applied authority.Applied, err error) {
	store, err := stores.Open(ctx, ref)
	if err != nil {
		return applied, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	head, err := store.Load(ctx)
	if err != nil {
		return applied, err
	}
	mark, err := json.Marshal([]map[string]string{{"schema_version": schema, "operation_id": operation, "goal_id": ref.Goal}})
	if err != nil {
		return applied, err
	}
	return store.Commit(ctx, authority.CommitRequest{Expected: head.Revision, OperationID: operation,
		Events: mark, Projection: head.Projection, Receipts: mark})
}
