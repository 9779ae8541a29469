package pgstore

import (
	"context"
	"errors"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Identity reads the store identity of the database. Metadata that is missing, malformed or of another
// schema is ClassFailed with ReasonIdentityInvalid.
func (s *Store) Identity(ctx context.Context) (authority.Identity, error) {
	var id authority.Identity
	err := s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		if err := in.flush(ctx); err != nil {
			return err
		}
		id = in.identity
		return nil
	})
	if said, is := errors.AsType[*refusal](err); is && said.Made.Reason == authority.ReasonProtocolViolation {
		said.Made.Reason = authority.ReasonIdentityInvalid
	}
	unavailable := defaultReadError
	unavailable.Reason = authority.ReasonIdentityUnavailable
	return id, s.wrapError("identity", err, unavailable)
}

// Load returns the head. A Goal without a head row, or with an empty one, is ClassMissing.
func (s *Store) Load(ctx context.Context) (authority.Head, error) {
	return querySnapshot(ctx, s, "load", s.withSnapshot, loadHead)
}

// withSnapshot runs work on a new read-only snapshot.
func (s *Store) withSnapshot(ctx context.Context, work func(*session) error) error {
	return s.runner.withPagedTx(ctx, snapshotTx, work)
}

func loadHead(ctx context.Context, s *session) (authority.Head, error) {
	h, err := s.readHead(ctx)
	if err != nil {
		return authority.Head{}, err
	}
	return h.toHead(s.identity)
}

func (h headRow) toHead(id authority.Identity) (authority.Head, error) {
	if h.cursor == 0 {
		return authority.Head{}, authority.Missing()
	}
	now := h.toApplied(id)
	return authority.Head{Cursor: now.Cursor, Revision: now.Revision, Projection: h.projection}, nil
}

// headRow is a row of authority_heads. The zero value means that there is none.
type headRow struct {
	cursor, revision int64
	text             []byte              // jsonb as the server prints it
	cached           authority.Canonical // the state that text stands for if it is cacheHit
	projection       authority.Canonical
}

func (h headRow) toApplied(id authority.Identity) authority.Applied {
	if h.cursor == 0 {
		return authority.Applied{}
	}
	return authority.Applied{Cursor: authority.Cursor(h.cursor), Revision: revisionOf(id, h.revision)}
}

// readHead reads the head row, including its state.
func (s *session) readHead(ctx context.Context) (headRow, error) {
	h := s.queueHead()
	err := s.flush(ctx)
	return *h, err
}

func (s *session) queueHead() *headRow {
	h := s.queueHeadWithState(withoutLock, "TRUE")
	s.queueCheck(func() (err error) {
		if h.cursor != 0 {
			err = s.decodeHeadState(h)
		}
		return withRowPosition(err, h.cursor, "")
	})
	return h
}

// queueHeadRow queues a query of the head's cursor and revision, and of the SQL expression column into headRow.text.
func (s *session) queueHeadRow(column, locking string, columnArgs ...any) *headRow {
	h := &headRow{}
	args := append([]any{s.tenant, s.goal}, columnArgs...)
	s.queueScan([]any{&h.cursor, &h.revision, &h.text}, headRowQuery(column, locking), args...)
	return h
}

func headRowQuery(column, locking string) string {
	return "SELECT cursor, provider_revision, " + column + " FROM loopx_control_plane.authority_heads AS h WHERE tenant_id = $1 AND goal_id = $2" + locking
}

// Receipt returns an operation's receipts. It reads only that commit's rows, and does not verify the
// history. An id with a NUL is ClassUnavailable, as in LoopX. An id with a lone surrogate is
// ClassMissing, since LoopX would have stored it as a different id. A writer gets a receipt only once the server's
// synchronous standby has the commit.
func (s *Store) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if err := checkReceiptID(operationID); err != nil {
		return authority.Receipt{}, s.wrapError("receipt", err, defaultReadError)
	}
	var found authority.Receipt
	var hasStandby bool
	err := s.withSnapshot(ctx, func(in *session) (err error) {
		found, err = in.readReceipt(ctx, operationID)
		hasStandby = in.waitsForStandby
		return err
	})
	if err == nil && hasStandby && s.options.Mode == ReadWrite {
		err = s.awaitStandby(ctx, commitID{operationID, found.Revision})
	}
	if err != nil {
		return authority.Receipt{}, s.wrapError("receipt", err, defaultReadError)
	}
	return found, nil
}

func checkReceiptID(id string) error {
	switch {
	case !canonical.ValidID(id):
		return refuse(authority.ClassFailed, authority.ReasonInvalidOperationID, sentenceReceiptID).Field("operation_id")
	case hasNUL(id):
		return refuse(authority.ClassUnavailable, authority.ReasonReadUnavailable, sentenceUnavailable).Field("operation_id")
	case unstorableReason(id) != "":
		return authority.Missing()
	}
	return nil
}

func (s *session) readReceipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	found, err := s.readOperation(ctx, operationID)
	return authority.Receipt{Cursor: found.Cursor, Revision: found.Revision, Receipts: found.Receipts}, err
}

