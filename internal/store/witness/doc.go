// Package witness reads a Goal's stores independently, to detect mistakes in the rest of this program. Its simple, slow
// code for canonical JSON, the journal (v0 and v1), SQLite, PostgreSQL, the archive and the Markdown files follows
// docs/formats.md. It shares only package authority's types and constants, as a test enforces.
//
// [Read] verifies one history against its own chain of digests. [Compare] compares two histories. [Prove] is a
// self-test: it plants known differences in copies and checks that each is found, because a comparison that misses
// a corrupted copy says nothing about a good one. [ReadFiles], [CompareFiles] and [ProveFiles] do the same for
// Markdown files, which have no history. Syntax that this simple reader does not know is reported and left out of
// the comparison.
package witness
