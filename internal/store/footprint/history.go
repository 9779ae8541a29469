// Package footprint estimates the room and the traffic that a history costs in each of LoopX's formats.
package footprint

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// CheckpointInterval is the number of commits from one whole state to the next, in each format that has deltas.
const CheckpointInterval = 64

// size is the length of some values as JSON text, and as PostgreSQL stores them.
type size struct{ text, stored int64 }

func sizeOf(value []byte) size { return size{int64(len(value)), estimateStoredBytes(value)} }

func (s size) plus(other size) size { return size{s.text + other.text, s.stored + other.stored} }

// History adds up the sizes of a history's commits.
type History struct {
	commits     int64
	head        size
	sample      size // the last state whose compression was estimated
	states      size
	checkpoints size
	deltas      size
	lists       size // events and receipts
}

type contextKey struct{}

// Measure returns a context under which Record fills in the returned History.
func Measure(ctx context.Context) (context.Context, *History) {
	h := &History{}
	return context.WithValue(ctx, contextKey{}, h), h
}

// Record counts a commit, if the context asks for that. previous is the state before it.
func Record(ctx context.Context, previous authority.Canonical, row authority.Row) {
	h, isWanted := ctx.Value(contextKey{}).(*History)
	if !isWanted {
		return
	}
	if row.Cursor == 1 { // the history may be read more than once
		*h = History{}
	}
	isCheckpoint := row.Cursor%CheckpointInterval == 1
	length := int64(len(row.Projection))
	if isCheckpoint || length > h.sample.text*5/4 || length < h.sample.text*4/5 {
		h.sample = sizeOf(row.Projection)
	}
	h.commits++
	h.head = size{length, length * h.sample.stored / max(1, h.sample.text)}
	h.states = h.states.plus(h.head)
	h.lists = h.lists.plus(sizeOf(row.Events)).plus(sizeOf(row.Receipts))
	if isCheckpoint {
		h.checkpoints = h.checkpoints.plus(h.head)
	} else if delta, err := canonical.Diff(previous, row.Projection); err == nil { // verified states are objects
		h.deltas = h.deltas.plus(sizeOf(delta.AppendBuilt(nil)))
	}
}

// IsLarge reports whether the sizes are worth a reader's attention.
func (h *History) IsLarge() bool { return h.states.text >= 2_000_000 || h.head.text >= 100_000 }

// LocalBytes returns the size of the history in SQLite, or in a journal of format v1.
func (h *History) LocalBytes() int64 {
	const perCommit = 500 // ids and digests
	return h.checkpoints.text + h.deltas.text + h.lists.text + 2*h.head.text + perCommit*h.commits
}
