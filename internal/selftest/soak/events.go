package soak

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// unavailableEventError says why an event cannot be performed in this environment. Its outcome is then Missing.
type unavailableEventError string

// Error returns the reason.
func (m unavailableEventError) Error() string { return string(m) }

// performEvent performs an event, verifies the store, checks that the worker continues, and records the outcome.
// If the soak is stopped before that, the event is repeated when it resumes.
func (r *Runner) performEvent(ctx context.Context, o Occurrence) error {
	var s eventResult
	err := r.retryWhileUnreachable(ctx, func() (err error) { s, err = o.perform(ctx, r, o.Day); return err })
	e := Entry{Kind: Happened, Event: o.Name, Day: o.Day, Outcome: Passed, Detail: s.detail, Consumed: s.consumed}
	if m, is := errors.AsType[unavailableEventError](err); is {
		e.Outcome, e.Detail = Missing, string(m)
		return r.appendEntry(e)
	}
	var c Check
	err = errors.Join(err, r.retryWhileUnreachable(ctx, func() (err error) {
		c, err = auditStore(ctx, r.Stores, r.storeRef(), r.account.receipts)
		return err
	}))
	if err = errors.Join(err, c.Err()); err == nil {
		_, err = r.awaitEntry(ctx, Acknowledged, Refused)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	e.Head, e.Digest, e.Checked = c.Transactions, c.Digest.String(), c.Found
	if err != nil {
		e.Outcome = Failed
		err = errors.Join(err, r.stopWorker()) // stop all writes before the store's files are copied
		var incomplete error
		e.Evidence, incomplete = r.saveFailureEvidence(o, c, err)
		// A report must not contain this machine's paths.
		e.Detail = strings.ReplaceAll(errors.Join(err, incomplete).Error(), r.Dir, "")
	}
	return r.appendEntry(e)
}

// retryWhileUnreachable repeats do while the store is unreachable or a commit's outcome is unknown, for at most
// answerTimeout. All events are safe to repeat.
func (r *Runner) retryWhileUnreachable(ctx context.Context, do func() error) error {
	for end := r.Now().Add(answerTimeout); ; {
		err := do()
		away := errors.Is(err, authority.ErrUnavailable) || errors.Is(err, authority.ErrAmbiguous)
		if !away || r.Now().After(end) {
			return err
		}
		if err := r.Plan.sleep(ctx, 10*time.Second); err != nil {
			return err
		}
	}
}

func reopenStore(_ context.Context, r *Runner, _ int) (eventResult, error) {
	return eventResult{detail: "closed and opened"}, r.stopWorker()
}

func killWorker(ctx context.Context, r *Runner, _ int) (eventResult, error) {
	asked, err := r.awaitEntry(ctx, Asked)
	if err != nil {
		return eventResult{}, err
	}
	w := r.worker
	r.worker = nil
	err = errors.Join(w.kill(), r.recordRemainingEntries(w))
	return eventResult{detail: "killed after it had asked for " + asked.Operation}, err
}

func pauseWorker(ctx context.Context, r *Runner, _ int) (eventResult, error) {
	if _, err := r.awaitEntry(ctx, Acknowledged, Refused); err != nil {
		return eventResult{}, err
	}
	w := r.worker
	if err := w.pause(); err != nil {
		return eventResult{}, err
	}
	// Wait until the leases have expired, and meanwhile record what the worker sent before the pause.
	err := r.runWorkerUntil(ctx, r.elapsed()+leaseTime+time.Minute)
	return eventResult{detail: "stood still for longer than " + leaseTime.String()}, errors.Join(err, w.resume())
}

func checkMachineWasSuspended(_ context.Context, r *Runner, _ int) (eventResult, error) {
	if r.account.Suspended < minReportedGap {
		return eventResult{}, unavailableEventError("the machine was never suspended; systemctl suspend does it")
	}
	return eventResult{detail: "suspended for " + r.account.Suspended.Round(time.Second).String()}, nil
}

func simulateFullDisk(ctx context.Context, r *Runner, _ int) (eventResult, error) {
	if r.Plan.Server != "" {
		return eventResult{}, unavailableEventError("the disk of a database server cannot be filled from here")
	}
	if err := r.stopWorker(); err != nil {
		return eventResult{}, err
	}
	r.nextDiskFull = true
	refused, err := r.awaitEntry(ctx, Unanswered)
	return eventResult{detail: "the store answered " + refused.Reason}, err
}

// scanAsLaggingReader continues scanning the history up to the head of two days earlier, and checks that the cursors
// are contiguous.
func scanAsLaggingReader(ctx context.Context, r *Runner, day int) (s eventResult, err error) {
	store, err := r.openStore(ctx)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	at, end, found := authority.Cursor(r.account.consumed), authority.Cursor(r.account.headAtEndOfDay(day-2)), 0
	const page = 100
	for at < end {
		p, err := store.Scan(ctx, at, int(min(page, end-at)))
		if err != nil {
			return s, err
		}
		for _, t := range p.Transactions {
			if at++; t.Cursor != at {
				return s, fmt.Errorf("transaction %d follows %d", t.Cursor, at-1)
			}
			if r.account.receipts[t.OperationID] != "" {
				found++
			}
		}
		if p.Next != at || len(p.Transactions) == 0 {
			return s, fmt.Errorf("a page of %d transactions ends at cursor %d and says %d", len(p.Transactions), at, p.Next)
		}
	}
	return eventResult{consumed: uint64(at), detail: fmt.Sprintf("read up to cursor %d, with %d acknowledged operations", at, found)}, nil
}

func (r *Runner) openStore(ctx context.Context) (authority.History, error) {
	return r.Stores.Open(ctx, r.storeRef())
}

// retryFirstDayOperations repeats operations of the first day, which must return their original receipts. It also
// sends a different command under each of their ids, which must be refused as a conflict.
func retryFirstDayOperations(ctx context.Context, r *Runner, _ int) (s eventResult, err error) {
	if len(r.account.firstDay) == 0 {
		return s, errors.New("no operation was acknowledged on the first day")
	}
	store, err := r.openStore(ctx)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	now := r.Plan.newAuthority(store, r.Now)
	for _, old := range r.account.firstDay {
		e, err := coordination.ParseEnvelope([]byte(old.command))
		if err != nil {
			return s, err
		}
		if got := now.Apply(ctx, e); got.Outcome != coordination.AlreadyApplied || authority.DigestOf(got.ReceiptText).String() != old.receipt {
			return s, errors.Join(fmt.Errorf("operation %s, asked for again, got %s", e.OperationID, got.Outcome), got.Err)
		}
		e.Actor.DeviceID += "-other"
		if got := now.Apply(ctx, e); got.Outcome != coordination.Conflict {
			return s, errors.Join(fmt.Errorf("another command under the id %s got %s", e.OperationID, got.Outcome), got.Err)
		}
	}
	return eventResult{detail: fmt.Sprintf("%d operations got their old receipts", len(r.account.firstDay))}, nil
}

// applyAndRecord applies a command from the runner, while the worker is stopped, and records the request and its
// result. The operation id is deterministic, so that an event which is repeated after a stop reuses it.
func (r *Runner) applyAndRecord(ctx context.Context, a *coordination.Authority, agent string, c coordination.Command) (coordination.Result, error) {
	e := coordination.Envelope{OperationID: fmt.Sprintf("%s-%s-%s-%s", r.Plan.Run, c.TodoID, c.Type, agent), GoalID: r.Plan.Goal(),
		Actor: coordination.Actor{AgentID: agent, DeviceID: "soak"}, Command: c}
	if err := r.appendEntry(Entry{Kind: Asked, Operation: e.OperationID, Request: string(e.Canonical())}); err != nil {
		return coordination.Result{}, err
	}
	result := a.Apply(ctx, e)
	if result.Outcome == coordination.Failed {
		return result, errors.Join(result.Refusal, result.Err)
	}
	return result, r.appendEntry(resultEntry(e, result))
}
