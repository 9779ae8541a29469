package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"sync"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// view is a snapshot that was audited once. Over a connection it is a read transaction
// that stays open, which keeps the log from being emptied; in mode Untouched it is the
// file itself, and every answer after the file was written is ReasonReadUnavailable.
type view struct {
	authority.Named
	store   *Store
	lineage authority.Lineage
	head    ending

	mu     sync.Mutex
	lens   *lens     // nil when the database was absent
	behind *replayer // the last row of the newest page, from which the next one goes on
	done   bool
}

var errMoved = errors.New("the database was written after the view was made")

// View audits the history and keeps the snapshot it audited. Close it.
func (s *Store) View(ctx context.Context) (authority.View, error) {
	if known, ok := s.Recall(ctx); ok {
		return known, nil
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, s.answer("audit", err, unreadable)
	}
	return v, nil
}

func (s *Store) view(ctx context.Context) (*view, error) {
	for { // at most twice
		v := &view{Named: s.Named, store: s}
		a, err := newAudit(nil, nil)
		if err != nil {
			return nil, err
		}
		if v.lens, err = s.aim(ctx); err != nil {
			return nil, err
		}
		if v.lens == nil {
			err = a.absent()
			v.lineage = a.Lineage
			return v, err
		}
		err = v.prove(ctx, a)
		steady := !s.disturbed(v.lens)
		if err == nil && steady {
			return v, nil
		}
		if err = errors.Join(err, v.lens.close()); steady {
			return nil, err
		}
	}
}

// prove begins the read transaction that lasts as long as the view, and audits in it.
func (v *view) prove(ctx context.Context, a *audit) (err error) {
	if err := v.lens.exec("BEGIN"); err != nil {
		return err
	}
	if err := a.run(ctx, v.lens.session); err != nil {
		return err
	}
	v.lineage = a.Lineage
	v.head, err = v.lens.ending()
	return err
}

// Lineage is what the audit proved.
func (v *view) Lineage() authority.Lineage { return v.lineage }

// Close ends the snapshot.
func (v *view) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.done {
		return nil
	}
	v.done = true
	return v.lens.close()
}

// read runs work on the snapshot, nil for an absent database.
func (v *view) read(ctx context.Context, work func(*session) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.done {
		return fs.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if v.lens == nil {
		return work(nil)
	}
	err := work(v.lens.session)
	if v.store.disturbed(v.lens) {
		return errMoved
	}
	return err
}

// Identity is the incarnation that was audited.
func (v *view) Identity(ctx context.Context) (authority.Identity, error) {
	return reply(ctx, v.store, "identity", v.read, func(in *session) (authority.Identity, error) {
		if in == nil {
			return "", identityMissing()
		}
		return in.identity, nil
	})
}

// Load is the head that was audited.
func (v *view) Load(ctx context.Context) (authority.Head, error) {
	return reply(ctx, v.store, "load", v.read, func(in *session) (authority.Head, error) { return v.head.load(in) })
}

// Receipt looks the operation up by its index; its row was proved by the audit.
func (v *view) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if err := checkOperationID(operationID); err != nil {
		return authority.Receipt{}, v.store.answer("receipt", err, unreadable)
	}
	return reply(ctx, v.store, "receipt", v.read, func(in *session) (authority.Receipt, error) {
		return in.provedReceipt(operationID)
	})
}

func (s *session) provedReceipt(operationID string) (receipt authority.Receipt, err error) {
	if s == nil || !utf8.ValidString(operationID) {
		return receipt, authority.Missing()
	}
	var cursor int64
	var receipts any
	err = s.row([]any{&cursor, &receipts}, "SELECT cursor, receipts FROM commits WHERE operation_id = ?", operationID)
	if errors.Is(err, sql.ErrNoRows) {
		return receipt, authority.Missing()
	}
	if err != nil {
		return receipt, err
	}
	receipt = authority.Receipt{Cursor: authority.Cursor(cursor), Revision: revision(s.identity, uint64(cursor))}
	receipt.Receipts, _, err = jsonColumn("commits.receipts", receipts)
	return receipt, err
}

