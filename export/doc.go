// Package export writes, reads and verifies LoopX's portable archive (loopx_authority_archive_v0), a file
// that contains a Goal's whole history.
//
// An archive is a text file with one JSON object on each line. Each line ends with one line feed, and the
// file contains nothing else. There are three kinds of line:
//
//	header        the Goal, its store, and the last revision and state
//	transaction   one for each cursor from 1: the receipts and events as committed, and
//	              the delta from the previous state (the empty object for the first)
//	seal          the state that the last transaction must produce
//
// Each line contains the SHA-256 of the canonical form of its other fields, and each line after the header
// also contains the digest of the previous line. The seal's digest therefore identifies the whole archive;
// LoopX prints it as archive_sha256. Archives are deterministic: the same history of the same store gives
// the same bytes, whether this package or LoopX writes them. The format is described in docs/formats.md.
//
// [WriteArchive] writes an archive; [OpenArchive] and [VerifyFile] verify one. They check more than
// LoopX's own verify command: provider revisions are recomputed where the kind of store allows it, the
// store identity must fit that kind, and every line must be encoded exactly as LoopX writes it. A reader
// that has kept the seal's digest therefore detects any changed byte. Without that digest it detects damage
// but not tampering, because someone who rewrites every line can also recompute every digest.
package export
