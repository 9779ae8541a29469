package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"sync"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// view is an audited snapshot. On an ordinary connection it is an open read transaction, which prevents the log
// from being truncated. In mode Untouched it reads the file without locks, and fails with ReasonReadUnavailable
// once the file has been written.
type view struct {
	authority.Named
	store   *Store
	lineage authority.Lineage
	head    headState

	mu           sync.Mutex
	reader       *reader   // nil if the database does not exist
	lastReplayer *replayer // positioned after the last page, for the next Scan
	closed       bool
}

var errModified = errors.New("the database was written after the view was made")

// View audits the history and keeps the audited snapshot open. The caller must close it.
func (s *Store) View(ctx context.Context) (authority.View, error) {
	if known, ok := s.Recall(ctx); ok {
		return known, nil
	}
	return s.ViewFrom(ctx, nil)
}

// ViewFrom is View with an audit that starts at a bookmark, as in Audit.
func (s *Store) ViewFrom(ctx context.Context, from *authority.Bookmark) (authority.View, error) {
	v, err := s.auditedView(ctx, from)
	if err != nil {
		return nil, s.wrapError("audit", err, readFailure)
	}
	return v, nil
}

func (s *Store) auditedView(ctx context.Context, from *authority.Bookmark) (*view, error) {
	for { // at most twice
		v := &view{Named: s.Named, store: s}
		a, err := newAudit(from, progress.Visitor(ctx, nil))
		if err != nil {
			return nil, err
		}
		if v.reader, err = s.openReader(ctx); err != nil {
			return nil, err
		}
		if v.reader == nil {
			err = a.finishWithoutFile()
			v.lineage = a.Lineage
			return v, err
		}
		err = v.runAudit(ctx, a)
		steady := !s.detectWrite(v.reader)
		if err == nil && steady {
			return v, nil
		}
		err = errors.Join(err, v.reader.close())
		if steady {
			return nil, err
		}
	}
}

// runAudit begins the read transaction that lasts as long as the view, and runs the audit in it.
func (v *view) runAudit(ctx context.Context, a *audit) (err error) {
	if err := v.reader.exec("BEGIN"); err != nil {
		return err
	}
	if err := a.run(ctx, v.reader.session); err != nil {
		return err
	}
	v.lineage = a.Lineage
	v.head, err = v.reader.verifyHead()
	return err
}

// Lineage returns the result of the view's audit.
func (v *view) Lineage() authority.Lineage { return v.lineage }

// Close ends the snapshot.
func (v *view) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed {
		return nil
	}
	v.closed = true
	return v.reader.close()
}

// withSnapshot runs work on the view's session, which is nil if the database does not exist.
func (v *view) withSnapshot(ctx context.Context, work func(*session) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed {
		return fs.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if v.reader == nil {
		return work(nil)
	}
	err := work(v.reader.session)
	if v.store.detectWrite(v.reader) {
		return errModified
	}
	return err
}

// Identity returns the identity of the audited store.
func (v *view) Identity(ctx context.Context) (authority.Identity, error) {
	return runRead(ctx, v.store, "identity", v.withSnapshot, func(in *session) (authority.Identity, error) {
		if in == nil {
			return "", missingIdentityError()
		}
		return in.identity, nil
	})
}

// Load returns the audited head.
func (v *view) Load(ctx context.Context) (authority.Head, error) {
	return runRead(ctx, v.store, "load", v.withSnapshot, func(in *session) (authority.Head, error) { return v.head.toHead(in) })
}

// Receipt looks the operation up in the index. It does not verify the row again.
func (v *view) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if err := checkOperationID(operationID); err != nil {
		return authority.Receipt{}, v.store.wrapError("receipt", err, readFailure)
	}
	return runRead(ctx, v.store, "receipt", v.withSnapshot, func(in *session) (authority.Receipt, error) {
		return in.lookUpReceipt(operationID)
	})
}

func (s *session) lookUpReceipt(operationID string) (receipt authority.Receipt, err error) {
	if s == nil || !utf8.ValidString(operationID) {
		return receipt, authority.Missing()
	}
	var cursor int64
	var receipts any
	err = s.queryRow([]any{&cursor, &receipts}, "SELECT cursor, receipts FROM commits WHERE operation_id = ?", operationID)
	if errors.Is(err, sql.ErrNoRows) {
		return receipt, authority.Missing()
	}
	if err != nil {
		return receipt, err
	}
	receipt = authority.Receipt{Cursor: authority.Cursor(cursor), Revision: revisionAt(s.identity, uint64(cursor))}
	receipt.Receipts, _, err = jsonColumn("commits.receipts", receipts)
	return receipt, err
}

// Receipts looks up many operations in one statement. It omits those that it does not find; call Receipt for a
// definite answer on them.
func (v *view) Receipts(ctx context.Context, operationIDs []string) (map[string]authority.Receipt, error) {
	found := make(map[string]authority.Receipt, len(operationIDs))
	err := v.withSnapshot(ctx, func(in *session) error {
		if in == nil {
			return nil
		}
		return in.lookUpReceipts(operationIDs, found)
	})
	return found, v.store.wrapError("receipt", err, readFailure)
}

