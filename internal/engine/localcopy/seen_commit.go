package localcopy

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// A copied commit counts as seen by this host. Otherwise its agents would write to a server that has lost the commit,
// and restore could no longer append it.

// lastCommit is the newest commit that was read from the server.
type lastCommit struct {
	request authority.CommitRequest // only its operation id and its state
	applied authority.Applied
}

func (l *lastCommit) set(row authority.Row) {
	l.request.OperationID = row.OperationID
	l.request.Projection = append(l.request.Projection[:0], row.Projection...)
	l.applied = authority.Applied{Cursor: row.Cursor, Revision: row.Revision}
}

// admit returns the guard for the commits that are about to be copied, or nil if they are not to be recorded. Its only
// error is [storeops.ErrCommitsMissing].
func (c *copier) admit(ctx context.Context, server driver.Ref) (*storeops.CommitGuard, error) {
	guard, err := storeops.AdmitCommit(ctx, c.g, server, storeops.OwnDatabase)
	// The guard notices only a later change of the selector, and the Goal may have left since this poll began.
	s := fence.ReadSelector(c.g.Place).Selection
	isSelected := s != nil && s.StoreIdentity == c.server.Identity && s.TenantID == c.server.Tenant
	if err != nil || !isSelected || !c.database.IsConfirmed() {
		return nil, err
	}
	return &guard, nil
}

// recordAsSeen records the last commit. One that the file could not take was in the server all the same.
func recordAsSeen(ctx context.Context, guard *storeops.CommitGuard, last lastCommit) {
	if guard != nil && last.applied.Cursor != 0 {
		_ = guard.Record(ctx, last.request, last.applied) // as for an agent, an unusable record stops nothing
	}
}
