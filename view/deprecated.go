package view

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/ending"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// ShowLocks returns the error lock_stuck if a lock blocks writers, and nil otherwise.
//
// Deprecated: the status screen shows the locks in cutover.Health, and Health.Err reports them.
func (n *Night) ShowLocks([]lockfile.Stuck) error {
	if n.health.Reason != "lock_stuck" {
		return nil
	}
	return n.health.Err()
}

// Stopped says in one sentence what an interrupted command changed, and whether agents can work.
//
// Deprecated: use Effect and Health of the command's cutover.Result.
func Stopped(goal string, r cutover.Request, s cutover.Status) string {
	return "stopped: " + cmp.Or(ending.Effect(r, s.Manifest, s.Position), "nothing was changed") + ", and " + Tonight(goal, s).health.Summary
}
