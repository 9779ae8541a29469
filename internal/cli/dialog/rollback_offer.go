package dialog

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// AdviseMoveInsteadOfRollback returns a move to SQLite, and reports whether it is advisable: the plan is a rollback from
// PostgreSQL to Markdown files, which the agents' LoopX cannot write.
func AdviseMoveInsteadOfRollback(plan cutover.Plan) (cmdline.Line, bool) {
	isReadOnly := func(h hold.Hold) bool { return h.Code == loopx.LegacyReadOnly && !h.Accepted }
	move := cmdline.New(request.CommandCutover, cmdline.Separate("to", "sqlite"), cmdline.On("confirm"))
	return move, plan.Target.Tenant != "" && slices.ContainsFunc(plan.Holds, isReadOnly)
}
