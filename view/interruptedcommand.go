package view

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/ending"
)

// Stopped says in one sentence what an interrupted command changed, and whether agents can work.
//
// Deprecated: use Effect and Health of the command's cutover.Result.
func Stopped(goal string, r cutover.Request, s cutover.Status) string {
	return "stopped: " + cmp.Or(ending.Effect(r, s.Manifest, s.Position), "nothing was changed") + ", and " + Tonight(goal, s).health.Summary
}
