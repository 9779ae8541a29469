package pgstore

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
)

// A commit that waits for a synchronous standby becomes visible if its session is ended, or the primary restarts. So a
// commit that is only visible must not be acknowledged: a failover could still lose it.

// commitID identifies a commit. After a failover, a revision alone may stand for another one.
type commitID struct {
	operation string
	revision  authority.Revision
}

var errCommitGone = errors.New("the server no longer has the commit that it showed, as after a failover")

// recordReplicated spares the receipt that follows an ordinary write a second transaction.
func (s *Store) recordReplicated(commit commitID) {
	s.runner.replicated.Store(goalKey{s.runner.tenant, s.runner.goal}, commit)
}

// awaitStandby returns once the synchronous standby has a visible commit. Locking a row writes to the write-ahead log,
// so this COMMIT waits for the standby, which receives that log in order.
func (s *Store) awaitStandby(ctx context.Context, commit commitID) error {
	if known, _ := s.runner.replicated.Load(goalKey{s.runner.tenant, s.runner.goal}); known == commit {
		return nil
	}
	err := s.runner.withWriteTx(ctx, writeTx, "await standby", func(ctx context.Context, in *session) error {
		in.queueHeadRow("NULL::text", string(withHeadLock))
		found, err := in.readReceipt(ctx, commit.operation) // another server may have answered
		if class, _ := authority.DraftReason(err); class == authority.ClassMissing {
			return errCommitGone
		}
		if err == nil && found.Revision != commit.revision {
			return errCommitGone
		}
		return err
	})
	if err == nil {
		s.recordReplicated(commit)
	}
	return err
}
