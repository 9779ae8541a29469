package view

import "github.com/loopx-project/loopx-migrate/internal/lockfile"

// ShowLocks returns lock_stuck if a lock keeps writers out.
//
// Deprecated: the screen shows the locks of cutover.Health, and its Err reports them.
func (n *Night) ShowLocks([]lockfile.Stuck) error {
	if n.health.Reason != "lock_stuck" {
		return nil
	}
	return n.health.Err()
}
