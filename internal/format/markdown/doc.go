// Package markdown reads and writes a Goal's ACTIVE_GOAL_STATE.md and its JSON lease files.
//
// [Fit] decides which values Markdown cannot hold. [CompareProse] finds the saved copies with lines that a state file
// lacks.
//
// [Parse] classifies a state file's lines as front matter, prose, code fences or comments. Joining them gives the file
// again, byte for byte. Text that is not a Todo is never changed.
//
// LoopX has had two grammars for that file: release 0.5.1 does not know code fences or marked regions,
// and later releases do. [Document.Read] parses with either [Reading]. [Inspect] reports where they
// differ, since one release may have written Todos that the other cannot see.
//
// [Goal.Projection] returns the head that a store imports. Its records have the fields of LoopX's
// releases and are sorted by code point. It includes archived Todos that have an id and a role. [Return]
// does the reverse for a rollback: it turns a head into a state file and lease files, and verifies them
// by reading them back. [Display] renders the Todo sections that LoopX shows for a Goal that is in a
// store.
//
// This package does not decide where the files are or when they are written; [Load] only reads. The
// grammar was derived from recorded answers of LoopX 0.5.1, and from running and reading LoopX 2.1.1.
// docs/reference/legacy-format.md lists where this package differs from them.
package markdown
