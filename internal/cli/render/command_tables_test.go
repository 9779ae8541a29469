package render

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

func TestCommandTablesDoNotExamineTheHoldsForEachCommand(t *testing.T) {
	const values = 200
	free := cutover.Plan{Notes: slices.Repeat([]cutover.Note{{Label: human.RepairLabel, Text: "loopx"}}, values)}
	held := free
	held.Holds = slices.Repeat([]hold.Hold{{Code: reason.FieldNotExpressible}}, values)

	assert.Len(t, CommandTables(free, held)[0].Rows, values, "only the held plan's commands are shown")
	assert.Less(t, testing.AllocsPerRun(1, func() { CommandTables(held) }), 5.0*values)
}