// readOperation reads an operation's commit. It omits the state, and in format v1 also the events.
func (s *session) readOperation(ctx context.Context, id string) (t authority.Transaction, err error) {
	if s.format == FormatV1 {
		receipts := map[string]authority.Receipt{}
		err := s.readUnverifiedReceipts(ctx, []string{id}, receipts)
		found, there := receipts[id]
		if err == nil && !there {
			err = authority.Missing()
		}
		return authority.Transaction{Cursor: found.Cursor, Revision: found.Revision, OperationID: id, Receipts: found.Receipts}, err
	}
	// As in LoopX, a state that is not an object is refused.
	const stateStandIn = "CASE jsonb_typeof(c.projection) WHEN 'object' THEN '{}' ELSE 'null' END"
	const where = " WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.operation_id = $3"
	columns := strings.Replace(commitColumns, "c.projection::text", stateStandIn, 1)
	found, err := s.readCommits(ctx, columns, where, s.tenant, s.goal, id)
	if err != nil {
		return t, err
	}
	if len(found) == 0 {
		return t, authority.Missing()
	}
	return found[0], nil
}

// readFullCommit reads an operation's whole commit. It returns an empty list if there is none.
func (s *session) readFullCommit(ctx context.Context, id string) ([]authority.Transaction, error) {
	found, err := s.readOperation(ctx, id)
	if class, _ := authority.DraftReason(err); class == authority.ClassMissing {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return s.readPage(ctx, int64(found.Cursor-1), 1)
}

const fromCommits = " FROM loopx_control_plane.authority_commits AS c"

// readPage reads n commits after a cursor. In format v1 it replays from the preceding checkpoint.
func (s *session) readPage(ctx context.Context, after, n int64) ([]authority.Transaction, error) {
	from := after
	if s.format == FormatV1 {
		from -= after % checkpointInterval
	}
	s.states = stateReader{rebuilder: s.states.rebuilder, length: s.states.length}
	toSkip := after - from
	query := pagedQuery{
		selectFrom: "SELECT " + commitColumns + fromCommits, after: from, limit: toSkip + n, rowsPerPage: pageRows,
	}
	var found []authority.Transaction
	err := s.readPages(ctx, query, func(page []rawRow) error {
		for _, values := range page {
			t, err := s.decodeCommit(values)
			if err != nil {
				return err
			}
			if toSkip > 0 {
				toSkip--
				continue
			}
			found = append(found, t)
		}
		return nil
	})
	return found, err
}

// decodeCommit converts the values of commitColumns to canonical form.
func (s *session) decodeCommit(values rawRow) (authority.Transaction, error) {
	var r commitRow
	if err := r.scan(values); err != nil {
		return authority.Transaction{}, err
	}
	return r.toTransaction(s.identity, &s.states)
}

// readCommits reads the commits that a WHERE clause selects, in canonical form.
func (s *session) readCommits(ctx context.Context, columns, where string, args ...any) (found []authority.Transaction, err error) {
	s.queueQueryWithVisitor(func(values [][]byte) error {
		t, err := s.decodeCommit(values)
		found = append(found, t)
		return err
	}, "SELECT "+columns+fromCommits+where, args...)
	if err := s.flush(ctx); err != nil {
		return nil, err
	}
	return found, nil
}

// Scan reads a page and one more row, and compares the row at the head's cursor with the head. It makes
// only the checks that LoopX makes, so it does not notice an edited row; Audit does.
func (s *Store) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	if err := authority.CheckLimit(limit); err != nil {
		return authority.Page{}, s.wrapError("scan", err, defaultReadError)
	}
	return querySnapshot(ctx, s, "scan", s.withSnapshot, func(ctx context.Context, in *session) (authority.Page, error) {
		return in.scanPage(ctx, after, limit)
	})
}

func (s *session) scanPage(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	const beyondAny = 1 << 62 // keeps the numbers within bigint
	h := s.queueHead()
	headRead := false
	s.queueCheck(func() error {
		headRead = true
		return nil
	})
	rows, unread := s.readPage(ctx, int64(min(after, beyondAny)), min(int64(limit), beyondAny)+1)
	if !headRead {
		return authority.Page{}, unread
	}
	b, err := authority.BoundsOf(after, limit, authority.Cursor(h.cursor))
	if err != nil || b.Length() == 0 {
		return b.Page(nil), err
	}
	want := int64(b.Length())
	if b.More {
		want++
	}
	if unread != nil {
		return authority.Page{}, unread
	}
	if err := s.verifyPage(rows[:min(want, int64(len(rows)))], after, want, *h); err != nil {
		return authority.Page{}, err
	}
	return b.Page(rows[:b.Length()]), nil
}

// verifyPage makes LoopX's checks of a page: its length, consecutive cursors, and agreement with the head.
func (s *session) verifyPage(rows []authority.Transaction, after authority.Cursor, want int64, h headRow) error {
	if int64(len(rows)) != want {
		return violation(sentenceScanCover).Field("authority_commits.cursor")
	}
	for i, row := range rows {
		if row.Cursor != after+authority.Cursor(i)+1 {
			return violation(sentenceScanCursor).Field("authority_commits.cursor").At(uint64(after) + uint64(i) + 1)
		}
		if row.Cursor != authority.Cursor(h.cursor) {
			continue
		}
		if row.Revision != revisionOf(s.identity, h.revision) {
			return violation(sentenceScanHead).Field("authority_heads.provider_revision").At(uint64(row.Cursor))
		}
		if string(row.Projection) != string(h.projection) {
			return violation(sentenceScanHead).Field("authority_heads.head").At(uint64(row.Cursor))
		}
	}
	return nil
}
