package parity

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
)

// offerKnownIDs offers the first, the middle and the last operation id again
// with other content. Each store must call it a conflict. CheckCommit decides as
// a commit would and writes nothing; that nothing was written is proved by the
// digests of check source_untouched where the arm has one.
func (c *comparison) offerKnownIDs(ctx context.Context) {
	asked := 0
	for _, s := range c.journals {
		if c.broken {
			break
		}
		if s.CheckCommit == nil {
			c.note(CheckIdentity, fmt.Sprintf("arm %s has no store to offer a commit to", s.Name))
			continue
		}
		asked++
		for _, after := range slices.Compact([]authority.Cursor{0, s.end / 2, s.end - 1}) {
			c.offerKnownID(ctx, s, after)
		}
	}
	if asked == 0 {
		c.skip(CheckIdentity, "no arm could be asked")
	}
}

func (c *comparison) offerKnownID(ctx context.Context, s *side, after authority.Cursor) {
	id, err := s.operationAfter(ctx, after)
	if c.unread(CheckIdentity, s, err) || id == "" {
		return
	}
	c.checks[CheckIdentity].Compared++
	err = s.CheckCommit(ctx, authority.CommitRequest{Expected: s.tip.Revision, OperationID: id,
		Events: []byte("[]"), Receipts: []byte("[]"), Projection: []byte(`{"loopx_migrate_parity_probe":true}`)})
	if s.refusesKnown(err) {
		return
	}
	if err != nil && !errors.Is(err, authority.ErrConflict) {
		// A store that answers neither yes nor conflict, such as one opened for reading, has proved nothing.
		c.failed(CheckIdentity, s, Difference{Code: "known_id_not_judged", Cursor: after + 1, OperationID: id}, err)
		return
	}
	c.differs(CheckIdentity, Difference{Code: "known_id_not_refused", Arm: s.Name, Cursor: after + 1, OperationID: id,
		Values: map[string]string{s.Name: answerOf(err)}})
}

// operationAfter is the id of the row after a cursor, empty for none. A view that remembers the last one saves a
// round trip.
func (s *side) operationAfter(ctx context.Context, after authority.Cursor) (string, error) {
	if view, ok := s.View.(interface{ LastOperation() string }); ok && after+1 == s.end {
		return view.LastOperation(), nil
	}
	page, err := s.View.Scan(ctx, after, 1)
	if err != nil || len(page.Transactions) == 0 {
		return "", err
	}
	return page.Transactions[0].OperationID, nil
}

// refusesKnown: the conflict is of the operation id, or of the revision on a
// store that has gone on since the view was made.
func (s *side) refusesKnown(err error) bool {
	var refusal *authority.Error
	if !errors.As(err, &refusal) || refusal.Class != authority.ClassConflict {
		return false
	}
	return refusal.Reason == authority.ReasonOperationExists ||
		refusal.Reason == authority.ReasonRevisionMismatch && refusal.Current.Cursor > s.end
}

// hashBefore and hashAfter prove that the comparison changed nothing on the arms
// that gave a Digest.

func (c *comparison) hashBefore(ctx context.Context) {
	for s, digest := range c.hashed(ctx, func(s *side) bool { return s.before.IsZero() }) {
		s.before = digest
	}
}

func (c *comparison) hashAfter(ctx context.Context) {
	check := c.checks[CheckSourceUntouched]
	for s, after := range c.hashed(ctx, func(s *side) bool { return !s.before.IsZero() }) {
		check.Compared++
		if after != s.before {
			c.differs(CheckSourceUntouched, Difference{Code: "arm_changed", Arm: s.Name,
				Values: map[string]string{"before": s.before.String(), "after": after.String()}})
		}
	}
	if check.Compared == 0 {
		c.skip(CheckSourceUntouched, "no arm gave a digest of what it keeps")
	}
}

// hashed takes the digests of the arms that are wanted, side by side, and yields
// those that could be read, in the order of the arms.
func (c *comparison) hashed(ctx context.Context, wanted func(*side) bool) iter.Seq2[*side, authority.Digest] {
	digests, errs := make([]authority.Digest, len(c.sides)), make([]error, len(c.sides))
	var hashing sync.WaitGroup
	for i, s := range c.sides {
		if s.Digest != nil && wanted(s) {
			hashing.Go(func() { digests[i], errs[i] = s.Digest(ctx) })
		}
	}
	hashing.Wait()
	return func(yield func(*side, authority.Digest) bool) {
		for i, s := range c.sides {
			if s.Digest == nil || !wanted(s) || c.unread(CheckSourceUntouched, s, errs[i]) {
				continue
			}
			if !yield(s, digests[i]) {
				return
			}
		}
	}
}
