package view

import (
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// ShowLocks adds the result of Flow.StuckLocks to the screen. It returns lock_stuck if one of them
// keeps the writers out of a Goal that is otherwise live.
func (n *Night) ShowLocks(stuck []lockfile.Stuck) (err error) {
	told := map[int]bool{}
	for _, lock := range stuck {
		if lock.Cause == lockfile.SuspendedCommand {
			n.running = fmt.Sprintf("A loopx-migrate command is stopped (process %d). Continue it with: kill -CONT %[1]d.", lock.PID)
			told[lock.PID] = true
			continue
		}
		if !told[lock.PID] {
			n.Notes = append(n.Notes, lockAdvice(lock))
		}
		told[lock.PID] = told[lock.PID] || lock.Cause == lockfile.Suspended
		if n.word == wordLive && lock.Cause != lockfile.Invisible {
			n.word, n.idle, n.ways, n.since = wordBlocked, false, nil, time.Time{}
			err = hold.Refuse(hold.KindUnproved, "lock_stuck", "a lock of process %d keeps writers out", lock.PID)
		}
	}
	return err
}

func lockAdvice(lock lockfile.Stuck) string {
	file := screen.Clean(lock.File)
	switch {
	case lock.Cause == lockfile.Suspended:
		return fmt.Sprintf("Process %d is stopped and holds a lock. Continue it with: kill -CONT %[1]d.", lock.PID)
	case lock.Cause == lockfile.Abandoned:
		return "A killed command left a lock that LoopX takes for a live one. It is safe to delete " + file
	case lock.Cause == lockfile.Invisible:
		return fmt.Sprintf("Process %d holds a lock and is not visible from here. If it has ended, LoopX's next write removes %s", lock.PID, file)
	case lock.Family == lockfile.Kernel:
		return fmt.Sprintf("Process %d has held a lock for over 30 s. End that process if it hangs; do not delete %s", lock.PID, file)
	}
	return fmt.Sprintf("Process %d has held a lock for over 30 s. If no LoopX or loopx-migrate process has that id, "+
		"here or in a container, delete %s", lock.PID, file)
}
