package gateway

import (
	"context"
	"errors"
	"maps"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// commitAndRecordEpochs commits over a direct connection to PostgreSQL, and records new lease epochs before the agent
// learns of them. If the server is lost, the store that continues can then skip them.
func (s *server) commitAndRecordEpochs(ctx context.Context, place authority.Place, ref side.Ref, store authority.Store,
	commit authority.CommitRequest) (authority.Applied, error) {
	applied, err := store.Commit(ctx, commit)
	if class, _ := authority.ReasonOf(err); err != nil && class != authority.ClassAmbiguous {
		return applied, err
	}
	leases := head.Head{Leases: head.RecordsOf(canonical.Member(commit.Projection, "leases"))}
	if err := recordLeaseEpochs(ctx, manifest.Open(place), ref.Identity, leases.Epochs()); err != nil {
		s.Log.Debug("lease epochs not recorded", "goal", ref.Goal, "error", err) // the runtime root may be a read-only copy
	}
	return applied, err
}

// recordLeaseEpochs raises the epochs in seen.json, and writes nothing if none is new. It leaves the recorded commit
// alone, which may be the only evidence of a loss.
func recordLeaseEpochs(ctx context.Context, folder *manifest.Folder, identity authority.Identity, epochs map[string]int64) (err error) {
	if len(epochs) == 0 || !pathname.Exists(folder.Dir()) {
		return nil
	}
	seen, err := folder.Seen()
	if err != nil || maps.Equal(seen.Epochs, higherEpochs(seen.Epochs, epochs)) {
		return err
	}
	lock, err := lockfile.AcquireKernel(context.WithoutCancel(ctx), filepath.Join(folder.Dir(), "seen.json"), lockWait, "loopx-migrate gateway")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if seen, err = folder.Seen(); err != nil {
		return err
	}
	if seen.Identity == "" && len(seen.Epochs) == 0 {
		seen.Identity = identity
	}
	seen.Epochs = higherEpochs(seen.Epochs, epochs)
	return folder.ResetSeen(seen)
}

// higherEpochs returns a new map with each Todo's higher epoch.
func higherEpochs(a, b map[string]int64) map[string]int64 {
	epochs := map[string]int64{}
	maps.Copy(epochs, a)
	for todo, epoch := range b {
		epochs[todo] = max(epochs[todo], epoch)
	}
	return epochs
}
