package pgstore

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// view is a transaction that stays open on an audited snapshot. It occupies a connection, and keeps the
// server from vacuuming rows that the snapshot can see.
type view struct {
	authority.Named
	store         *Store
	lineage       authority.Lineage
	head          headRow
	lastOperation string             // id of the last audited operation
	states        []authority.Digest // of the audited rows

	mu    sync.Mutex
	leave func()
	in    *session
	done  bool
}

// View audits the history and keeps the audited snapshot open. The caller must close it.
func (s *Store) View(ctx context.Context) (authority.View, error) { return s.ViewFrom(ctx, nil) }

// ViewFrom is View with an audit that starts at a bookmark, as in Audit. Such a view refuses Outline.
func (s *Store) ViewFrom(ctx context.Context, from *authority.Bookmark) (authority.View, error) {
	v, err := s.openView(ctx, from)
	if err != nil {
		return nil, s.wrapError("audit", err, defaultReadError)
	}
	return v, nil
}

func (s *Store) openView(ctx context.Context, from *authority.Bookmark) (*view, error) {
	var states []authority.Digest
	a, err := newAudit(from, progress.Visitor(ctx, func(row authority.Row) error {
		states = append(states, row.StateDigest)
		return nil
	}))
	if err != nil {
		return nil, err
	}
	in, leave, err := s.runner.run(ctx, streamingTx, func(in *session) error { return a.run(ctx, in) })
	if err != nil {
		return nil, err
	}
	in.options.silenceLimit = 0 // from here on it reads only pages, so the default limit applies
	return &view{Named: s.Named, store: s, lineage: a.Lineage, head: *a.head, lastOperation: a.lastOperation, states: states, leave: leave, in: in}, nil
}

// Lineage returns the result of the audit.
func (v *view) Lineage() authority.Lineage { return v.lineage }

// LastOperation is the operation id of the last row that was audited.
func (v *view) LastOperation() string { return v.lastOperation }

// Close ends the snapshot.
func (v *view) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.done {
		v.done = true
		v.leave()
	}
	return nil
}

// withSnapshot runs work on the view's snapshot. If the connection is lost, so is the snapshot.
func (v *view) withSnapshot(ctx context.Context, work func(*session) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.done {
		return fs.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return work(v.in)
}

// Identity returns the identity of the audited database.
func (v *view) Identity(ctx context.Context) (authority.Identity, error) {
	err := v.withSnapshot(ctx, func(*session) error { return nil })
	return v.lineage.Identity, v.store.wrapError("identity", err, defaultReadError)
}

// Load returns the audited head.
func (v *view) Load(ctx context.Context) (authority.Head, error) {
	return querySnapshot(ctx, v.store, "load", v.withSnapshot, func(context.Context, *session) (authority.Head, error) {
		head, err := v.head.toHead(v.lineage.Identity)
		head.Projection = slices.Clone(head.Projection)
		return head, err
	})
}

// CheckCommit is Store.CheckCommit on the snapshot, which needs no second connection.
func (v *view) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	return v.store.checkCommit(ctx, request, v.withSnapshot)
}

// Receipt looks the operation up in the index. It does not read the commit's state, which the audit has verified.
func (v *view) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	err := checkReceiptID(operationID)
	found := map[string]authority.Receipt{}
	if err == nil {
		err = v.withSnapshot(ctx, func(in *session) error { return in.readUnverifiedReceipts(ctx, []string{operationID}, found) })
	}
	receipt, there := found[operationID]
	if err == nil && !there {
		err = authority.Missing()
	}
	return receipt, v.store.wrapError("receipt", err, defaultReadError)
}

// Receipts looks up many operations at once. The result omits ids that are unknown or invalid.
func (v *view) Receipts(ctx context.Context, operationIDs []string) (map[string]authority.Receipt, error) {
	found := make(map[string]authority.Receipt, len(operationIDs))
	err := v.withSnapshot(ctx, func(in *session) error { return in.readUnverifiedReceipts(ctx, operationIDs, found) })
	return found, v.store.wrapError("receipt", err, defaultReadError)
}

