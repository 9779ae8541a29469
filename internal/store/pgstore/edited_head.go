package pgstore

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// stateDigestQuery, followed by a cursor, returns the digest of the state after a v1 commit. That is empty for a row
// from before LoopX upgraded the database, which holds its whole state.
const stateDigestQuery = `SELECT coalesce(c.projection_digest, '') FROM loopx_control_plane.authority_commits AS c
	WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor = `

// commitPageQuery returns no digest. It reads the page of a v0 commit's row, which the next commit is likely to need.
// No index has ctid, so the table itself is read.
const commitPageQuery = `SELECT left(c.ctid::text, 0) FROM loopx_control_plane.authority_commits AS c
	WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor = $3`

// VerifyHead compares a head that Load has returned with the digest in its commit's row. A difference is ClassFailed
// with ReasonProtocolViolation, and makes Commit fail too. Only rows that were written in format v1 have a digest;
// any other head passes if the server can read that row.
func (s *Store) VerifyHead(ctx context.Context, head authority.Head) error {
	var digest string
	err := s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		query := stateDigestQuery + "$3"
		if in.format != FormatV1 {
			query = commitPageQuery
		}
		in.queueScan([]any{&digest}, query, in.tenant, in.goal, int64(head.Cursor))
		return nil
	})
	if err == nil {
		err = checkHeadDigest(head.Cursor, head.Projection, digest)
	}
	return s.wrapError("load", err, defaultReadError)
}

// decodeAndVerifyBase sets the state on which a v1 commit builds, and refuses one that was edited. A delta from it
// would never replay, and a checkpoint would pass the edit off as the agent's work.
func (s *session) decodeAndVerifyBase(o *pendingCommit) error {
	if o.head.cursor == 0 {
		return nil
	}
	if err := s.decodeHeadState(o.head); err != nil {
		return err
	}
	return checkHeadDigest(authority.Cursor(o.head.cursor), o.head.projection, o.baseDigest)
}

func checkHeadDigest(cursor authority.Cursor, state authority.Canonical, digest string) error {
	if digest == "" || authority.DigestOf(state).String() == digest {
		return nil
	}
	return violation("the head in PostgreSQL is not the state of its last commit; run loopx-migrate status").
		Field("authority_heads.head").At(uint64(cursor))
}
