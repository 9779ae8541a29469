// Package filestore reads, writes and verifies LoopX's JSON journal, one document per Goal.
// Format loopx_file_authority_store_v0 has the whole projection in every transaction; _v1 has a checkpoint every 64
// transactions, and deltas in between.
//
// Both formats hold the same rows under the same revisions:
//
//	file:<cursor>:<first 24 hex digits of SHA-256 over the canonical
//	    {goal_id, previous_provider_revision, store_identity, transaction}>
//
// The revisions form a hash chain, so a document can be verified from its first row to its head, given the Goal id
// and the store identity from the file beside it.
//
// # How a document is read
//
// A document is never loaded whole or memory-mapped. First its layout is found (layout.go). In a canonical
// document the header follows the rows, so it is searched for from the end; any other document is scanned once
// from the start, and the last of any repeated keys counts. Then the rows go through a pipeline (pipeline.go): one
// goroutine reads them and checks their canonical form, two hash them, and the caller's goroutine checks the chain
// in order. On any defect the pipeline just stops. The error comes from a second, sequential reading (diagnose.go)
// that runs LoopX's checks in LoopX's order, so that for a document with two defects both programs report the same
// one.
//
// # Where this package differs from LoopX
//
//   - An identity is never generated. LoopX generates a missing one unless it is told to use
//     only an existing store. Here a journal keeps the identity under which it was written,
//     and a new folder gets one from [AdoptIdentity].
//   - A commit that fails before its rename began is ClassFailed, with nothing
//     changed; LoopX calls every failure of the write ambiguous.
//   - A journal that would pass the 536,870,888 characters LoopX can read is
//     refused before it is written (ReasonCapacity); LoopX writes it and can never
//     read it again.
//   - JSON nested deeper than canonical.MaxDepth is refused at a fixed depth;
//     LoopX's limit depends on its stack.
package filestore
