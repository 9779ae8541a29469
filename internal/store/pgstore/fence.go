package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// FenceState is the state of a Goal's fence row.
type FenceState string

// The states of a fence row. A Goal without one is FenceOpen.
const (
	FenceOpen      FenceState = "open"      // any role with the privileges can write
	FenceEngaged   FenceState = "fenced"    // every write fails with the fence id
	FenceCandidate FenceState = "candidate" // only the importer that gives the candidate's id can write
)

// Standing is the content of a Goal's fence row.
type Standing struct {
	State FenceState
	ID    string // of the fence or candidate, empty when open
}

// Standing reads the Goal's fence row. If this tool's objects are not installed, the state is FenceOpen.
func (s *Store) Standing(ctx context.Context) (Standing, error) {
	now := Standing{State: FenceOpen}
	err := s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) (err error) {
		now, err = in.readFenceRow(ctx)
		return err
	})
	return now, s.wrapError("fence", err, defaultReadError)
}

// Fence returns the id of the Goal's fence, if one is engaged. A candidate does not count as a fence.
func (s *Store) Fence(ctx context.Context) (fenceID string, engaged bool, err error) {
	now, err := s.Standing(ctx)
	if err != nil || now.State != FenceEngaged {
		return "", false, err
	}
	return now.ID, true, nil
}

func (s *session) readFenceRow(ctx context.Context) (Standing, error) {
	now := s.queueFenceRow()
	err := s.flush(ctx)
	return *now, err
}

func (s *session) queueFenceRow() *Standing {
	now := &Standing{State: FenceOpen}
	if s.installed {
		s.queueScan([]any{&now.State, &now.ID}, `SELECT state, fence_id FROM loopx_control_plane.loopx_migrate_fences
			WHERE tenant_id = $1 AND goal_id = $2`, s.tenant, s.goal)
	}
	return now
}

// checkFence returns the error that the fence would give to a write, or nil if the Goal is open.
func (s *session) checkFence(ctx context.Context) error {
	now, err := s.readFenceRow(ctx)
	if err == nil && now.State != FenceOpen {
		err = refuse(authority.ClassFailed, authority.ReasonTransactionFailed, sentenceTransaction).
			Because(&serverError{code: "55000", message: authority.FenceMessage + now.ID})
	}
	return err
}

// EngageFence makes every write to the Goal's rows fail with the fence id. In one transaction, it locks
// the head row, checks that the head is the expected one (the zero Applied for a Goal without a head),
// and engages the fence. Every earlier commit is therefore part of that head, and every later write
// fails, even in a transaction that is already open. A fence with the same id is left unchanged.
//
// It fails with ReasonFenceID; with ClassConflict and ReasonFenceHeld for another fence or a candidate;
// with ClassConflict and ReasonRevisionMismatch for another head; with ReasonNotInstalled if a trigger is
// missing or disabled; and otherwise as Commit does.
func (s *Store) EngageFence(ctx context.Context, fenceID string, expected authority.Applied) error {
	return s.changeFence(ctx, "engage fence", fenceChange{id: fenceID, to: FenceEngaged, expected: &expected, allow: refuseIfCandidate})
}

// EngageFenceAtHead is like EngageFence, but accepts any head, so that busy writers cannot make it fail.
// Audit the fenced Goal to learn its head.
func (s *Store) EngageFenceAtHead(ctx context.Context, fenceID string) error {
	return s.changeFence(ctx, "engage fence", fenceChange{id: fenceID, to: FenceEngaged, makeHead: true, allow: refuseIfCandidate})
}

func refuseIfCandidate(now Standing, _ authority.Applied) error {
	if now.State == FenceCandidate {
		return fenceHeldError(now)
	}
	return nil
}

// LiftFence makes the Goal writable again. It does nothing if there is no fence, and fails with
// ReasonFenceHeld if the fence or candidate has another id.
func (s *Store) LiftFence(ctx context.Context, fenceID string) error {
	return s.changeFence(ctx, "lift fence", fenceChange{id: fenceID, to: FenceOpen})
}

// ReleaseCandidate turns a candidate into an ordinary Goal that LoopX may write to, provided that its
// head is the expected one. It does nothing if the candidate was already released, and fails with
// ClassMissing if its rows are gone.
func (s *Store) ReleaseCandidate(ctx context.Context, candidateID string, expected authority.Applied) error {
	return s.changeFence(ctx, "release candidate", fenceChange{id: candidateID, to: FenceOpen, expected: &expected, unlessOpen: true})
}

func fenceHeldError(now Standing) *refusal {
	return refuse(authority.ClassConflict, authority.ReasonFenceHeld,
		fmt.Sprintf("the goal is %s under another id: %s", now.State, now.ID)).
		Field("loopx_migrate_fences.fence_id")
}