// Receipts looks many operations up by the same index in one statement. It answers for
// those that it finds so; about another one Receipt has the word.
func (v *view) Receipts(ctx context.Context, operationIDs []string) (map[string]authority.Receipt, error) {
	found := make(map[string]authority.Receipt, len(operationIDs))
	err := v.read(ctx, func(in *session) error {
		if in == nil {
			return nil
		}
		return in.provedReceipts(operationIDs, found)
	})
	return found, v.store.answer("receipt", err, unreadable)
}

func (s *session) provedReceipts(operationIDs []string, found map[string]authority.Receipt) error {
	return s.each(func(rows *sql.Rows) error {
		var id string
		var cursor int64
		var receipts any
		if err := rows.Scan(&id, &cursor, &receipts); err != nil {
			return err
		}
		text, _, err := jsonColumn("commits.receipts", receipts)
		found[id] = authority.Receipt{Cursor: authority.Cursor(cursor), Revision: revision(s.identity, uint64(cursor)), Receipts: text}
		return err
	}, "SELECT c.operation_id, c.cursor, c.receipts FROM json_each(?) AS asked CROSS JOIN commits AS c ON c.operation_id = asked.value",
		textOf(canonical.ListOfTexts(operationIDs)))
}

// Scan goes on from the page before, or rebuilds from the covering checkpoint. The
// audit proved the rows, and that there are more.
func (v *view) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	return reply(ctx, v.store, "scan", v.read, func(in *session) (authority.Page, error) {
		return v.page(ctx, in, after, limit)
	})
}

func (v *view) page(ctx context.Context, in *session, after authority.Cursor, limit int) (authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(v.head.cursor))
	if err != nil || b.Length() == 0 {
		return b.Page(nil), err
	}
	var rows []authority.Transaction
	first, wanted := uint64(b.First), uint64(b.Last)
	p, from, err := v.replayer(in, first)
	if err != nil {
		return authority.Page{}, err
	}
	err = in.records(ctx, from, wanted, func(r record) error {
		if r.cursor != p.cursor { // a replayer on a checkpoint has the row's state already
			if err := p.replay(r); err != nil {
				return err
			}
			p.cursor, p.digest = r.cursor, r.state
		}
		if r.cursor < first { // its state is not wanted as text
			return nil
		}
		// The text is the caller's. It is hardly longer than the one before.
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
	v.behind = p
	return b.Page(rows), nil
}

// Outline reads the rows as they are stored: the states of most are not, but the digests of all.
func (v *view) Outline(ctx context.Context, after authority.Cursor, limit int) (page authority.Page, states []authority.Digest, err error) {
	page, err = reply(ctx, v.store, "scan", v.read, func(in *session) (authority.Page, error) {
		b, err := authority.BoundsOf(after, limit, authority.Cursor(v.head.cursor))
		if err != nil || b.Length() == 0 {
			return b.Page(nil), err
		}
		var rows []authority.Transaction
		err = in.records(ctx, uint64(b.First), uint64(b.Last), func(r record) error {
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

// replayer is one that leads to a row, and the row to go on with. It stands on the row
// before, or on the checkpoint that covers it, which is then continued. The view forgets
// it meanwhile: one that failed is not used again.
func (v *view) replayer(in *session, to uint64) (p *replayer, from uint64, err error) {
	p = v.behind
	if v.behind = nil; p != nil && p.cursor == to-1 {
		return p, to, nil
	}
	start := covering(to)
	projection, digest, _, err := in.checkpoint(start)
	if err != nil {
		return nil, 0, err
	}
	p = &replayer{}
	return p, start, p.stand(start, digest, projection)
}

// Operations lists every operation id in cursor order.
func (v *view) Operations(ctx context.Context) ([]string, error) {
	return reply(ctx, v.store, "scan", v.read, func(in *session) ([]string, error) {
		if in == nil {
			return nil, nil
		}
		return in.operations(v.head.cursor)
	})
}

func (s *session) operations(count uint64) (ids []string, err error) {
	ids = make([]string, 0, count)
	err = s.each(func(rows *sql.Rows) error {
		var id string
		err := rows.Scan(&id)
		ids = append(ids, id)
		return err
	}, "SELECT operation_id FROM commits ORDER BY cursor")
	return ids, err
}
