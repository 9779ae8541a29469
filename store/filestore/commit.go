package filestore

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
)

// Commit appends one transaction under LoopX's lock, as one durable replace.
func (s *Store) Commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	next, err := rowFromRequest(request)
	if err != nil {
		return authority.Applied{}, s.wrapError("commit", err)
	}
	var applied authority.Applied
	rows := func(yield func(*row, error) bool) { yield(next, nil) }
	err = s.withLock(ctx, func() error {
		base, err := s.prepareCommit(ctx, func(head authority.Applied) bool { return head.Revision == request.Expected }, next)
		if err != nil {
			return err
		}
		defer base.close()
		written, err := s.replaceFile(ctx, base, rows)
		applied = written.head
		return err
	})
	if err != nil {
		return authority.Applied{}, s.wrapError("commit", err)
	}
	return applied, nil
}

// CheckCommit decides as Commit does, the size of the result included, and
// writes nothing.
func (s *Store) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	next, err := rowFromRequest(request)
	if err != nil {
		return s.wrapError("commit", err)
	}
	base, err := s.prepareCommit(ctx, func(head authority.Applied) bool { return head.Revision == request.Expected }, next)
	if err != nil {
		return s.wrapError("commit", err)
	}
	defer base.close()
	return s.wrapError("commit", s.checkWritable(ctx, base, next))
}

// checkWritable refuses what a commit would be refused for that met no conflict.
func (s *Store) checkWritable(ctx context.Context, base *commitBase, next *row) error {
	if s.options.Mode == ReadOnly { // a conflict is an answer that a handle for reading can give too
		return authority.ReadOnly()
	}
	return s.checkSizeLimit(ctx, base, next)
}

// Append appends many transactions under this store's own revisions, as one
// durable replace in the format the document has: all of them or none. The head
// must be at expected, in cursor and revision. Cursors of the transactions, where
// given, must run on from there; their revisions are those of another store and
// not looked at. It returns the new revisions in order. Without a transaction
// nothing is written.
func (s *Store) Append(ctx context.Context, expected authority.Applied, transactions iter.Seq2[authority.Transaction, error]) ([]authority.Revision, error) {
	var revisions []authority.Revision
	err := s.withLock(ctx, func() error {
		base, err := s.prepareCommit(ctx, func(head authority.Applied) bool { return head == expected }, nil)
		if err != nil {
			return err
		}
		defer base.close()
		written, err := s.replaceFile(ctx, base, rowsOf(transactions))
		revisions = written.revisions
		return err
	})
	if errors.Is(err, errNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, s.wrapError("commit", err)
	}
	return revisions, nil
}

// rowsOf normalises transactions as if each were a commit.
func rowsOf(transactions iter.Seq2[authority.Transaction, error]) iter.Seq2[*row, error] {
	return func(yield func(*row, error) bool) {
		for t, err := range transactions {
			var next *row
			if err == nil {
				next, err = rowFromRequest(authority.CommitRequest{
					OperationID: t.OperationID, Events: t.Events, Projection: t.Projection, Receipts: t.Receipts,
				})
			}
			if err == nil {
				next.number = t.Cursor
			}
			if !yield(next, err) || err != nil {
				return
			}
		}
	}
}

// rowFromRequest brings a request into canonical form.
func rowFromRequest(request authority.CommitRequest) (*row, error) {
	o, err := authority.OfferOf(request, nil)
	for _, part := range []struct {
		name string
		text []byte
	}{{"events", o.Events}, {"next_projection", o.Projection}, {"receipts", o.Receipts}} {
		if err != nil {
			break
		}
		if deep := checkDepth(part.text); deep != nil {
			err = authority.InvalidCommit(part.name, o.OperationID, "is nested deeper than LoopX can read back").
				Because(deep)
		}
	}
	var refused *refusal
	var depth *canonical.DepthError
	if errors.As(err, &refused) && errors.As(err, &depth) {
		refused.Made.Reason = authority.ReasonDepth
	}
	if err != nil {
		return nil, err
	}
	r := &row{operationID: o.OperationID, key: operationKeyOf(o.OperationID)}
	r.operation = canonical.AppendString(nil, o.OperationID)
	r.entry.events, r.projection, r.entry.receipts = o.Events, o.Projection, o.Receipts
	return r, nil
}

