// Package position determines the state of a Goal and the commands that apply to it. It performs no
// I/O: the caller gathers the facts.
//
// [Locate] builds a [Position] from the manifest and from what was observed of LoopX's selector,
// its writer fence and both stores. [Position.NextSteps] returns the possible next steps, best first.
// The table in docs/states.md is generated from [PositionsTable].
//
// Throughout the package, A is the source of the migration and B is its target, also during a
// rollback. The "old" store is the one that the Goal is leaving and the "new" store the one that it
// is moving to, so a rollback exchanges those two.
package position
