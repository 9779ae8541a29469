package sqlitestore

import (
	"context"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Load returns the head. A missing file or an empty history is ClassMissing; other errors have LoopX's messages
// (errors.go).
func (s *Store) Load(ctx context.Context) (authority.Head, error) {
	return runRead(ctx, s, "load", s.withReadTransaction, (*session).loadHead)
}

func (s *session) loadHead() (head authority.Head, err error) {
	if s == nil {
		return head, authority.Missing()
	}
	e, err := s.verifyHead()
	if err != nil {
		return head, err
	}
	return e.toHead(s)
}

// toHead converts e to an authority.Head, with the store identity from the session that read it.
func (e headState) toHead(in *session) (authority.Head, error) {
	if e.cursor == 0 {
		return authority.Head{}, authority.Missing()
	}
	now := e.toApplied(in.identity)
	return authority.Head{Cursor: now.Cursor, Revision: now.Revision, Projection: e.projection}, nil
}

// Receipt verifies the rows from the preceding checkpoint to the operation's row, and returns its receipt. As in
// LoopX's SQLite store, a malformed id is ReasonProtocolViolation.
func (s *Store) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if err := checkOperationID(operationID); err != nil {
		return authority.Receipt{}, s.wrapError("receipt", err, readFailure)
	}
	return runRead(ctx, s, "receipt", s.withReadTransaction, func(in *session) (authority.Receipt, error) {
		return in.receipt(ctx, operationID)
	})
}

func checkOperationID(id string) error {
	if !canonical.ValidID(id) {
		return violation("operation_id must be a non-empty trimmed string").Field("operation_id")
	}
	return nil
}

func (s *session) receipt(ctx context.Context, operationID string) (receipt authority.Receipt, err error) {
	if s == nil {
		return receipt, authority.Missing()
	}
	if _, err := s.verifyHead(); err != nil {
		return receipt, err
	}
	if !utf8.ValidString(operationID) {
		return receipt, authority.Missing() // SQLite cannot hold it, so it was never committed
	}
	cursor, err := s.findOperation(operationID)
	if err != nil {
		return receipt, err
	}
	if cursor == 0 {
		return receipt, authority.Missing()
	}
	err = s.verifyRange(ctx, cursor, cursor, func(r record, _ []byte) error {
		receipt = authority.Receipt{Cursor: authority.Cursor(cursor), Revision: revisionAt(s.identity, cursor), Receipts: r.receipts}
		return nil
	})
	return receipt, err
}

// Scan verifies the rows from the preceding checkpoint to one row past the page, and returns the page.
func (s *Store) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	if err := authority.CheckLimit(limit); err != nil {
		return authority.Page{}, s.wrapError("scan", err, readFailure)
	}
	return runRead(ctx, s, "scan", s.withReadTransaction, func(in *session) (authority.Page, error) { return in.scan(ctx, after, limit) })
}

func (s *session) scan(ctx context.Context, after authority.Cursor, limit int) (page authority.Page, err error) {
	var end headState
	if s != nil {
		if end, err = s.verifyHead(); err != nil {
			return page, err
		}
	}
	return s.readPage(ctx, after, limit, end)
}

// readPage reads and verifies one page, and the row after it, in a history whose head is known.
func (s *session) readPage(ctx context.Context, after authority.Cursor, limit int, end headState) (
	authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(end.cursor))
	if err != nil || b.Length() == 0 {
		return b.Page(nil), err
	}
	last := uint64(b.Last)
	if b.More {
		last++
	}
	var rows []authority.Transaction
	err = s.verifyRange(ctx, uint64(b.First), last, func(r record, state []byte) error {
		if r.cursor == end.cursor && r.state != end.digest {
			return violation(headDigestMismatch).Field("head.state_digest").At(r.cursor)
		}
		if r.cursor <= uint64(b.Last) {
			rows = append(rows, s.transaction(r, append([]byte(nil), state...)))
		}
		return nil
	})
	if err != nil {
		return authority.Page{}, err
	}
	return b.Page(rows), nil
}

func (s *session) transaction(r record, projection []byte) authority.Transaction {
	return authority.Transaction{
		Cursor:      authority.Cursor(r.cursor),
		Revision:    revisionAt(s.identity, r.cursor),
		OperationID: r.operationID,
		Events:      r.events,
		Projection:  projection,
		Receipts:    r.receipts,
	}
}

// Identity returns the store identity, or ReasonIdentityUnavailable if the database does not exist.
func (s *Store) Identity(ctx context.Context) (authority.Identity, error) {
	return runRead(ctx, s, "identity", s.withReadTransaction, func(in *session) (authority.Identity, error) {
		if in == nil {
			return "", missingIdentityError()
		}
		err := in.checkMetadata()
		return in.identity, err
	})
}

func missingIdentityError() *refusal {
	return newDraft(authority.ClassUnavailable, authority.ReasonIdentityUnavailable, "SQLite authority store is missing")
}
