// Package states determines a Goal's state and the commands that apply, without I/O.
//
// It also lists the ways to undo a move, and what each loses (ways_back.go).
//
// [Locate] builds a [Position] from the manifest and from observations of LoopX's selector, its writer fence and both
// stores. [Position.NextSteps] returns the next steps, best first. [PositionsTable] generates docs/states.md's table.
//
// A is the migration's source and B its target, also during a rollback. The Goal moves from the "old" store to the
// "new" one, so a rollback exchanges those two.
package states