// fenceChange describes a change of the fence row. It is always refused if the row has another id.
type fenceChange struct {
	id         string
	to         FenceState
	expected   *authority.Applied // the required head; nil accepts any
	makeHead   bool               // create the head row if it is missing, so that it can be locked
	unlessOpen bool               // do nothing if the Goal is open, even if its head has moved
	// allow may refuse the change, given the fence row and the head, which are both locked. It may be nil.
	allow func(now Standing, head authority.Applied) error
}

func (t fenceChange) newFenceRow() Standing {
	if t.to == FenceOpen {
		return Standing{State: FenceOpen}
	}
	return Standing{t.to, t.id}
}

var errOpenAlready = errors.New("the goal is open already")

// changeFence changes the fence row under the head row's lock. If the COMMIT is not answered, it reads the row back.
func (s *Store) changeFence(ctx context.Context, label string, t fenceChange) error {
	err := authority.CheckFenceID(t.id)
	if err == nil && s.options.Mode != ReadWrite {
		err = authority.ReadOnly()
	}
	if err == nil {
		how := writeTx
		how.passID = t.id // an existing fence with the same id must not block this change
		err = s.runner.withWriteTx(ctx, how, label, func(_ context.Context, in *session) error {
			in.queueFenceChange(t)
			return nil
		})
	}
	if errors.Is(err, errOpenAlready) {
		return nil
	}
	if unknown, is := errors.AsType[*ambiguousCommitError](err); is {
		err = s.resolveAmbiguousFenceChange(ctx, t.newFenceRow(), unknown)
	}
	return s.wrapError("fence", err, defaultWriteError)
}

// resolveAmbiguousFenceChange finds out whether an unanswered COMMIT changed the fence row.
func (s *Store) resolveAmbiguousFenceChange(ctx context.Context, want Standing, unknown *ambiguousCommitError) error {
	wait, cancel := s.ambiguousCommitContext(ctx)
	defer cancel()
	for {
		var now Standing
		err := s.runner.withRolledBackTx(wait, writeTx, func(in *session) (err error) {
			in.queueHeadRow("NULL::text", " FOR UPDATE")
			now, err = in.readFenceRow(wait)
			return err
		})
		if err == nil && now == want {
			return nil
		}
		if err == nil {
			return &refusal{Made: defaultWriteError}
		}
		if lockfile.Pause(wait, pollInterval) != nil {
			return refuse(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, "it is not known whether the fence changed; read it before any retry").
				Because(errors.Join(unknown, err))
		}
	}
}

func (s *session) queueFenceChange(t fenceChange) {
	if t.unlessOpen {
		before, head := s.queueFenceRow(), s.queueHeadRow("NULL::text", "")
		s.queueCheck(func() error {
			switch {
			case head.cursor == 0 && t.expected.Cursor != 0:
				return authority.Missing()
			case before.State == FenceOpen:
				return errOpenAlready
			}
			return nil
		})
	}
	s.requireTriggers()
	if t.makeHead || t.expected != nil && *t.expected == (authority.Applied{}) {
		// A Goal without rows has no head row to lock. Create the one that LoopX's first commit would create.
		s.queue(insertEmptyHeadSQL, s.tenant, s.goal)
	}
	h := s.queueHeadRow("NULL::text", " FOR UPDATE")
	now := s.queueOwnerCheck()
	s.queueCheck(func() error {
		found := h.toApplied(s.identity)
		switch {
		case t.unlessOpen && now.State == FenceOpen:
			return errOpenAlready
		case t.expected != nil && found != *t.expected:
			return authority.Conflict(authority.ReasonRevisionMismatch, "", found)
		case now.State != FenceOpen && now.ID != t.id:
			return fenceHeldError(*now)
		case t.allow != nil:
			return t.allow(*now, found)
		}
		return nil
	})
	s.queueFenceUpdate(t.newFenceRow(), ifDifferent)
}

// Conditions for queueFenceUpdate: SQL operators that compare the current fence row with the wanted one.
const (
	ifDifferent = "<>"
	ifSame      = "="
)

// queueFenceUpdate queues an update of the locked fence row. Because it is an update, a writer with an
// older snapshot fails instead of overlooking the change.
func (s *session) queueFenceUpdate(want Standing, when string) {
	s.queueScan([]any{&s.epoch}, `SELECT loopx_control_plane.loopx_migrate_turn($1, $2, $3, $4, $5, $6, $7, $8)
		FROM loopx_control_plane.loopx_migrate_lead($1, $2, $5, $7, $8) AS f WHERE (f.state, f.fence_id) `+when+` ($3, $4)`,
		s.tenant, s.goal, string(want.State), want.ID, s.lead.Root, s.lead.Name, int64(s.lead.Epoch), s.lead.Step)
}
