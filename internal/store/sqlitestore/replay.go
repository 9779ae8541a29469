package sqlitestore

import (
	"context"
	"database/sql"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// replayer rebuilds the state row by row, and verifies each row against the previous one.
type replayer struct {
	identity authority.Identity
	cursor   uint64           // of the last row
	state    []byte           // canonical projection after it
	digest   string           // its digest, as stored
	tree     *canonical.State // the same projection, parsed for applying deltas
	spare    []byte           // a buffer for the next projection
	delta    canonical.Delta  // the delta that was applied last
}

// reset positions the replayer after the row with this cursor, digest and state. It copies state.
func (p *replayer) reset(cursor uint64, digest string, state []byte) (err error) {
	p.cursor, p.digest = cursor, digest
	p.state = append([]byte(nil), state...)
	p.tree, err = canonical.NewState(p.state)
	return err
}

// verifyNext applies the next row and verifies its cursor, parent, state digest and commit digest.
func (p *replayer) verifyNext(r record) error {
	next, err := p.nextState(r)
	if err != nil {
		return err
	}
	state := digestcache.Of(p.identity, next)
	if !digestEquals(state.Digest(), r.state) {
		return stateDigestError(r)
	}
	if err := p.verifyCommitDigest(r, state); err != nil {
		return err
	}
	p.advance(r, next)
	p.spare = next // the next row overwrites this state
	return nil
}

func stateDigestError(r record) *refusal {
	return violation(rowState).Field("commits.state_digest").At(r.cursor).Operation(r.operationID)
}

// nextState applies the row's delta and returns the resulting state.
func (p *replayer) nextState(r record) ([]byte, error) {
	if err := p.applyDelta(r); err != nil {
		return nil, err
	}
	return p.tree.AppendTo(p.spare[:0]), nil
}

// applyDelta checks the row's cursor and parent, and applies its delta to p.tree.
func (p *replayer) applyDelta(r record) error {
	if r.cursor != p.cursor+1 {
		return violation(notContiguous).Field("commits.cursor").At(r.cursor)
	}
	if r.parent != p.digest {
		return violation(rowParent).Field("commits.parent_state_digest").At(r.cursor).Operation(r.operationID)
	}
	delta, err := canonical.ParseDelta(r.delta)
	if err != nil {
		return deltaError(r, err)
	}
	p.delta = delta
	if err := p.tree.Apply(delta); err != nil {
		return deltaError(r, err)
	}
	return nil
}

func (p *replayer) advance(r record, next []byte) {
	p.cursor, p.digest, p.state = r.cursor, r.state, next
}

// verifyCommitDigest recomputes the row's commit digest from its projection, and compares it with the stored one.
func (p *replayer) verifyCommitDigest(r record, state digestcache.State) error {
	q := request{identity: p.identity, cursor: r.cursor, operation: r.operationID, events: r.events, receipts: r.receipts}
	if !digestEquals(state.DigestBetween(q.textAroundProjection()), r.commit) {
		return violation(rowDigest).Field("commits.commit_digest").At(r.cursor).Operation(r.operationID)
	}
	return nil
}

func deltaError(r record, err error) error {
	if fault, is := errors.AsType[*canonical.DeltaError](err); is {
		return violation(fault.Reason).Field("commits.delta").At(r.cursor).Operation(r.operationID)
	}
	return invalidJSONError("commits delta", err).Field("commits.delta").At(r.cursor).Operation(r.operationID)
}

// readCheckpoint reads a checkpoint row.
func (s *session) readCheckpoint(cursor uint64) (projection []byte, digest string, respelled bool, err error) {
	var column [2]any
	err = s.queryRow([]any{&column[0], &column[1]},
		"SELECT projection, projection_digest FROM checkpoints WHERE cursor = ?", int64(cursor))
	if errors.Is(err, sql.ErrNoRows) {
		return nil, "", false, violation(checkpointMissing).Field("checkpoints.cursor").At(cursor)
	}
	if err != nil {
		return nil, "", false, err
	}
	if digest, err = digestColumn("checkpoints.projection_digest", column[1]); err != nil {
		return nil, "", false, withCursor(err, cursor)
	}
	if projection, respelled, err = s.stateColumn("checkpoints.projection", column[0]); err != nil {
		return nil, "", false, withCursor(err, cursor)
	}
	return projection, digest, respelled, nil
}

func withCursor(err error, cursor uint64) error {
	if said, is := errors.AsType[*refusal](err); is {
		said.Made.Cursor = authority.Cursor(cursor)
	}
	return err
}

// stateColumn is objectColumn for a whole state. Every operation reads the head, so canonical text is scanned once.
func (s *session) stateColumn(name string, from any) (state []byte, respelled bool, err error) {
	if state, err = textColumn(name, from); err != nil {
		return nil, false, err
	}
	digestcache.Of(s.identity, state).FindFault("canonical object", func(authority.Canonical) string {
		if state, respelled, err = objectColumn(name, from); err != nil || respelled {
			return name
		}
		return ""
	})
	return state, respelled, err
}

// objectColumn is jsonColumn for a value that must be a JSON object.
func objectColumn(name string, from any) ([]byte, bool, error) {
	text, respelled, err := jsonColumn(name, from)
	if err != nil {
		return nil, false, err
	}
	if canonical.Kind(text) != canonical.Object {
		return nil, false, violation("SQLite " + columnInWords(name) + " must be an object").Field(name)
	}
	return text, respelled, nil
}

// eachRecord decodes and visits the existing rows from first to last.
func (s *session) eachRecord(ctx context.Context, first, last uint64, visit func(record) error) error {
	return s.eachRow(func(rows *sql.Rows) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		r, err := scanRecord(rows)
		if err != nil {
			return err
		}
		return visit(r)
	}, "SELECT "+commitColumns+" FROM commits WHERE cursor BETWEEN ? AND ? ORDER BY cursor", int64(first), int64(last))
}
