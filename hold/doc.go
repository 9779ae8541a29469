// Package hold describes why a command cannot run. A [Hold] is one named condition that blocks a command. It
// may come from a Goal's head, from its Markdown files, from LoopX's other files for the Goal, or from a
// missing rehearsal or qualification. A [Refusal] is the error that the operator sees. The package opens no
// store and changes nothing.
//
// The detail of a hold is part of the plan digest. Rewording one invalidates plans that an earlier
// release previewed.
package hold
