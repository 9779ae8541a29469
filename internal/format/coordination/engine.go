package coordination

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// DefaultBudget is how many attempts a command gets when other writers keep committing first.
const DefaultBudget = 64

// Authority applies commands to one Goal in one store. Clock is its only source of time. It is safe for
// concurrent use, and several Authority values may share a store.
type Authority struct {
	Store authority.Store
	Clock func() time.Time
	// Grace is how long after its expiry a lease still cannot be reclaimed.
	Grace time.Duration
	// Budget is the maximum number of attempts for a command; zero means DefaultBudget.
	Budget int
	// Delegates are the agents that may override a claim with a stated reason.
	Delegates []string

	revisionCounter revisionCounter
}

// Result is the outcome of a command.
type Result struct {
	Outcome Outcome
	// Refusal is set unless the command was applied, now or before.
	Refusal *Refusal
	// Receipt and ReceiptText are the parsed and the stored receipt of an applied command.
	Receipt     Receipt
	ReceiptText authority.Canonical
	// ObservedRevision is the authority revision of the last head that was read.
	ObservedRevision int64
	// Authorization is the current status of a replayed receipt's lease: active, expired or superseded.
	// It is empty if the receipt has no lease.
	Authorization string
	// Attempts is how many times the command was tried, each time on a newly loaded head.
	Attempts int
	// Err is the store's error, if one caused the failure.
	Err error
}

// operation is a command as run executes it: its id, its request digest and its decision function.
type operation struct {
	id, digest string
	decide     func(ctx context.Context, head authority.Head) (Step, error)
}

// Upgrade commits the result of UpgradeHead. The identity in the request must be the store's.
func (a *Authority) Upgrade(ctx context.Context, r UpgradeRequest) Result {
	return a.run(ctx, operation{r.OperationID, r.Digest(), func(ctx context.Context, head authority.Head) (Step, error) {
		if err := a.checkStoreIdentity(ctx, r.Store); err != nil {
			return Step{}, err
		}
		return UpgradeHead(head.Projection, r, a.Clock())
	}})
}

// Rebind commits the result of the function Rebind. The identity in the request must be the store's.
func (a *Authority) Rebind(ctx context.Context, r RebindRequest) Result {
	return a.run(ctx, operation{r.OperationID, r.Digest(), func(ctx context.Context, head authority.Head) (Step, error) {
		if err := a.checkStoreIdentity(ctx, r.Store); err != nil {
			return Step{}, err
		}
		return Rebind(head.Projection, r, a.Clock())
	}})
}

func (a *Authority) checkStoreIdentity(ctx context.Context, named authority.Identity) error {
	identity, err := a.Store.Identity(ctx)
	if err == nil && identity != named {
		return newRejection(ReasonLineage, "store_binding", "the given store identity is not that of this store")
	}
	return err
}

// run loads the head, replays or decides the command, and commits. It tries again if another writer
// committed first, until the command is applied or refused or the budget is spent.
func (a *Authority) run(ctx context.Context, op operation) Result {
	budget := a.Budget
	if budget <= 0 {
		budget = DefaultBudget
	}
	var result Result
	for result.Attempts < budget {
		result.Attempts++
		if a.tryOnCurrentHead(ctx, op, &result) {
			return result
		}
	}
	return result.refuse(newFailure(ReasonBudget, "other agents committed first on every try; nothing was written"), nil)
}

// tryOnCurrentHead tries the command on the current head. It reports whether the result is final.
func (a *Authority) tryOnCurrentHead(ctx context.Context, op operation, result *Result) bool {
	head, err := a.Store.Load(ctx)
	if err != nil {
		*result = result.refuse(readFailure(err), err)
		return true
	}
	result.ObservedRevision = observedRevision(head)
	if a.replayStoredReceipt(ctx, op, head, AlreadyApplied, result) {
		return true
	}
	step, err := op.decide(ctx, head)
	if err != nil {
		*result = result.refuse(asRefusal(err), storeErrorOrNil(err))
		return true
	}
	_, err = a.Store.Commit(ctx, authority.CommitRequest{Expected: head.Revision, OperationID: op.id,
		Events: step.Events, Projection: step.Projection, Receipts: step.Receipts})
	if err == nil {
		return a.verifyCommit(ctx, op, step, result)
	}
	return a.resolveCommitError(ctx, op, head, err, result)
}

// verifyCommit reads the receipt back. An acknowledged commit whose receipt is missing is a failure.
func (a *Authority) verifyCommit(ctx context.Context, op operation, step Step, result *Result) bool {
	stored, err := a.Store.Receipt(ctx, op.id)
	switch {
	case errors.Is(err, authority.ErrMissing) || err == nil && string(stored.Receipts) != string(step.Receipts):
		*result = result.refuse(newFailure(ReasonReadbackDiffers, "the commit was acknowledged, but its receipt is missing"), err)
	case err != nil:
		*result = result.refuse(newFailure(ReasonUnproved, "committed, but not read back; try again with the same operation id"), err)
	default:
		result.Outcome, result.Receipt, result.ReceiptText = Applied, step.Receipt, step.Receipt.Canonical()
		result.ObservedRevision = step.Receipt.AuthorityRevision
	}
	return true
}

