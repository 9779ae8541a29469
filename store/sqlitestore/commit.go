package sqlitestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"sync"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// capacity is the largest canonical request LoopX's SQLite store takes, in bytes,
// the expected revision included.
const capacity = 16 << 20

var revisionText = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^sqlite:[0-9a-f]{32}:[1-9][0-9]{0,18}$`) })

// revisionShape is what LoopX's SQLite store takes for a revision at all.
var revisionShape = &authority.RevisionShape{
	Fits:    func(revision string) bool { return revisionText().MatchString(revision) },
	Refusal: "expected revision is not one of a SQLite store",
}

// Commit appends one transaction. The order of its refusals is LoopX's: request, size,
// history, revision, operation id. A repeated operation id is a conflict, whatever it
// carries. ClassAmbiguous means that COMMIT itself failed.
func (s *Store) Commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	var applied authority.Applied
	offered, err := normalize(request)
	if err == nil {
		err = s.write(ctx, "commit", func(in *session) (err error) {
			applied, err = in.append(offered)
			return err
		})
	}
	if err != nil {
		return authority.Applied{}, s.answer("commit", err, unwritten)
	}
	return applied, nil
}

// CheckCommit decides as Commit does, reading only. Under a fence it answers what the
// write would.
func (s *Store) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	offered, err := normalize(request)
	if err == nil {
		err = s.read(ctx, func(in *session) error { return s.check(in, offered) })
	}
	return s.answer("commit", err, unwritten)
}

func (s *Store) check(in *session, offered authority.Offer) error {
	if in == nil {
		return missing()
	}
	if err := ours(in); err != nil {
		return err
	}
	if _, err := in.decide(offered); err != nil {
		return err
	}
	id, err := in.fence()
	if err == nil && id != "" {
		err = refuse(authority.ClassFailed, authority.ReasonTransactionFailed, sentenceTransaction).
			Because(fmt.Errorf("%s%s", authority.FenceMessage, id))
	}
	return err
}

// write runs work in a write transaction on the store's own writing session.
func (s *Store) write(ctx context.Context, label string, work func(*session) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fs.ErrClosed
	}
	if s.options.Mode != ReadWrite {
		return authority.ReadOnly()
	}
	if err := s.ensure(ctx); err != nil {
		return err
	}
	in := s.writer
	err := in.writing(ctx, label, func() error { return work(in) })
	if _, reason := authority.DraftReason(err); reason == authority.ReasonOutcomeUnknown {
		return errors.Join(err, s.drop()) // the next verb looks at the file afresh
	}
	return err
}

// normalize brings a request into canonical form or refuses it, before any I/O.
func normalize(r authority.CommitRequest) (o authority.Offer, err error) {
	if err := writableID(r.OperationID); err != nil {
		return o, err
	}
	if o, err = authority.OfferOf(r, revisionShape); err != nil {
		return o, err
	}
	return o, fits(sizeOf(o), r.OperationID)
}

// writableID refuses ids that LoopX refuses, and ids with a lone surrogate: LoopX
// binds such an id as U+FFFD while its digest uses the surrogate, says "applied", and
// cannot read its store from then on.
func writableID(id string) error {
	if !canonical.ValidID(id) {
		return authority.InvalidCommit("operation_id", id, "must be a non-empty trimmed string")
	}
	if !utf8.ValidString(id) {
		return authority.InvalidCommit("operation_id", id, "holds a lone surrogate, which SQLite cannot keep")
	}
	return nil
}

func fits(size int, operation string) error {
	if size > capacity {
		return refuse(authority.ClassFailed, authority.ReasonCapacity,
			fmt.Sprintf("the canonical request has %d bytes, more than %d", size, capacity)).Operation(operation)
	}
	return nil
}

// sizeOf is the length of the canonical request, with the revision that was expected.
func sizeOf(o authority.Offer) int {
	expected := len("null")
	if o.Expected != "" {
		expected = len(`""`) + len(o.Expected)
	}
	return authority.CommitSize(o.OperationID, o.Events, o.Projection, o.Receipts) +
		len(`"expected_provider_revision":,`) + expected
}

// decide proves the head and compares the offer with it.
func (s *session) decide(o authority.Offer) (ending, error) {
	e, err := s.ending()
	if err != nil {
		return e, err
	}
	now := e.applied(s.identity)
	if err := o.Meets(now, 0); err != nil {
		return e, err
	}
	known, err := s.find(o.OperationID)
	if err != nil {
		return e, err
	}
	return e, o.Meets(now, authority.Cursor(known))
}

// append decides and writes, inside a write transaction.
func (s *session) append(o authority.Offer) (authority.Applied, error) {
	e, err := s.decide(o)
	if err != nil {
		return authority.Applied{}, err
	}
	d, err := newDeriver(e.projection, e.digest)
	if err != nil {
		return authority.Applied{}, err
	}
	row := newRow(s.identity, e.cursor+1, o.OperationID, o.Events, o.Projection, o.Receipts)
	if err := d.derive(row); err != nil {
		return authority.Applied{}, err
	}
	if err := s.insert(row); err != nil {
		return authority.Applied{}, err
	}
	if err := s.moveHead(row); err != nil {
		return authority.Applied{}, err
	}
	s.rows = row.cursor // should COMMIT fail, writing forgets it
	return authority.Applied{Cursor: authority.Cursor(row.cursor), Revision: revision(s.identity, row.cursor)}, nil
}

// emptyState is what the first delta starts from.
var emptyState = []byte("{}")

// newCommit is a row to be written.
type newCommit struct {
	request
	stateDigest authority.Digest // computed when it is not known
	parent      string           // state digest of the row before, empty for the first
	delta       []byte
	commit      authority.Digest
}

func newRow(id authority.Identity, cursor uint64, operation string, events, projection, receipts []byte) *newCommit {
	return &newCommit{request: request{id, cursor, operation, events, projection, receipts}}
}

// deriver computes deltas and commit digests of rows in order.
type deriver struct {
	before []byte           // the projection the next row starts from
	parent string           // its digest, empty for the first row
	tree   *canonical.State // the same projection, as the stored deltas make it
	text   []byte           // a buffer for it
}

// newDeriver starts behind a state; digest is empty at the beginning of a history. The
// text must not change while the deriver is in use.
func newDeriver(state []byte, digest string) (*deriver, error) {
	if digest == "" {
		state = emptyState
	}
	tree, err := canonical.NewState(state)
	return &deriver{before: state, parent: digest, tree: tree}, err
}

// derive fills in what follows from the row before. The delta is replayed from the text
// that will be stored, as LoopX does: one that does not make the new state is refused.
func (d *deriver) derive(n *newCommit) error {
	delta, err := canonical.Diff(d.before, n.projection)
	if err != nil {
		return violation("SQLite authority delta cannot be built").At(n.cursor).Operation(n.operation).Because(err)
	}
	n.delta = delta.AppendBuilt(n.delta[:0]) // the tree refers to ParseDelta's copy
	stored, err := canonical.ParseDelta(n.delta)
	if err == nil {
		err = d.tree.Apply(stored)
	}
	d.text = d.tree.AppendTo(d.text[:0])
	if err != nil || !bytes.Equal(d.text, n.projection) {
		return violation("SQLite authority delta does not reconstruct its commit").
			Field("commits.delta").At(n.cursor).Operation(n.operation).Because(err)
	}
	if n.stateDigest.IsZero() {
		n.stateDigest = authority.DigestOf(n.projection)
	}
	n.parent, n.commit = d.parent, n.digest()
	d.before, d.parent = n.projection, n.stateDigest.String()
	return nil
}

// insert writes the row and, on the grid, its checkpoint.
func (s *session) insert(n *newCommit) error {
	var parent any
	if n.parent != "" {
		parent = n.parent
	}
	state := n.stateDigest.String()
	err := s.exec("INSERT INTO commits ("+commitColumns+") VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		int64(n.cursor), n.operation, n.commit.String(), state, parent,
		textOf(n.delta), textOf(n.events), textOf(n.receipts))
	if err != nil || covering(n.cursor) != n.cursor {
		return err
	}
	return s.exec("INSERT INTO checkpoints (cursor, projection, projection_digest) VALUES (?, ?, ?)",
		int64(n.cursor), textOf(n.projection), state)
}

// moveHead makes the row the head.
func (s *session) moveHead(n *newCommit) error {
	return s.exec(`INSERT INTO head (singleton, cursor, projection, state_digest) VALUES (1, ?, ?, ?)
		ON CONFLICT (singleton) DO UPDATE SET
		cursor = excluded.cursor, projection = excluded.projection, state_digest = excluded.state_digest`,
		int64(n.cursor), textOf(n.projection), n.stateDigest.String())
}
