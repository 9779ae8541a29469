// Package parity compares two or three stores of a Goal and reports where they differ.
//
// An arm is one store in a comparison: a verified snapshot (authority.View) or, for Markdown files, only a
// head. [Compare] reads the arms through the store interface and never writes. It gives an outcome for each
// check (see [CheckName]) and an overall verdict, which also depends on the required coverage: qualified,
// insufficient_evidence or drifted.
//
// The histories are scanned once, in lockstep, and compared byte for byte. If all views implement
// authority.Outliner, states are compared by the digests that their audits verified, and only those that
// differ are read. Other page sizes are tested at the start, the middle and the end of the history. Memory
// use is about one page for each arm, however long the history is.
//
// A [Report] contains ids, counts, cursors, digests and JSON paths, but no value of any record, so that it
// can be shared. The exceptions are the fields named Readable, which are for the terminal and are omitted
// from its JSON.
package parity
