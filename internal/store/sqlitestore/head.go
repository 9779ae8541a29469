package sqlitestore

import (
	"context"
	"database/sql"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
)

// schemaVersion is the value of metadata.schema_version; PRAGMA user_version is 2.
const schemaVersion = "loopx_sqlite_authority_store_v2"

// checkMetadata checks the database's schema version, Goal id and store identity.
func (s *session) checkMetadata() error {
	version, err := s.dataVersion()
	if err != nil || s.metadataChecked.isValidAt(version) {
		return err
	}
	var user int64
	if err := s.queryRow([]any{&user}, "PRAGMA user_version"); err != nil {
		return err
	}
	switch user {
	case 2:
	case 1:
		return violation(versionOne).Field("user_version").Because(diagnosis.ErrOtherFormat)
	case 0: // an empty file, or a database that LoopX did not make
		return violation(versionUnsupported).Field("user_version")
	default:
		return violation(versionUnsupported).Field("user_version").Because(diagnosis.ErrOtherFormat)
	}
	var schema, goal, identity any
	err = s.queryRow([]any{&schema, &goal, &identity},
		"SELECT schema_version, goal_id, store_identity FROM metadata WHERE singleton = 1")
	if errors.Is(err, sql.ErrNoRows) {
		return violation(metadataInvalid).Field("metadata.singleton")
	}
	if err != nil {
		return err
	}
	text, _ := identity.(string)
	id := authority.Identity(text)
	switch {
	case schema != schemaVersion:
		return violation(metadataInvalid).Field("metadata.schema_version")
	case goal != s.goal:
		return violation(metadataInvalid).Field("metadata.goal_id")
	case !id.Valid(authority.KindSQLite), s.expected != "" && id != s.expected:
		return violation(metadataInvalid).Field("metadata.store_identity")
	}
	s.identity, s.metadataChecked = id, cachedCheck{true, version}
	return nil
}

// countRows checks that the cursors run from 1 without a gap, and returns the last. It skips the rows up to
// countedThrough, provided that this row still exists.
func (s *session) countRows() (uint64, error) {
	version, err := s.dataVersion()
	if err != nil || s.rowsCounted.isValidAt(version) {
		return s.rows, err
	}
	const counting = "SELECT MIN(cursor), MAX(cursor), COUNT(*) FROM commits"
	var low, high sql.NullInt64
	var n int64
	first := int64(s.countedThrough)
	if first > 0 {
		err = s.queryRow([]any{&low, &high, &n}, counting+" WHERE cursor >= ?", first)
	}
	if err == nil && (first == 0 || low.Int64 != first) {
		first = 1
		err = s.queryRow([]any{&low, &high, &n}, counting)
	}
	if err != nil {
		return 0, err
	}
	if n != 0 && (low.Int64 != first || high.Int64 != first+n-1) {
		return 0, s.missingRowError()
	}
	s.rows, s.rowsCounted = uint64(first+n-1), cachedCheck{true, version}
	return s.rows, nil
}

// missingRowError names the first cursor that has no row.
func (s *session) missingRowError() error {
	var missing int64
	err := s.queryRow([]any{&missing}, `SELECT min(cursor) + 1 FROM (SELECT 0 AS cursor UNION ALL SELECT cursor FROM commits WHERE cursor > 0)
		WHERE cursor + 1 NOT IN (SELECT cursor FROM commits)`)
	if err != nil {
		missing = 0 // the gap is certain, even if it cannot be located
	}
	return violation(notContiguous).Field("commits.cursor").At(uint64(missing))
}

// headState is the verified head and the last row. LoopX verifies this much of a history before every operation.
type headState struct {
	cursor       uint64 // 0: no transaction yet
	projection   []byte // canonical
	digest       string // of the projection
	nonCanonical bool   // the stored projection was not canonical
	last         record
}

func (e headState) toApplied(id authority.Identity) authority.Applied {
	if e.cursor == 0 {
		return authority.Applied{}
	}
	return authority.Applied{Cursor: authority.Cursor(e.cursor), Revision: revisionAt(id, e.cursor)}
}

// verifyHead checks the metadata and then the head: its digest, its row, that row's parent and commit digest, and
// that the row's checkpoint exists.
func (s *session) verifyHead() (e headState, err error) {
	if err := s.checkMetadata(); err != nil {
		return e, err
	}
	n, err := s.countRows()
	if err != nil {
		return e, err
	}
	var cursor, projection, digest any
	err = s.queryRow([]any{&cursor, &projection, &digest}, "SELECT cursor, projection, state_digest FROM head WHERE singleton = 1")
	if errors.Is(err, sql.ErrNoRows) {
		if n != 0 {
			return e, violation(headMissing).Field("head.singleton")
		}
		return e, nil
	}
	if err != nil {
		return e, err
	}
	if last, _ := cursor.(int64); last > int64(n) { // the last rows are missing
		return e, violation(notContiguous).Field("head.cursor").At(n + 1)
	}
	if cursor != int64(n) || n == 0 {
		return e, violation(notContiguous).Field("head.cursor")
	}
	if e.digest, err = digestColumn("head.state_digest", digest); err != nil {
		return e, err
	}
	if e.projection, e.nonCanonical, err = s.stateColumn("head.projection", projection); err != nil {
		return e, err
	}
	state := digestcache.Of(s.identity, e.projection)
	if !digestEquals(state.Digest(), e.digest) {
		return e, violation(headDigestMismatch).Field("head.state_digest").At(n)
	}
	e.cursor = n
	if e.last, err = s.readCommit(n); err != nil {
		return e, err
	}
	return e, s.verifyLastRow(e, state)
}

func (s *session) verifyLastRow(e headState, state digestcache.State) error {
	if e.last.state != e.digest {
		return violation(headDigestMismatch).Field("commits.state_digest").At(e.cursor)
	}
	var parent any
	if e.cursor > 1 {
		err := s.queryRow([]any{&parent}, "SELECT state_digest FROM commits WHERE cursor = ?", int64(e.cursor-1))
		if err != nil {
			return err
		}
	}
	if text, _ := parent.(string); text != e.last.parent {
		return violation(headParent).Field("commits.parent_state_digest").At(e.cursor)
	}
	proof := replayer{identity: s.identity}
	if err := proof.verifyCommitDigest(e.last, state); err != nil {
		return err
	}
	var there int
	err := s.queryRow([]any{&there}, "SELECT 1 FROM checkpoints WHERE cursor = ?", int64(checkpointFor(e.cursor)))
	if errors.Is(err, sql.ErrNoRows) {
		return violation(checkpointMissing).Field("checkpoints.cursor").At(checkpointFor(e.cursor))
	}
	return err
}

// readCommit decodes one row of commits.
func (s *session) readCommit(cursor uint64) (r record, err error) {
	err = s.eachRecord(context.Background(), cursor, cursor, func(found record) error { r = found; return nil })
	if err == nil && r.cursor == 0 {
		err = violation(notContiguous).Field("commits.cursor").At(cursor)
	}
	return r, err
}

// findOperation returns the cursor of an operation, or 0 if it was never committed.
func (s *session) findOperation(operationID string) (uint64, error) {
	var cursor int64
	err := s.queryRow([]any{&cursor}, "SELECT cursor FROM commits WHERE operation_id = ?", operationID)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	return uint64(cursor), err
}
