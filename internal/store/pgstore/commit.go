package pgstore

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

var revisionPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^postgresql:[0-9a-f]{32}:[1-9][0-9]*$`) })

// revisionShape is the syntax that LoopX's PostgreSQL store requires of a revision.
var revisionShape = &authority.RevisionShape{
	Fits:    func(revision string) bool { return revisionPattern().MatchString(revision) },
	Refusal: "expected PostgreSQL provider revision is invalid",
}

// Commit appends one transaction. It checks in the same order as LoopX: request, size, metadata,
// revision, operation id. A repeated operation id is a conflict, whatever the commit contains. In format v1 it
// then refuses a head that fails [Store.VerifyHead].
//
// If the server does not answer the COMMIT, Commit takes the head row's lock on a new connection and
// looks up the receipt, so the result is normally still definite. ClassAmbiguous means that this was not
// possible within SettleWait.
func (s *Store) Commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	applied, err := s.commit(ctx, request)
	return applied, s.wrapError("commit", err, defaultWriteError)
}

func (s *Store) commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	offered, err := normalizeRequest(request)
	if err != nil {
		return authority.Applied{}, err
	}
	if s.options.Mode != ReadWrite {
		return authority.Applied{}, authority.ReadOnly()
	}
	var applied authority.Applied
	err = s.runner.withWriteTx(ctx, writeTx, "commit", func(ctx context.Context, in *session) (err error) {
		applied, err = in.appendCommit(ctx, offered)
		return err
	})
	if unknown, is := errors.AsType[*ambiguousCommitError](err); is {
		return s.resolveAmbiguousCommit(ctx, offered, applied, unknown)
	}
	if err != nil {
		return authority.Applied{}, err
	}
	s.recordReplicated(commitID{offered.OperationID, applied.Revision})
	return applied, nil
}

// CheckCommit makes the same checks as Commit, except that of the head's state, without writing or locking. If the
// Goal is fenced, it returns the error that the write would get.
func (s *Store) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	return s.checkCommit(ctx, request, s.withSnapshot)
}

func (s *Store) checkCommit(ctx context.Context, request authority.CommitRequest, read func(context.Context, func(*session) error) error) error {
	offered, err := normalizeRequest(request)
	if err == nil {
		err = read(ctx, func(in *session) error {
			in.queueConflictCheck(offered, withoutLock)
			return in.checkFence(ctx)
		})
	}
	return s.wrapError("commit", err, defaultWriteError)
}

// pendingCommit is a commit request in canonical form, with the head row that it was checked against.
type pendingCommit struct {
	authority.Offer
	head           *headRow
	baseDigest     string // v1: see stateDigestQuery
	uploadedDigest string // see queueStateUpload
}

// normalizeRequest converts a request to canonical form or refuses it, before any I/O.
func normalizeRequest(r authority.CommitRequest) (*pendingCommit, error) {
	offered, err := authority.OfferOf(r, revisionShape)
	if err != nil {
		return nil, err
	}
	o := &pendingCommit{Offer: offered}
	return o, o.checkStorable()
}

// checkStorable refuses a commit that PostgreSQL cannot store. LoopX leaves this to the server, and
// silently stores a lone surrogate in an operation id as another character.
func (o *pendingCommit) checkStorable() error {
	if n := authority.CommitSize(o.OperationID, o.Events, o.Projection, o.Receipts); n > Capacity {
		return refuse(authority.ClassFailed, authority.ReasonCapacity,
			fmt.Sprintf("PostgreSQL authority commit is %d canonical bytes; configured maximum is %d", n,
				Capacity)).Operation(o.OperationID)
	}
	found := CheckRow("t", "g", authority.Row{Transaction: authority.Transaction{
		OperationID: o.OperationID, Events: o.Events, Projection: o.Projection, Receipts: o.Receipts}})
	for _, f := range found {
		if f.Code == FindingNUL || f.Code == FindingSurrogate {
			return refuse(authority.ClassFailed, authority.ReasonTransactionFailed, sentenceTransaction+
				": PostgreSQL cannot hold it ("+f.Code+")").Field(f.Field).Operation(o.OperationID)
		}
	}
	return nil
}

const findOperationQuery = `SELECT cursor FROM loopx_control_plane.authority_commits AS c WHERE tenant_id = $1 AND goal_id = $2 AND operation_id = $3`

// queueConflictCheck queues the checks that the commit expects the current head and has a new operation
// id. With withHeadLock it also creates the head row if it is missing, and locks it.
func (s *session) queueConflictCheck(o *pendingCommit, how lockClause) {
	if how == withHeadLock {
		s.queue(insertEmptyHeadSQL, s.tenant, s.goal)
	}
	if how == withHeadLock && s.format == FormatV1 {
		// The state is the base of the commit. A conflict needs none.
		revision := o.Expected[strings.LastIndexByte(string(o.Expected), ':')+1:]
		o.head = s.queueHeadWithState(how, "provider_revision::text = $4", revision)
		// A statement of its own also sees a commit for whose lock the previous one has waited.
		s.queueScan([]any{&o.baseDigest}, stateDigestQuery+headCursor, s.tenant, s.goal)
	} else {
		o.head = s.queueHeadRow("NULL::text", string(how))
	}
	var known int64
	s.queueScan([]any{&known}, findOperationQuery, s.tenant, s.goal, o.OperationID)
	s.queueCheck(func() error { return o.Meets(o.head.toApplied(s.identity), authority.Cursor(known)) })
}

// lockClause is the locking clause of the query that reads the head row.
type lockClause string

const (
	withoutLock  lockClause = ""
	withHeadLock lockClause = " FOR UPDATE"
)

const insertEmptyHeadSQL = `INSERT INTO loopx_control_plane.authority_heads (tenant_id, goal_id, provider_revision, cursor, head)
	VALUES ($1, $2, 0, 0, NULL) ON CONFLICT (tenant_id, goal_id) DO NOTHING`

// appendCommit checks for conflicts under the head row's lock, and then writes the commit, its events and
// receipts, and the head. The head comes last, because its update seals the rows that exist at that
// moment.
func (s *session) appendCommit(ctx context.Context, o *pendingCommit) (authority.Applied, error) {
	s.queueConflictCheck(o, withHeadLock)
	if err := s.flush(ctx); err != nil {
		return authority.Applied{}, err
	}
	cursor, revision := o.head.cursor+1, o.head.revision+1
	if err := s.queueRow(cursor, revision, o); err != nil {
		return authority.Applied{}, err
	}
	s.queueList("authority_events", "event", cursor, o.Events)
	s.queueList("authority_receipts", "receipt", cursor, o.Receipts)
	s.queueHeadUpdate(cursor, revision, o)
	if err := s.flush(ctx); err != nil {
		return authority.Applied{}, err
	}
	s.runner.heads.put(goalKey{s.tenant, s.goal}, o.uploadedDigest, o.Projection)
	return authority.Applied{Cursor: authority.Cursor(cursor), Revision: revisionOf(s.identity, revision)}, nil
}

// queueStateUpload queues the one statement of a commit that carries its state. $1 to $3 are the tenant, the Goal and
// the state. The head and the cache rely on what it stores in column, so it refuses a state that a trigger has changed.
func (s *session) queueStateUpload(o *pendingCommit, column, statement string, args ...any) {
	args = append([]any{s.tenant, s.goal, []byte(o.Projection)}, args...)
	statement += " RETURNING " + digestSQL("$3::jsonb") + ", " + column + " IS DISTINCT FROM $3::jsonb"
	var wasChanged bool
	s.queueScan([]any{&o.uploadedDigest, &wasChanged}, statement, args...)
	s.queueCheck(func() error {
		if !wasChanged {
			return nil
		}
		return refuse(authority.ClassFailed, authority.ReasonTransactionFailed,
			sentenceTransaction+": a trigger in the database changes the state").Operation(o.OperationID)
	})
}

// queueHeadUpdate moves the head to a commit. If queueRow has sent the whole state, the server copies it from there.
func (s *session) queueHeadUpdate(cursor, revision int64, o *pendingCommit) {
	const update = `UPDATE loopx_control_plane.authority_heads
		SET provider_revision = $4, cursor = $5, head = %s, updated_at = transaction_timestamp()
		WHERE tenant_id = $1 AND goal_id = $2 AND provider_revision = $6`
	if s.format == FormatV1 && !hasCheckpoint(cursor) {
		s.queueStateUpload(o, "head", fmt.Sprintf(update, "$3::jsonb"), revision, cursor, o.head.revision)
		return
	}
	table := "authority_commits"
	if s.format == FormatV1 {
		table = "authority_checkpoints"
	}
	storedState := "(SELECT c.projection FROM loopx_control_plane." + table +
		" AS c WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor = $3)"
	s.queue(fmt.Sprintf(update, storedState), s.tenant, s.goal, cursor, revision, cursor, o.head.revision)
}

// queueRow queues the insert into authority_commits, in the format of the database.
func (s *session) queueRow(cursor, revision int64, o *pendingCommit) error {
	if s.format != FormatV1 {
		s.queueStateUpload(o, "projection", `INSERT INTO loopx_control_plane.authority_commits
			(tenant_id, goal_id, projection, cursor, provider_revision, operation_id)
			VALUES ($1, $2, $3::jsonb, $4, $5, $6)`, cursor, revision, o.OperationID)
		return nil
	}
	if err := s.decodeAndVerifyBase(o); err != nil {
		return err
	}
	delta, err := computeDelta(cursor, o.head.projection, o.Projection)
	if err != nil {
		return err
	}
	digest := authority.DigestOf(o.Projection).String()
	if hasCheckpoint(cursor) {
		s.queueStateUpload(o, "projection", `INSERT INTO loopx_control_plane.authority_checkpoints
			(tenant_id, goal_id, projection, cursor, projection_digest)
			VALUES ($1, $2, $3::jsonb, $4, $5)`, cursor, digest)
	}
	s.queue(`INSERT INTO loopx_control_plane.authority_commits (tenant_id, goal_id, cursor, provider_revision, operation_id, delta, projection_digest)
		VALUES ($1, $2, $3, $4, $5, $6::jsonb, $7)`, s.tenant, s.goal, cursor, revision, o.OperationID, delta, digest)
	return nil
}

// queueList queues an insert of one row for each element of a JSON list, unless the list is empty.
func (s *session) queueList(table, column string, cursor int64, list []byte) {
	var values []string
	for element := range canonical.Elements(list) {
		values = append(values, string(element))
	}
	if len(values) == 0 {
		return
	}
	s.queue("INSERT INTO loopx_control_plane."+table+" (tenant_id, goal_id, cursor, "+column+"_index, "+column+`)
		SELECT $1, $2, $3, n - 1, value::jsonb FROM unnest($4::text[]) WITH ORDINALITY AS u (value, n)`,
		s.tenant, s.goal, cursor, values)
}

// resolveAmbiguousCommit finds out whether an unanswered COMMIT took effect. It takes the head row's
// lock, and so waits until that transaction has committed or rolled back. Only then does a missing
// receipt mean that nothing was written.
func (s *Store) resolveAmbiguousCommit(ctx context.Context, o *pendingCommit, expected authority.Applied, unknown *ambiguousCommitError) (authority.Applied, error) {
	wait, cancel := s.ambiguousCommitContext(ctx)
	defer cancel()
	for {
		var hasStandby bool
		err := s.runner.withRolledBackTx(wait, writeTx, func(in *session) error {
			err := in.checkCommitApplied(wait, o, expected)
			hasStandby = in.waitsForStandby
			return err
		})
		if class, _ := authority.DraftReason(err); class != "" {
			return authority.Applied{}, err
		}
		if err == nil && hasStandby {
			err = s.awaitStandby(wait, commitID{o.OperationID, expected.Revision})
		}
		if err == nil {
			return expected, nil
		}
		if lockfile.Pause(wait, pollInterval) != nil {
			return authority.Applied{}, refuse(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, sentenceUnknown).
				Operation(o.OperationID).Because(errors.Join(unknown, err))
		}
	}
}

const pollInterval = 100 * time.Millisecond

// ambiguousCommitContext returns the context for resolving an unanswered COMMIT. It lasts up to SettleWait, even
// if the caller's context is canceled.
func (s *Store) ambiguousCommitContext(ctx context.Context) (context.Context, context.CancelFunc) {
	limited, release := deadline.Apply(context.WithoutCancel(ctx))
	wait, cancel := context.WithTimeout(limited, s.runner.server.SettleWait)
	return wait, func() {
		cancel()
		release()
	}
}

// checkCommitApplied returns nil if the commit was stored with the expected cursor, revision and content,
// and a refusal if it was not.
func (s *session) checkCommitApplied(ctx context.Context, o *pendingCommit, expected authority.Applied) error {
	h := s.queueHeadRow("NULL::text", " FOR UPDATE")
	rows, err := s.readFullCommit(ctx, o.OperationID)
	switch {
	case err != nil:
		return err
	case len(rows) == 0:
		return &refusal{Made: defaultWriteError}
	case rows[0].Cursor == expected.Cursor && rows[0].Revision == expected.Revision && o.IsIn(rows[0]):
		return nil
	}
	return authority.Conflict(authority.ReasonOperationExists, o.OperationID, h.toApplied(s.identity)).At(uint64(rows[0].Cursor))
}
