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
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// Commit appends one transaction under LoopX's lock, by atomically replacing the file.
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

// CheckCommit runs the checks of Commit, including the size limit, and writes nothing.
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

// checkWritable runs the checks that follow the conflict check: the store's mode and the size limit.
func (s *Store) checkWritable(ctx context.Context, base *commitBase, next *row) error {
	if s.options.Mode == ReadOnly { // checked this late so that a read-only store still reports conflicts
		return authority.ReadOnly()
	}
	return s.checkSizeLimit(ctx, base, next)
}

// Append appends many transactions by one atomic replacement of the file, in the journal's existing format. The
// head's cursor and revision must equal expected. The transactions' cursors, if set, must continue from there.
// Their revisions belong to another store and are ignored; Append returns the new revisions in order. With no
// transactions, it writes nothing.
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

// rowsOf validates and converts each transaction like a commit request.
func rowsOf(transactions iter.Seq2[authority.Transaction, error]) iter.Seq2[*row, error] {
	return func(yield func(*row, error) bool) {
		var states canonical.Tracker
		for t, err := range transactions {
			var next *row
			if err == nil {
				next, err = rowFromTransaction(t, &states)
			}
			if !yield(next, err) || err != nil {
				return
			}
		}
	}
}

// rowFromTransaction is rowFromRequest for the next commit of a history. states scans only what has changed since
// the previous one. A valid state is not copied.
func rowFromTransaction(t authority.Transaction, states *canonical.Tracker) (*row, error) {
	request := authority.CommitRequest{OperationID: t.OperationID, Events: t.Events, Projection: t.Projection, Receipts: t.Receipts}
	isValid := canonical.Kind(t.Projection) == canonical.Object && states.Check(t.Projection) == nil && checkDepth(t.Projection) == nil
	if isValid {
		request.Projection = []byte("{}") // only the other parts are left to convert
	}
	r, err := rowFromRequest(request)
	if err != nil {
		return nil, err
	}
	if isValid {
		r.projection = t.Projection
	}
	r.number = t.Cursor
	return r, nil
}

// rowFromRequest validates a commit request and converts it to a canonical row.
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

// checkDepth fails if a value is nested too deeply to be read back from a journal, which adds up to eight levels
// around it.
func checkDepth(value []byte) error {
	const levels = 8
	if !reachesDepth(value, canonical.MaxDepth-levels) {
		return nil
	}
	var depth *canonical.DepthError
	wrapped := append([]byte(strings.Repeat("[", levels)), value...)
	if err := canonical.Check(append(wrapped, strings.Repeat("]", levels)...)); errors.As(err, &depth) {
		return err
	}
	return nil
}

// reachesDepth reports whether JSON text is nested that deeply. It validates nothing, and so is much faster than a
// check.
func reachesDepth(text []byte, limit int) bool {
	if bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) < limit {
		return false
	}
	depth := 0
	for i := 0; i < len(text) && depth < limit; i++ {
		switch text[i] {
		case '"':
			i += canonical.Skip(text[i:]) - 1
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
	}
	return depth >= limit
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
	// A lock file that cannot be removed names this process and is reclaimed after it exits. Ignore the error, so
	// that a successful commit is not reported as failed.
	_ = lock.Release()
	return err
}

// commitBase is the verified journal to which a commit appends.
type commitBase struct {
	document   *document // nil if the journal does not exist yet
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

// prepareCommit verifies the journal and runs LoopX's checks of a commit, in LoopX's order. next is nil for an
// append of many rows. The caller must close the result.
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

// checkConflict checks the revision first and the operation id second, as LoopX's file store does. Even an exact
// repetition of a commit is a conflict.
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

// classifyWriteError converts an error from replacing the file to a store error. A failure before the rename has
// changed nothing; from the rename on, the outcome is unknown.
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