// readUnverifiedReceipts adds the receipts of the given operations to found. It does not verify their commits.
func (s *session) readUnverifiedReceipts(ctx context.Context, operationIDs []string, found map[string]authority.Receipt) error {
	asked := slices.DeleteFunc(slices.Clone(operationIDs), func(id string) bool { return checkReceiptID(id) != nil })
	read := func(values [][]byte) error {
		var r commitRow
		if err := r.scan(values); err != nil {
			return err
		}
		receipts, err := canonicalList("receipts", "authority_receipts.receipt", r.receipts)
		if err != nil {
			return withRowPosition(err, r.cursor, r.operation)
		}
		found[r.operation] = authority.Receipt{Cursor: authority.Cursor(r.cursor), Revision: revisionOf(s.identity, r.revision), Receipts: receipts}
		return nil
	}
	s.queueQueryWithVisitor(read, `SELECT c.cursor, c.provider_revision, c.operation_id, ''::text, ARRAY[]::text[],
		ARRAY(SELECT r.receipt::text FROM loopx_control_plane.authority_receipts AS r
			WHERE r.tenant_id = c.tenant_id AND r.goal_id = c.goal_id AND r.cursor = c.cursor ORDER BY r.receipt_index),
		`+nullV1Columns+`
		FROM loopx_control_plane.authority_commits AS c
		WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.operation_id IN (SELECT json_array_elements_text($3::json))`,
		s.tenant, s.goal, string(canonical.ListOfTexts(asked)))
	return s.flush(ctx)
}

// Scan reads only the rows of the page. The audit has already verified them and the head.
func (v *view) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	return querySnapshot(ctx, v.store, "scan", v.withSnapshot, func(ctx context.Context, in *session) (authority.Page, error) {
		return v.readAuditedPage(ctx, after, limit, in.readPage)
	})
}

// pageReader reads n commits after a cursor.
type pageReader func(ctx context.Context, after, n int64) ([]authority.Transaction, error)

func (v *view) readAuditedPage(ctx context.Context, after authority.Cursor, limit int, read pageReader) (authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, v.lineage.End.Cursor)
	if err != nil || b.Length() == 0 {
		return b.Page(nil), err
	}
	rows, err := read(ctx, int64(b.First-1), int64(b.Length()))
	if err == nil && uint64(len(rows)) != b.Length() {
		err = violation(sentenceScanCover).Field("authority_commits.cursor")
	}
	if err != nil {
		return authority.Page{}, err
	}
	return b.Page(rows), nil
}

// Outline reads the rows of a page without their states, whose digests the audit has computed on this snapshot.
func (v *view) Outline(ctx context.Context, after authority.Cursor, limit int) (authority.Page, []authority.Digest, error) {
	page, err := querySnapshot(ctx, v.store, "scan", v.withSnapshot, func(ctx context.Context, in *session) (authority.Page, error) {
		if uint64(len(v.states)) != v.lineage.Transactions {
			return authority.Page{}, errors.ErrUnsupported
		}
		return v.readAuditedPage(ctx, after, limit, in.readPageWithoutStates)
	})
	if err != nil {
		return authority.Page{}, nil, err
	}
	return page, v.states[after:][:len(page.Transactions)], nil
}

// readPageWithoutStates reads n commits after a cursor. The server sends an empty object in place of each state.
func (s *session) readPageWithoutStates(ctx context.Context, after, n int64) ([]authority.Transaction, error) {
	columns := strings.NewReplacer("c.projection::text", "'{}'::text", v1ColumnsPlaceholder, nullV1Columns).Replace(commitColumns)
	rows, err := s.readCommits(ctx, columns, rangeClause+orderClause, s.tenant, s.goal, after, n)
	for i := range rows {
		rows[i].Projection = nil
	}
	return rows, err
}

// Operations lists every operation id in cursor order.
func (v *view) Operations(ctx context.Context) ([]string, error) {
	return querySnapshot(ctx, v.store, "scan", v.withSnapshot, func(ctx context.Context, in *session) (ids []string, err error) {
		in.queueQueryWithVisitor(func(values [][]byte) error {
			ids = append(ids, string(values[0]))
			return nil
		}, `SELECT operation_id FROM loopx_control_plane.authority_commits AS c
			WHERE tenant_id = $1 AND goal_id = $2 ORDER BY cursor`, in.tenant, in.goal)
		err = in.flush(ctx)
		return ids, err
	})
}
