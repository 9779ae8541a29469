package storeops

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// CheckLastSeen compares a store with the record in seen.json.
type CheckLastSeen struct {
	Goal *Goal
	Seen manifest.Seen
	// AllowsNoChecksums is for a server whose rows may have no checksums, or a role that cannot read them.
	AllowsNoChecksums bool
}

// CountMissing returns how many of the seen commits the store lacks, and the store's present state.
func (c CheckLastSeen) CountMissing(ctx context.Context, ref driver.Ref) (authority.Cursor, authority.Glance, error) {
	ref.Marked = c.Seen.Cursor
	ref.Access = driver.AccessReadOnly
	now, err := c.Goal.Stores.Glance(ctx, ref)
	if err != nil {
		return 0, now, err
	}
	if c.AllowsNoChecksums && now.Mark == "" {
		c.Seen.Mark = ""
	}
	missing, _, err := CountMissingCommits(ctx, c.Goal, ref, now, c.Seen)
	return missing, now, err
}

// AwaitOnStandby gives a standby a few seconds to receive the seen commit, since ordinary lag is no loss. The caller
// still has to check what it then reads.
func (c CheckLastSeen) AwaitOnStandby(ctx context.Context, ref driver.Ref) {
	const patience, interval = 5 * time.Second, 100 * time.Millisecond
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		now, err := c.Goal.Stores.Glance(ctx, ref)
		lags := err == nil && now.Standby && now.Identity == c.Seen.Identity && now.End.Cursor < c.Seen.Cursor
		if !lags || lockfile.Pause(ctx, interval) != nil {
			return
		}
	}
}