func (s *session) lookUpReceipts(operationIDs []string, found map[string]authority.Receipt) error {
	return s.eachRow(func(rows *sql.Rows) error {
		var id string
		var cursor int64
		var receipts any
		if err := rows.Scan(&id, &cursor, &receipts); err != nil {
			return err
		}
		text, _, err := jsonColumn("commits.receipts", receipts)
		found[id] = authority.Receipt{Cursor: authority.Cursor(cursor), Revision: revisionAt(s.identity, uint64(cursor)), Receipts: text}
		return err
	}, "SELECT c.operation_id, c.cursor, c.receipts FROM json_each(?) AS asked CROSS JOIN commits AS c ON c.operation_id = asked.value",
		textOf(canonical.ListOfTexts(operationIDs)))
}

// Scan continues from the previous page, or rebuilds the state from the preceding checkpoint. It checks no digests
// and reads no extra row, because the audit has verified all rows.
func (v *view) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	return runRead(ctx, v.store, "scan", v.withSnapshot, func(in *session) (authority.Page, error) {
		return v.readPage(ctx, in, after, limit)
	})
}

func (v *view) readPage(ctx context.Context, in *session, after authority.Cursor, limit int) (authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(v.head.cursor))
	if err != nil || b.Length() == 0 {
		return b.Page(nil), err
	}
	var rows []authority.Transaction
	first, wanted := uint64(b.First), uint64(b.Last)
	p, from, err := v.replayerFor(in, first)
	if err != nil {
		return authority.Page{}, err
	}
	err = in.eachRecord(ctx, from, wanted, func(r record) error {
		if r.cursor != p.cursor { // at a checkpoint, the replayer already has this row's state
			if err := p.applyDelta(r); err != nil {
				return err
			}
			p.cursor, p.digest = r.cursor, r.state
		}
		if r.cursor < first { // before the page, so there is no need to print the state
			return nil
		}
		// The caller keeps this text, so allocate a new buffer, slightly larger than the previous state.
		p.state = p.tree.AppendTo(make([]byte, 0, len(p.state)+len(p.state)/16))
		rows = append(rows, in.transaction(r, p.state))
		return nil
	})
	if err != nil {
		return authority.Page{}, err
	}
	if p.cursor != wanted {
		return authority.Page{}, violation(notContiguous).Field("commits.cursor").At(p.cursor + 1)
	}
	v.lastReplayer = p
	return b.Page(rows), nil
}

// Outline reads the rows without rebuilding their states. Every row stores its state digest.
func (v *view) Outline(ctx context.Context, after authority.Cursor, limit int) (page authority.Page, states []authority.Digest, err error) {
	page, err = runRead(ctx, v.store, "scan", v.withSnapshot, func(in *session) (authority.Page, error) {
		b, err := authority.BoundsOf(after, limit, authority.Cursor(v.head.cursor))
		if err != nil || b.Length() == 0 {
			return b.Page(nil), err
		}
		var rows []authority.Transaction
		err = in.eachRecord(ctx, uint64(b.First), uint64(b.Last), func(r record) error {
			state, err := authority.ParseDigest(r.state)
			rows, states = append(rows, in.transaction(r, nil)), append(states, state)
			return err
		})
		if err == nil && uint64(len(rows)) != b.Length() {
			err = violation(notContiguous).Field("commits.cursor").At(uint64(b.First) + uint64(len(rows)))
		}
		return b.Page(rows), err
	})
	return page, states, err
}

// replayerFor returns a replayer for reaching row to, and the first row to read. The replayer is positioned at the
// previous row or at the preceding checkpoint. It clears v.lastReplayer, so that a replayer that fails is never
// reused.
func (v *view) replayerFor(in *session, to uint64) (p *replayer, from uint64, err error) {
	p = v.lastReplayer
	v.lastReplayer = nil
	if p != nil && p.cursor == to-1 {
		return p, to, nil
	}
	start := checkpointFor(to)
	projection, digest, _, err := in.readCheckpoint(start)
	if err != nil {
		return nil, 0, err
	}
	p = &replayer{}
	return p, start, p.reset(start, digest, projection)
}

// Operations lists every operation id in cursor order.
func (v *view) Operations(ctx context.Context) ([]string, error) {
	return runRead(ctx, v.store, "scan", v.withSnapshot, func(in *session) ([]string, error) {
		if in == nil {
			return nil, nil
		}
		return in.operationIDs(v.head.cursor)
	})
}

func (s *session) operationIDs(count uint64) (ids []string, err error) {
	ids = make([]string, 0, count)
	err = s.eachRow(func(rows *sql.Rows) error {
		var id string
		err := rows.Scan(&id)
		ids = append(ids, id)
		return err
	}, "SELECT operation_id FROM commits ORDER BY cursor")
	return ids, err
}
