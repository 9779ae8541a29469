package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
)

// FenceState is the state of a Goal's fence row.
type FenceState string

// The states of a fence row. A Goal without one is FenceOpen.
const (
	FenceOpen      FenceState = "open"      // anybody with the privileges writes
	FenceEngaged   FenceState = "fenced"    // every write fails with the fence id
	FenceCandidate FenceState = "candidate" // only the importer with the candidate's id writes
)

// Standing is what a fence row says.
type Standing struct {
	State FenceState
	ID    string // of the fence or candidate, empty when open
}

// Standing reads the Goal's fence row. Without this tool's objects in the database it is open.
func (s *Store) Standing(ctx context.Context) (Standing, error) {
	now := Standing{State: FenceOpen}
	err := s.runner.withReadTx(ctx, snapshotTx, func(in *session) (err error) {
		now, err = in.readFenceRow(ctx)
		return err
	})
	return now, s.wrapError("fence", err, defaultReadError)
}

// Fence reads which fence stands in the database, if any. A candidate is not a fence.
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

// checkFence answers what a write would.
func (s *session) checkFence(ctx context.Context) error {
	now, err := s.readFenceRow(ctx)
	if err == nil && now.State != FenceOpen {
		err = refuse(authority.ClassFailed, authority.ReasonTransactionFailed, sentenceTransaction).
			Because(&serverError{code: "55000", message: authority.FenceMessage + now.ID})
	}
	return err
}

// EngageFence makes every write to the Goal's rows fail with the fence id. It is engaged
// under the head row's lock, in the transaction that proves that the head still is the
// expected one (the zero Applied for a Goal without a head): whoever committed before is
// in that head, whoever comes later, also with a transaction already open, fails. A fence
// of the same id is left as it is. Errors: ReasonFenceID; ClassConflict with
// ReasonFenceHeld for another fence or a candidate, or ReasonRevisionMismatch;
// ReasonNotInstalled when a trigger is missing or disabled; else those of Commit.
func (s *Store) EngageFence(ctx context.Context, fenceID string, expected authority.Applied) error {
	return s.changeFence(ctx, "engage fence", fenceChange{id: fenceID, to: FenceEngaged, expected: &expected, allow: refuseCandidate})
}

// EngageFenceAtHead is EngageFence at whatever head the Goal has once it is locked, so that busy writers
// cannot make it fail. An audit behind the fence tells which head that is.
func (s *Store) EngageFenceAtHead(ctx context.Context, fenceID string) error {
	return s.changeFence(ctx, "engage fence", fenceChange{id: fenceID, to: FenceEngaged, makeHead: true, allow: refuseCandidate})
}

func refuseCandidate(now Standing, _ authority.Applied) error {
	if now.State == FenceCandidate {
		return fenceHeldError(now)
	}
	return nil
}

// LiftFence opens the Goal again. Without a fence there is nothing to do. Another fence, or
// a candidate of another id, is ReasonFenceHeld.
func (s *Store) LiftFence(ctx context.Context, fenceID string) error {
	return s.changeFence(ctx, "lift fence", fenceChange{id: fenceID, to: FenceOpen})
}

// ReleaseCandidate makes a candidate an ordinary Goal that LoopX may write to, if its
// head is the expected one. Released already, there is nothing to do. ClassMissing if its rows are gone.
func (s *Store) ReleaseCandidate(ctx context.Context, candidateID string, expected authority.Applied) error {
	return s.changeFence(ctx, "release candidate", fenceChange{id: candidateID, to: FenceOpen, expected: &expected, unlessOpen: true})
}

func fenceHeldError(now Standing) *refusal {
	return refuse(authority.ClassConflict, authority.ReasonFenceHeld,
		fmt.Sprintf("the goal is %s under another id: %s", now.State, now.ID)).
		Field("loopx_migrate_fences.fence_id")
}

// fenceChange is a change of the fence row. A place that another id holds is always refused.
type fenceChange struct {
	id         string
	to         FenceState
	expected   *authority.Applied // the head, nil for any
	makeHead   bool               // give a Goal without any row a head row to lock
	unlessOpen bool               // an open Goal is left alone, whatever came since
	// allow judges the row and the head behind it, which are both locked; nil allows all.
	allow func(now Standing, head authority.Applied) error
}

func (t fenceChange) newFenceRow() Standing {
	if t.to == FenceOpen {
		return Standing{State: FenceOpen}
	}
	return Standing{t.to, t.id}
}

var errOpenAlready = errors.New("the goal is open already")

// changeFence changes the fence row under the head row's lock, and reads it back afterwards.
func (s *Store) changeFence(ctx context.Context, label string, t fenceChange) error {
	err := authority.CheckFenceID(t.id)
	if err == nil && s.options.Mode != ReadWrite {
		err = authority.ReadOnly()
	}
	if err == nil {
		how := writeTx
		how.passID = t.id // a fence of the same id must not stop its own turning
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

// resolveAmbiguousFenceChange looks what a COMMIT without an answer did to the fence.
func (s *Store) resolveAmbiguousFenceChange(ctx context.Context, want Standing, unknown *ambiguousCommitError) error {
	wait, cancel := s.settleContext(ctx)
	defer cancel()
	for {
		var now Standing
		err := s.runner.withReadTx(wait, writeTx, func(in *session) (err error) {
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
		// A Goal without any row has no lock to take; LoopX's first commit makes the same row.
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

// When setStanding writes: the row as it stands, compared with the one that is wanted.
const (
	ifDifferent = "<>"
	ifSame      = "="
)

// queueFenceUpdate updates the locked fence row, so that a snapshot taken before fails instead of not seeing it.
func (s *session) queueFenceUpdate(want Standing, when string) {
	s.queueScan([]any{&s.epoch}, `SELECT loopx_control_plane.loopx_migrate_turn($1, $2, $3, $4, $5, $6, $7, $8)
		FROM loopx_control_plane.loopx_migrate_lead($1, $2, $5, $7, $8) AS f WHERE (f.state, f.fence_id) `+when+` ($3, $4)`,
		s.tenant, s.goal, string(want.State), want.ID, s.lead.Root, s.lead.Name, int64(s.lead.Epoch), s.lead.Step)
}

// triggerCount is how many triggers of ours must stand: on each of four tables a gate for
// rows and one for TRUNCATE, the seal, and the guard of the fences.
const triggerCount = 10

// requireTriggers refuses to rely on a fence whose triggers are not all there.
func (s *session) requireTriggers() {
	var n int64
	if s.installed {
		s.queueScan([]any{&n}, triggersQuery)
	}
	s.queueCheck(func() error { return checkTriggers(n) })
}

const triggersQuery = `SELECT count(*) FROM pg_catalog.pg_trigger AS t
			JOIN pg_catalog.pg_class AS c ON c.oid = t.tgrelid JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
			WHERE n.nspname = 'loopx_control_plane' AND t.tgenabled = 'A' AND (t.tgname IN ('loopx_migrate_gate', 'loopx_migrate_gate_all')
				AND c.relname IN ('authority_heads', 'authority_commits', 'authority_events', 'authority_receipts')
				OR t.tgname = 'loopx_migrate_seal' AND c.relname = 'authority_heads'
				OR t.tgname = 'loopx_migrate_guard' AND c.relname = 'loopx_migrate_fences')`

func checkTriggers(n int64) error {
	if n != triggerCount {
		return refuse(authority.ClassFailed, ReasonNotInstalled,
			fmt.Sprintf("%d of %d triggers of loopx-migrate are in place; run pg install", n, triggerCount)).Field("pg_trigger")
	}
	return nil
}
