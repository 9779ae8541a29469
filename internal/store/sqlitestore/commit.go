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
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// capacity is the largest canonical request LoopX's SQLite store takes, in bytes,
// the expected revision included.
const capacity = 16 << 20

var revisionText = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^sqlite:[0-9a-f]{32}:[1-9][0-9]{0,18}$`) })

// revisionShape is the revision syntax that LoopX's SQLite store accepts.
var revisionShape = &authority.RevisionShape{
	Fits:    func(revision string) bool { return revisionText().MatchString(revision) },
	Refusal: "expected revision is not one of a SQLite store",
}

// Commit appends one transaction. It runs its checks in LoopX's order: request, size, history, revision, operation
// id. A repeated operation id is a conflict, whatever the request contains. ClassAmbiguous means that COMMIT
// itself failed.
func (s *Store) Commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	var applied authority.Applied
	offered, err := normalizeRequest(request)
	if err == nil {
		err = s.withWriteTransaction(ctx, "commit", func(in *session) (err error) {
			applied, err = in.appendCommit(offered)
			return err
		})
	}
	if err != nil {
		return authority.Applied{}, s.wrapError("commit", err, writeFailure)
	}
	return applied, nil
}

// CheckCommit runs the checks of Commit without writing. For a fenced database it returns the error that the write
// would get.
func (s *Store) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	offered, err := normalizeRequest(request)
	if err == nil {
		err = s.withReadTransaction(ctx, func(in *session) error { return s.checkCommitRequest(in, offered) })
	}
	return s.wrapError("commit", err, writeFailure)
}

func (s *Store) checkCommitRequest(in *session, offered authority.Offer) error {
	if in == nil {
		return missingStoreError()
	}
	if err := checkOwnDatabase(in); err != nil {
		return err
	}
	if _, err := in.checkConflicts(offered); err != nil {
		return err
	}
	id, err := in.readFence()
	if err == nil && id != "" {
		err = newDraft(authority.ClassFailed, authority.ReasonTransactionFailed, sentenceTransaction).
			Because(fmt.Errorf("%s%s", authority.FenceMessage, id))
	}
	return err
}

// withWriteTransaction runs work in a write transaction on the store's writer session.
func (s *Store) withWriteTransaction(ctx context.Context, label string, work func(*session) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fs.ErrClosed
	}
	if s.options.Mode != ReadWrite {
		return authority.ReadOnly()
	}
	if err := s.ensureWriter(ctx); err != nil {
		return err
	}
	in := s.writer
	err := in.inWriteTransaction(ctx, label, func() error { return work(in) })
	if _, reason := authority.DraftReason(err); reason == authority.ReasonOutcomeUnknown {
		return errors.Join(err, s.closeConnections()) // the next call reopens the database
	}
	return err
}

// normalizeRequest brings a request into canonical form or refuses it, before any I/O.
func normalizeRequest(r authority.CommitRequest) (o authority.Offer, err error) {
	if err := checkWritableID(r.OperationID); err != nil {
		return o, err
	}
	if o, err = authority.OfferOf(r, revisionShape); err != nil {
		return o, err
	}
	return o, checkCapacity(requestSize(o), r.OperationID)
}

// checkWritableID refuses the ids that LoopX refuses, and also ids with a lone surrogate. LoopX stores such a
// surrogate as U+FFFD but hashes the original; it reports success, and then cannot read its store any more.
func checkWritableID(id string) error {
	if !canonical.ValidID(id) {
		return authority.InvalidCommit("operation_id", id, "must be a non-empty trimmed string")
	}
	if !utf8.ValidString(id) {
		return authority.InvalidCommit("operation_id", id, "holds a lone surrogate, which SQLite cannot keep")
	}
	return nil
}

func checkCapacity(size int, operation string) error {
	if size > capacity {
		return newDraft(authority.ClassFailed, authority.ReasonCapacity,
			fmt.Sprintf("the canonical request has %d bytes, more than %d", size, capacity)).Operation(operation)
	}
	return nil
}

// requestSize returns the length of the canonical request, including its expected revision.
func requestSize(o authority.Offer) int {
	expected := len("null")
	if o.Expected != "" {
		expected = len(`""`) + len(o.Expected)
	}
	return authority.CommitSize(o.OperationID, o.Events, o.Projection, o.Receipts) +
		len(`"expected_provider_revision":,`) + expected
}

// checkConflicts verifies the head, and checks the offer's revision and operation id against the database.
func (s *session) checkConflicts(o authority.Offer) (headState, error) {
	e, err := s.verifyHead()
	if err != nil {
		return e, err
	}
	now := e.toApplied(s.identity)
	if err := o.Meets(now, 0); err != nil {
		return e, err
	}
	known, err := s.findOperation(o.OperationID)
	if err != nil {
		return e, err
	}
	return e, o.Meets(now, authority.Cursor(known))
}

// appendCommit checks the offer and writes it. It must run in a write transaction.
func (s *session) appendCommit(o authority.Offer) (authority.Applied, error) {
	e, err := s.checkConflicts(o)
	if err != nil {
		return authority.Applied{}, err
	}
	d, err := newDeltaBuilder(e.projection, e.digest)
	if err != nil {
		return authority.Applied{}, err
	}
	row := newRow(s.identity, e.cursor+1, o.OperationID, o.Events, o.Projection, o.Receipts)
	if err := d.setDeltaAndDigests(row); err != nil {
		return authority.Applied{}, err
	}
	if err := s.insertRow(row); err != nil {
		return authority.Applied{}, err
	}
	if err := s.updateHead(row); err != nil {
		return authority.Applied{}, err
	}
	s.rows = row.cursor // session.commit invalidates this count if COMMIT fails
	return authority.Applied{Cursor: authority.Cursor(row.cursor), Revision: revisionAt(s.identity, row.cursor)}, nil
}

// emptyState is what the first delta starts from.
var emptyState = []byte("{}")

// pendingRow is a row that is about to be inserted.
type pendingRow struct {
	request
	stateDigest authority.Digest // computed if zero
	parent      string           // state digest of the row before, empty for the first
	delta       []byte
	commit      authority.Digest
}

func newRow(id authority.Identity, cursor uint64, operation string, events, projection, receipts []byte) *pendingRow {
	return &pendingRow{request: request{id, cursor, operation, events, projection, receipts}}
}

// deltaBuilder computes the delta and the digests of each row, in cursor order.
type deltaBuilder struct {
	before []byte           // the projection the next row starts from
	parent string           // its digest, empty for the first row
	tree   *canonical.State // the same projection, rebuilt from the stored deltas
	text   []byte           // buffer for printing tree
}

// newDeltaBuilder starts after the given state; digest is empty at the beginning of a history. state must not
// change while the builder is in use.
func newDeltaBuilder(state []byte, digest string) (*deltaBuilder, error) {
	if digest == "" {
		state = emptyState
	}
	tree, err := canonical.NewState(state)
	return &deltaBuilder{before: state, parent: digest, tree: tree}, err
}

// setDeltaAndDigests sets the row's delta, parent and digests. Like LoopX, it applies the delta from the text that will be
// stored, and fails if that does not produce the new state.
func (d *deltaBuilder) setDeltaAndDigests(n *pendingRow) error {
	delta, err := canonical.Diff(d.before, n.projection)
	if err != nil {
		return violation("SQLite authority delta cannot be built").At(n.cursor).Operation(n.operation).Because(err)
	}
	n.delta = delta.AppendBuilt(n.delta[:0]) // safe to reuse, because tree keeps only ParseDelta's copy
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

// insertRow inserts the row, and its checkpoint if one is due at this cursor.
func (s *session) insertRow(n *pendingRow) error {
	var parent any
	if n.parent != "" {
		parent = n.parent
	}
	state := n.stateDigest.String()
	err := s.exec("INSERT INTO commits ("+commitColumns+") VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		int64(n.cursor), n.operation, n.commit.String(), state, parent,
		textOf(n.delta), textOf(n.events), textOf(n.receipts))
	if err != nil || checkpointFor(n.cursor) != n.cursor {
		return err
	}
	return s.exec("INSERT INTO checkpoints (cursor, projection, projection_digest) VALUES (?, ?, ?)",
		int64(n.cursor), textOf(n.projection), state)
}

// updateHead writes the row's state to the head table.
func (s *session) updateHead(n *pendingRow) error {
	return s.exec(`INSERT INTO head (singleton, cursor, projection, state_digest) VALUES (1, ?, ?, ?)
		ON CONFLICT (singleton) DO UPDATE SET
		cursor = excluded.cursor, projection = excluded.projection, state_digest = excluded.state_digest`,
		int64(n.cursor), textOf(n.projection), n.stateDigest.String())
}
