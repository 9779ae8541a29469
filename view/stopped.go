package view

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/ending"
)

// Stopped says in one sentence what became of a command that was stopped.
//
// Deprecated: use Effect and Health of its cutover.Result.
func Stopped(goal string, r cutover.Request, s cutover.Status) string {
	return "stopped: " + cmp.Or(ending.Effect(r, s.Manifest, s.Position), "nothing was changed") + ", and " + Tonight(goal, s).health.Summary
}
