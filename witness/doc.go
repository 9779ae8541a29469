// Package witness is a second, independent reader of a Goal's stores, used to detect mistakes in the rest of this
// program. It has its own parser and printer of LoopX's canonical JSON, and its own readers of the JSON journal
// (v0 and v1), SQLite, PostgreSQL, the portable archive and the Markdown files. They are simple and slow, follow
// the description in docs/formats.md, and share no code with the importer. From package authority it uses only
// types and constants, which a test enforces.
//
// [Read] verifies one history against its own chain of digests. [Compare] compares two histories. [Prove] is a
// self-test: it plants known differences in copies and checks that each is found, because a comparison that misses
// a corrupted copy says nothing about a good one. [ReadFiles], [CompareFiles] and [ProveFiles] do the same for
// Markdown files, which have no history. Syntax that this simple reader does not know is reported and left out of
// the comparison.
package witness
