package sharing

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// checkOldServer lets a host that connects directly to another host's Goal join a service, unless its server still has
// the Goal open. The newest commit that it saw there is carried over, so that status reports it if the service lacks it.
func (j *joinRun) checkOldServer(ctx context.Context) error {
	snap, err := j.f.Folder.Load()
	old, shares := reconcile.ServerOfOtherOwner(j.f.Goal(), snap.Manifest)
	if err != nil || !shares {
		return nil //nolint:nilerr // checkLocalGoalReplaceable has refused a manifest that matters
	}
	warning, err := reconcile.CheckServerReplaced(ctx, j.f.Goal(), old)
	if err != nil {
		return err
	}
	j.leavesServer = true
	if warning != "" {
		j.warnings = append(j.warnings, "Warning: "+warning+".")
	}
	if seen, err := j.f.Folder.Seen(); err == nil && seen.Identity == old.Identity {
		j.seen = manifest.Seen{Cursor: seen.Cursor, Epochs: seen.Epochs}
		if len(seen.Operations) > 0 {
			j.seen.Mark = gateway.OperationMark(seen.Operations[0])
		}
	}
	return nil
}

// skipEpochsOfOldServer raises the service's lease epochs above those that this host got from its old server. The
// owner never saw a lease that was taken just before the server was lost.
func (j *joinRun) skipEpochsOfOldServer(ctx context.Context) {
	seen, _ := j.f.Folder.Seen() // status reports a damaged file
	if !j.leavesServer || len(seen.Epochs) == 0 {
		return
	}
	g := j.f.Goal()
	err := storeops.RaiseLeaseEpochs(ctx, g, g.Live(storeops.LocateInServer(g, nil), driver.AccessWrite), j.OperationID, seen.Epochs)
	if err != nil {
		j.warnings = append(j.warnings, "Warning: the service may issue the old server's lease epochs again: "+failure.FirstLine(err)+".")
	}
}
