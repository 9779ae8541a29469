// Package lastseen checks that a store still has the newest commit that this host has seen in it.
package lastseen

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Check compares a store with the record in seen.json.
type Check struct {
	Goal *side.Goal
	Seen manifest.Seen
	// AllowsNoChecksums is for a server whose rows may have no checksums, or a role that cannot read them.
	AllowsNoChecksums bool
}

// CountMissing returns how many of the seen commits the store lacks, and the store's present state.
func (c Check) CountMissing(ctx context.Context, ref side.Ref) (authority.Cursor, authority.Glance, error) {
	ref.Marked = c.Seen.Cursor
	ref.Access = side.AccessReadOnly
	now, err := c.Goal.Stores.Glance(ctx, ref)
	if err != nil {
		return 0, now, err
	}
	if c.AllowsNoChecksums && now.Mark == "" {
		c.Seen.Mark = ""
		c.Seen.Operations = nil
	}
	missing, _, err := side.CountMissingCommits(ctx, c.Goal, ref, now, c.Seen)
	return missing, now, err
}
