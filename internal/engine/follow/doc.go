// Package follow keeps a candidate up to date with a live source (import --follow), and reads Todos from it. It only
// reads the source, and never blocks LoopX's writers.
//
// Each poll is one cheap query; the slower it is, the longer the next pause. New commits are copied, read back and
// recorded in the manifest, so that a cutover, or the same command after a crash, continues from there.
package follow
