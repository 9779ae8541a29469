// Package follow implements import --follow, which keeps a candidate up to date with a live source,
// and reads Todos from that candidate. It only reads the source: it never changes the authority or
// blocks LoopX's writers.
//
// Each poll makes one cheap query of the source. New commits are copied, read back and recorded in
// the manifest, so that a cutover, or the same command after a crash, continues from there. The
// slower a poll is, the longer the pause before the next one.
package follow
