package pgstore

import (
	"bytes"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// In format v1, only rows 1, 65, 129 and so on have a checkpoint with the whole state. The state of any
// other row is rebuilt by applying deltas to the last checkpoint, or to the last row that LoopX wrote
// before it upgraded the database.

// checkpointInterval is the number of v1 rows from one checkpoint to the next.
const checkpointInterval = 64

// hasCheckpoint reports whether the v1 row at this cursor has a checkpoint.
func hasCheckpoint(cursor int64) bool { return (cursor-1)%checkpointInterval == 0 }

// Error messages about v1 rows, copied word for word from LoopX.
const (
	sentenceLegacyRow  = "PostgreSQL legacy commit has a conflicting replay record"
	sentenceCheckpoint = "PostgreSQL commit has a missing or inconsistent checkpoint"
	sentenceDelta      = "PostgreSQL commit has a missing or inconsistent delta"
	sentenceDigest     = "PostgreSQL commit projection digest mismatch"
	sentenceWindow     = "PostgreSQL authority commit window is incomplete"
)

// stateAfter returns the verified state after a row. A row that holds a delta must directly follow the last row read.
func (p *stateReader) stateAfter(store authority.Identity, r *commitRow) (state authority.Canonical, err error) {
	bare := r.delta == nil && r.digest == nil && r.checkpoint == nil
	switch {
	case r.projection != nil && bare:
		state, err = p.canonicalize(r.projection)
		p.tree = nil
	case r.projection != nil:
		return nil, violation(sentenceLegacyRow).Field("authority_commits.projection")
	case hasCheckpoint(r.cursor):
		state, err = p.loadCheckpoint(r)
	default:
		state, err = p.applyDelta(r)
	}
	if err == nil && !bare {
		err = r.verifyStateDigest(digestcache.Of(store, state))
	}
	if err == nil {
		p.cursor, p.newest = r.cursor, state
	}
	return state, err
}

// loadCheckpoint returns the state in the row's checkpoint.
func (p *stateReader) loadCheckpoint(r *commitRow) (authority.Canonical, error) {
	if r.delta != nil || r.checkpoint == nil || !bytes.Equal(r.digest, r.checkpointDigest) {
		return nil, violation(sentenceCheckpoint).Field("authority_checkpoints")
	}
	p.tree = nil
	return p.canonicalize(r.checkpoint)
}

// applyDelta applies the row's delta to the previous state.
func (p *stateReader) applyDelta(r *commitRow) (state authority.Canonical, err error) {
	if r.delta == nil || r.checkpoint != nil {
		return nil, violation(sentenceDelta).Field("authority_commits.delta")
	}
	if r.cursor != p.cursor+1 || p.newest == nil {
		return nil, violation(sentenceWindow).Field("authority_commits.cursor")
	}
	if p.tree == nil {
		if p.tree, err = canonical.NewState(slices.Clone(p.newest)); err != nil {
			return nil, err
		}
	}
	text, err := canonical.Append(nil, r.delta)
	if err != nil {
		return nil, invalidJSONError("authority_commits.delta", err)
	}
	delta, err := canonical.ParseDelta(text)
	if err == nil {
		err = p.tree.Apply(delta)
	}
	if fault, is := errors.AsType[*canonical.DeltaError](err); is {
		return nil, violation(fault.Reason).Field("authority_commits.delta")
	}
	if err != nil {
		return nil, err
	}
	return p.tree.AppendTo(make([]byte, 0, len(p.newest)+len(text))), nil
}

// verifyStateDigest checks that state has the digest stored in the row.
func (r *commitRow) verifyStateDigest(state digestcache.State) error {
	if state.Digest().String() != string(r.digest) {
		return violation(sentenceDigest).Field("authority_commits.projection_digest")
	}
	return nil
}

// computeDelta returns the delta that a v1 row stores, or nil for a row that has a checkpoint.
func computeDelta(cursor int64, before, state authority.Canonical) ([]byte, error) {
	if hasCheckpoint(cursor) {
		return nil, nil
	}
	delta, err := canonical.Diff(before, state)
	return delta.AppendBuilt(nil), err
}