// resolveCommitError finds out what happened to a commit that was not acknowledged, first from the
// receipt and then from the head. It reports whether the result is final.
func (a *Authority) resolveCommitError(ctx context.Context, op operation, before authority.Head, cause error, result *Result) bool {
	if !errors.Is(cause, authority.ErrConflict) && !errors.Is(cause, authority.ErrAmbiguous) {
		reason := ReasonUnproved
		if errors.Is(cause, authority.ErrFailed) {
			reason = ReasonStoreRefused
		}
		*result = result.refuse(newFailure(reason, "the store did not take the commit"), cause)
		return true
	}
	head, err := a.Store.Load(ctx)
	if err != nil {
		*result = result.refuse(newFailure(ReasonUnproved, "the store could not be asked for the result of the commit"), errors.Join(cause, err))
		return true
	}
	if a.replayStoredReceipt(ctx, op, head, Applied, result) {
		return true
	}
	if head.Revision == before.Revision {
		*result = result.refuse(newFailure(ReasonUnproved, "no receipt, and the head did not move"), cause)
		return true
	}
	return false
}

// replayStoredReceipt sets the result from the receipt stored under the operation id. It returns false if the id is unused.
func (a *Authority) replayStoredReceipt(ctx context.Context, op operation, head authority.Head, outcome Outcome, result *Result) bool {
	stored, err := a.Store.Receipt(ctx, op.id)
	var text authority.Canonical
	var found bool
	switch {
	case err == nil:
		if text, found = findReceipt(stored.Receipts); !found {
			*result = result.refuse(newConflict(ReasonIdentity, "operation_id", "the id belongs to a transaction of another kind"), nil)
			return true
		}
	case errors.Is(err, authority.ErrMissing):
		// A head that was imported as a store's first transaction has its earlier receipts in its own index.
		if text, found = findIndexedReceipt(head.Projection, op.id); !found {
			return false
		}
	default:
		*result = result.refuse(readFailure(err), err)
		return true
	}
	if stored.Cursor > head.Cursor {
		// The operation was committed after the head was read, so its lease's status needs a newer head.
		if newer, err := a.Store.Load(ctx); err == nil {
			head, result.ObservedRevision = newer, observedRevision(newer)
		}
	}
	receipt, err := ParseReceipt(text)
	switch {
	case err != nil || receipt.OperationID != op.id:
		*result = result.refuse(newFailure(ReasonReceiptMalform, "the receipt of this id cannot be read"), err)
	case receipt.RequestDigest != op.digest:
		*result = result.refuse(newConflict(ReasonIdentity, "operation_id", "the id belongs to another request"), nil)
	default:
		result.Outcome, result.Receipt, result.ReceiptText = outcome, receipt, slices.Clone(text)
		result.Authorization = receiptLeaseStatus(head, receipt, a.Clock())
	}
	return true
}

// findIndexedReceipt looks up a receipt in the index of a coordination head.
func findIndexedReceipt(projection authority.Canonical, operation string) (authority.Canonical, bool) {
	entry := canonical.MapOf(canonical.MapOf(projection)["receipt_index"])[operation]
	text := canonical.MapOf(entry)["original_receipt"]
	return text, text != nil
}

// refuse returns a refused Result that keeps r's observed revision and number of attempts.
func (r Result) refuse(refusal *Refusal, cause error) Result {
	return Result{Outcome: refusal.Outcome, Refusal: refusal, ObservedRevision: r.ObservedRevision, Attempts: r.Attempts, Err: cause}
}

// readFailure turns a store's read error into a failure. It distinguishes a missing store from an unavailable one.
func readFailure(err error) *Refusal {
	switch {
	case errors.Is(err, authority.ErrMissing):
		return newFailure(ReasonMissing, "the store has no transaction")
	case errors.Is(err, authority.ErrUnavailable):
		return newFailure(ReasonUnavailable, "the store could not be read")
	}
	return newFailure(ReasonStoreRefused, "the store refused to be read")
}

// asRefusal converts a decision's error to a Refusal.
func asRefusal(err error) *Refusal {
	var refusal *Refusal
	var head *HeadError
	switch {
	case errors.As(err, &refusal):
		return refusal
	case errors.As(err, &head):
		refusal = &Refusal{Outcome: Failed, Reason: head.Reason, Field: head.Path, Detail: head.Detail}
		if head.Reason == ReasonHeadMigration {
			refusal.Outcome = Rejected
		}
		return refusal
	}
	return readFailure(err)
}

// storeErrorOrNil returns err if it came from the store, and nil if it is a *Refusal or a *HeadError.
func storeErrorOrNil(err error) error {
	var refusal *Refusal
	var head *HeadError
	if errors.As(err, &refusal) || errors.As(err, &head) {
		return nil
	}
	return err
}