// checkDepth proves that a value is not nested so deep that it could not be read
// back from inside a journal, where up to eight levels stand around it.
func checkDepth(value []byte) error {
	const levels = 8
	if bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) < canonical.MaxDepth-levels {
		return nil
	}
	var depth *canonical.DepthError
	wrapped := append([]byte(strings.Repeat("[", levels)), value...)
	if err := canonical.Check(append(wrapped, strings.Repeat("]", levels)...)); errors.As(err, &depth) {
		return err
	}
	return nil
}

func (s *Store) withLock(ctx context.Context, change func() error) error {
	if s.options.Mode == ReadOnly {
		return authority.ReadOnly()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	lock, err := lockfile.AcquireMarker(ctx, s.path, s.options.LockWait)
	if err != nil {
		return classifyLockError(err)
	}
	err = change()
	// A lock file that could not be removed names this process and is reclaimed
	// when it ended. It must not turn a commit that is in place into a failure.
	_ = lock.Release()
	return err
}

// commitBase is what a commit stands on: a proved document, or none.
type commitBase struct {
	document   *document // nil when there is none
	identity   authority.Identity
	head       authority.Applied
	projection authority.Canonical
	rowIndex
}

func (b *commitBase) close() {
	if b.document != nil {
		b.document.close()
	}
}

// prepareCommit makes LoopX's checks of a commit, in its order. next is nil where many
// operations follow. The caller closes the base.
func (s *Store) prepareCommit(ctx context.Context, expected func(authority.Applied) bool, next *row) (*commitBase, error) {
	identity, err := readIdentity(s.identityPath)
	switch {
	case isMissing(err):
		return nil, missingIdentityError(authority.ReasonReadUnavailable)
	case err != nil:
		return nil, err
	}
	b := &commitBase{identity: identity, rowIndex: rowIndex{operations: map[operationKey]uint32{}}}
	v, err := s.verifiedView(ctx)
	switch {
	case isMissing(err) && s.options.Mode != Create:
		return nil, failedError(authority.ReasonAuthorityMissing, "existing-only store cannot bootstrap a missing authority")
	case err != nil && !isMissing(err):
		return nil, err
	case err == nil:
		b = v.commitBase()
	}
	if err := b.checkConflict(expected, next); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

// checkConflict compares the revision first and the operation id next, as LoopX's
// file store does: an exact replay is a conflict.
func (b *commitBase) checkConflict(expected func(authority.Applied) bool, next *row) error {
	if !expected(b.head) {
		return b.conflictError(authority.ReasonRevisionMismatch, "", "the head changed since the caller read it")
	}
	if next == nil {
		return nil
	}
	return b.checkOperationIsNew(next)
}

func (b *commitBase) checkOperationIsNew(next *row) error {
	if _, exists := b.operations[next.key]; exists {
		return b.conflictError(authority.ReasonOperationExists, next.operationID, "the operation id is already committed")
	}
	return nil
}

func (b *commitBase) conflictError(reason authority.Reason, operation, detail string) error {
	d := authority.Conflict(reason, operation, b.head)
	d.Made.Detail = detail
	return d
}

// classifyWriteError is what an error of the durable replace comes to: before its
// rename nothing has changed.
func classifyWriteError(err error) error {
	var r *refusal
	var link *os.LinkError
	var path *fs.PathError
	switch {
	case errors.Is(err, atomicfile.ErrUnsettled), errors.As(err, &link), errors.As(err, &path) && path.Op == "rename":
		return authority.Refuse(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown,
			"it is not known whether the journal was replaced").Because(err)
	case errors.As(err, &r), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), errors.Is(err, errNoRows):
		return err
	}
	return failedError(authority.ReasonWriteUnavailable, "the journal could not be written").Because(err)
}
