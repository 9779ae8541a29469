package view

import "github.com/loopx-project/loopx-migrate/internal/lockfile"

// ShowLocks returns the error lock_stuck if a lock blocks writers, and nil otherwise.
//
// Deprecated: the status screen shows the locks in cutover.Health, and Health.Err reports them.
func (n *Night) ShowLocks([]lockfile.Stuck) error {
	if n.health.Reason != "lock_stuck" {
		return nil
	}
	return n.health.Err()
}
