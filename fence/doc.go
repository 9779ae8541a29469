// Package fence determines which store of a Goal takes writes, and stops writers during a migration. It
// reads and writes LoopX's selector and writer fence, takes LoopX's locks, and reads its registry.
//
// Two of LoopX's files determine the authority: the writer fence and the selector. [Observe] reads them,
// and [Observation.Authority] applies one decision table to the result. No other code in this module
// decides that question.
//
// A JSON journal is fenced by a frozen selector: a selector file with this program's own schema. LoopX
// cannot parse it as a selection, so it refuses both reads and writes (local_authority_selector_invalid)
// and does not fall back to another store. [Suspend] makes LoopX wait for the next selector instead.
package fence
