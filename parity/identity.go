package parity

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// checkReusedOperationIDs checks that each store reports a conflict when its first, middle and last operation ids
// are reused with other content. It uses CheckCommit, which decides as a commit would but writes nothing.
// For arms with a Digest, the check source_untouched verifies that nothing was written.
func (c *comparison) checkReusedOperationIDs(ctx context.Context) {
	asked := 0
	for _, s := range c.withHistory {
		if c.incomplete {
			break
		}
		if s.CheckCommit == nil {
			c.addNote(CheckIdentity, fmt.Sprintf("arm %s has no store to offer a commit to", s.Name))
			continue
		}
		asked++
		for _, after := range slices.Compact([]authority.Cursor{0, s.end / 2, s.end - 1}) {
			c.checkReusedOperationID(ctx, s, after)
		}
	}
	if asked == 0 {
		c.skip(CheckIdentity, "no arm could be asked")
	}
}

func (c *comparison) checkReusedOperationID(ctx context.Context, s *armState, after authority.Cursor) {
	id, err := s.operationAfter(ctx, after)
	if c.recordReadError(CheckIdentity, s, err) || id == "" {
		return
	}
	c.checks[CheckIdentity].Compared++
	err = s.CheckCommit(ctx, authority.CommitRequest{
		Expected:    s.latest.Revision,
		OperationID: id,
		Events:      []byte("[]"),
		Receipts:    []byte("[]"),
		Projection:  []byte(`{"loopx_migrate_parity_probe":true}`),
	})
	if s.isExpectedConflict(err) {
		return
	}
	if err != nil && !errors.Is(err, authority.ErrConflict) {
		// Any other error, as from a store that is open read-only, leaves the check undecided.
		undecided := Difference{
			Code:        "known_id_not_judged",
			Cursor:      after + 1,
			OperationID: id,
		}
		c.recordFailure(CheckIdentity, s, undecided, err)
		return
	}
	c.recordDifference(CheckIdentity, Difference{
		Code:        "known_id_not_refused",
		Arm:         s.Name,
		Cursor:      after + 1,
		OperationID: id,
		Values:      map[string]string{s.Name: errorCode(err)},
	})
}

// operationAfter returns the operation id of the row after a cursor, or "" if there is none. It saves a
// round trip if the view has cached its last operation id.
func (s *armState) operationAfter(ctx context.Context, after authority.Cursor) (string, error) {
	if view, ok := s.View.(driver.LastOperationReader); ok && after+1 == s.end {
		return view.LastOperation(), nil
	}
	page, err := s.View.Scan(ctx, after, 1)
	if err != nil || len(page.Transactions) == 0 {
		return "", err
	}
	return page.Transactions[0].OperationID, nil
}

// isExpectedConflict reports whether err is a correct refusal of a reused operation id: a conflict on that
// id, or on the revision if the store has taken commits since the view was opened.
func (s *armState) isExpectedConflict(err error) bool {
	var refusal *authority.Error
	if !errors.As(err, &refusal) || refusal.Class != authority.ClassConflict {
		return false
	}
	return refusal.Reason == authority.ReasonOperationExists ||
		refusal.Reason == authority.ReasonRevisionMismatch && refusal.Current.Cursor > s.end
}

// recordArmDigests hashes the arms that have a Digest, so that checkArmDigestsUnchanged can verify that the
// comparison did not change them.
func (c *comparison) recordArmDigests(ctx context.Context) {
	for s, digest := range c.hashArms(ctx, func(s *armState) bool { return s.digestBefore.IsZero() }) {
		s.digestBefore = digest
	}
}

func (c *comparison) checkArmDigestsUnchanged(ctx context.Context) {
	check := c.checks[CheckSourceUntouched]
	for s, after := range c.hashArms(ctx, func(s *armState) bool { return !s.digestBefore.IsZero() }) {
		check.Compared++
		if after != s.digestBefore {
			c.recordDifference(CheckSourceUntouched, Difference{
				Code:   "arm_changed",
				Arm:    s.Name,
				Values: map[string]string{"before": s.digestBefore.String(), "after": after.String()},
			})
		}
	}
	if check.Compared == 0 {
		c.skip(CheckSourceUntouched, "no arm gave a digest of what it keeps")
	}
}

// hashArms computes the digests of the wanted arms concurrently. It yields those that could be read, in the
// order of the arms.
func (c *comparison) hashArms(ctx context.Context, wanted func(*armState) bool) iter.Seq2[*armState, authority.Digest] {
	digests := make([]authority.Digest, len(c.sides))
	errs := make([]error, len(c.sides))
	var hashing sync.WaitGroup
	for i, s := range c.sides {
		if s.Digest != nil && wanted(s) {
			hashing.Go(func() { digests[i], errs[i] = s.Digest(ctx) })
		}
	}
	hashing.Wait()
	return func(yield func(*armState, authority.Digest) bool) {
		for i, s := range c.sides {
			if s.Digest == nil || !wanted(s) || c.recordReadError(CheckSourceUntouched, s, errs[i]) {
				continue
			}
			if !yield(s, digests[i]) {
				return
			}
		}
	}
}
