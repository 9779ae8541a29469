package nokvstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// CheckCommit makes the same checks as Commit against the current document, without writing.
func (s *Store) CheckCommit(ctx context.Context, request authority.CommitRequest) error {
	_, err := s.prepareCommit(ctx, request)
	return s.wrapError("commit", err)
}

// prepareCommit returns the history that committing the request would produce.
func (s *Store) prepareCommit(ctx context.Context, request authority.CommitRequest) (*history, error) {
	if _, err := authority.OfferOf(request, nil); err != nil {
		return nil, err
	}
	h, err := s.loadHistory(ctx)
	if err != nil {
		return nil, err
	}
	return h.withRequestAppended(request)
}

// withRequestAppended returns the history with the request's transaction appended, encoded and verified as a read
// would verify it.
func (h *history) withRequestAppended(request authority.CommitRequest) (*history, error) {
	offer, err := authority.OfferOf(request, nil)
	if err != nil {
		return nil, err
	}
	if err := offer.Meets(h.lastApplied(), h.operations[offer.OperationID]); err != nil {
		return nil, err
	}
	return h.withTransactionAppended(authority.Transaction{OperationID: offer.OperationID, Events: offer.Events, Projection: offer.Projection, Receipts: offer.Receipts})
}

func (h *history) withTransactionAppended(t authority.Transaction) (*history, error) {
	t.Cursor = authority.Cursor(len(h.rows) + 1)
	t.Revision = h.revision(h.lastApplied().Revision, t)
	rows := append(h.rows[:len(h.rows):len(h.rows)], authority.Row{Transaction: t})
	if length := h.documentLength(rows); length > authority.NoKVLimit {
		return nil, capacityError(t, length)
	}
	next, err := h.verifyDocument(h.encodeDocument(rows), int64(t.Cursor))
	if _, deep := errors.AsType[*canonical.DepthError](err); deep {
		return nil, authority.InvalidCommit("next_projection", t.OperationID, "is nested deeper than LoopX reads back").Because(err)
	}
	return next, err
}

// capacityError is the refusal of a transaction that would make the document too large.
func capacityError(t authority.Transaction, length int) error {
	return refuse(authority.ClassFailed, authority.ReasonCapacity,
		"the Goal's document would have "+strconv.Itoa(length)+" bytes, and LoopX takes "+strconv.Itoa(authority.NoKVLimit)).At(uint64(t.Cursor)).Operation(t.OperationID)
}

// Commit publishes the document with one more transaction, and reads it back to determine the result.
// Once the publish has begun, Commit does so even if ctx is canceled.
func (s *Store) Commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	applied, err := s.commit(ctx, request)
	return applied, s.wrapError("commit", err)
}

func (s *Store) commit(ctx context.Context, request authority.CommitRequest) (authority.Applied, error) {
	if !s.options.Write {
		return authority.Applied{}, authority.ReadOnly()
	}
	next, err := s.prepareCommit(ctx, request)
	if err != nil {
		return authority.Applied{}, err
	}
	ctx = context.WithoutCancel(ctx)
	outcome := s.publish(ctx, next.identity, int64(len(next.rows)-1), next.text)
	if class, _ := authority.DraftReason(outcome); class == authority.ClassFailed {
		return authority.Applied{}, outcome
	}
	return s.confirmCommit(ctx, next, outcome)
}

// publish replaces the document that has the given generation, or creates it if generation is 0. It
// returns the child's unconfirmed result: nil if applied, ClassFailed if nothing was written, and
// ClassAmbiguous otherwise.
func (s *Store) publish(ctx context.Context, identity authority.Identity, generation int64, text []byte) error {
	p := publishFields{Incarnation: string(identity[len(identity)-32:]), Bytes: text, OperationID: randomID(), RevisionID: randomID()}
	if generation > 0 {
		p.Expected = &generation
	}
	r, err := s.call(ctx, request{Operation: "cas_publish_blob", Workbench: s.options.Workbench, Path: s.path, publishFields: &p})
	class, reason := authority.DraftReason(err)
	switch {
	case reason == ReasonTransport:
		return refuse(authority.ClassAmbiguous, ReasonTransportLost, "the NoKV program exited while it published").Because(errors.Unwrap(err))
	case class == authority.ClassUnavailable: // the child had to be started first, and published nothing
		return refuse(authority.ClassFailed, reason, "").Because(err)
	case err != nil || r.Status == "applied":
		return err
	}
	return refuse(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, "NoKV refused to replace the document") // conflict
}

// randomID returns a new id for one attempt. The ids of a failed attempt cannot be reused.
func randomID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // it never fails: crypto/rand documents that it ends the program instead
	return hex.EncodeToString(id[:])
}

// confirmCommit reads the current document to find out whether the last transaction of next was committed.
func (s *Store) confirmCommit(ctx context.Context, next *history, outcome error) (authority.Applied, error) {
	s.cacheHistory(next)
	mine := next.rows[len(next.rows)-1].Transaction
	offer := authority.Offer{OperationID: mine.OperationID, Events: mine.Events, Projection: mine.Projection, Receipts: mine.Receipts}
	stands, err := s.loadHistory(ctx)
	if class, _ := authority.DraftReason(err); class == authority.ClassUnavailable {
		return authority.Applied{}, ambiguousError(outcome)
	}
	if err != nil {
		return authority.Applied{}, err
	}
	at, there := stands.operations[mine.OperationID]
	switch {
	case there && offer.IsIn(stands.rows[at-1].Transaction):
		return authority.Applied{Cursor: at, Revision: stands.rows[at-1].Revision}, nil
	case there:
		return authority.Applied{}, authority.Conflict(authority.ReasonOperationExists, mine.OperationID, stands.lastApplied()).At(uint64(at))
	case len(stands.rows) >= len(next.rows):
		return authority.Applied{}, authority.Conflict(authority.ReasonRevisionMismatch, mine.OperationID, stands.lastApplied())
	}
	return authority.Applied{}, ambiguousError(outcome) // a delayed publish may still take effect
}

func ambiguousError(outcome error) error {
	if outcome == nil {
		return refuse(authority.ClassAmbiguous, ReasonUnproved, "NoKV called the publish applied, and the document does not show it")
	}
	return outcome
}

// isNextGeneration reports whether the blob has exactly this text and the generation after+1.
func (b blob) isNextGeneration(text []byte, after int64) bool {
	return b.generation == after+1 && bytes.Equal(b.text, text)
}
