package cutover_test

import "github.com/loopx-project/loopx-migrate/cutover"

// stop is a step at which a command ends, with the Goal left as it is there.
type stop struct{ command, after string }

// stops are the commands that run migration steps. The first four follow one another; the last two
// run all steps.
var stops = []stop{
	{cutover.CommandFreeze, cutover.StepBound}, {cutover.CommandImport, cutover.StepLoaded},
	{cutover.CommandCompare, cutover.StepProved}, {cutover.CommandPromote, cutover.StepSettled},
	{cutover.CommandCutover, cutover.StepSettled}, {cutover.CommandRollback, cutover.StepSettled},
}
