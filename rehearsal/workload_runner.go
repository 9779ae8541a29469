package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// workloadResult holds the answers and measurements of a workload on one arm.
type workloadResult struct {
	answers   []string                      // one for each operation
	refusals  map[int]*coordination.Refusal // of commands, by the index of their answer
	durations map[Verb][]time.Duration
	growth    [][2]float64 // pairs of cursor and store size in bytes
}

// workloadRunner runs a workload on one store, using package coordination.
type workloadRunner struct {
	store authority.Store
	watch func(done int)
	size  func() (int64, error) // the store's size in bytes; nil if it cannot be measured
	clock func() time.Time      // the real clock, for measuring latencies
	// prepared is shared with the runners of the other arms; nil if there are none.
	prepared *preparedEdits
	// controlDone has a value for each operation that the control has finished, and is closed when the control has
	// ended. It is nil for the control.
	controlDone <-chan struct{}
	// isImported says that the store's last commit before the workload imported Markdown files.
	isImported        bool
	importedRevisions map[string]int64 // by Todo id
	// isRendered says that the store is Markdown files without the earlier commits that the other arms have.
	isRendered bool

	authority *coordination.Authority
	now       time.Time                        // the simulated time of the current operation
	base      authority.Cursor                 // the store's last cursor before the workload
	requests  map[string]coordination.Envelope // by operation id
	receipts  map[string]authority.Canonical   // by operation id
	leases    map[[2]string]coordination.Receipt
	workloadResult
}

// notAsked is the answer of an arm that cannot perform an operation, because it stores no history.
const notAsked = "not_asked"

// runAll runs the whole workload. A refused operation is recorded as an answer; an error means that the
// store itself failed.
func (h *workloadRunner) runAll(ctx context.Context, w Workload) (workloadResult, error) {
	before, err := h.store.Load(ctx)
	if err != nil {
		return h.workloadResult, err
	}
	h.base = before.Cursor
	h.authority = &coordination.Authority{
		Store:     h.store,
		Clock:     func() time.Time { return h.now },
		Delegates: w.Delegates,
	}
	if err := h.readImportedRevisions(ctx, w); err != nil {
		return h.workloadResult, err
	}
	if h.prepared == nil {
		h.prepared = &preparedEdits{}
	}
	h.requests = map[string]coordination.Envelope{}
	h.receipts = map[string]authority.Canonical{}
	h.leases = map[[2]string]coordination.Receipt{}
	h.refusals = map[int]*coordination.Refusal{}
	h.durations = map[Verb][]time.Duration{}
	for i, o := range w.Operations {
		if h.controlDone != nil {
			<-h.controlDone
		}
		began := h.clock()
		h.now = w.timeOf(i)
		answer, err := h.runOperation(ctx, o)
		if err != nil {
			return h.workloadResult, &operationError{i, o.ID, err}
		}
		h.answers = append(h.answers, answer)
		// The time of a refusal is no commit's latency, except where the refusal is what the operation tests.
		if refusalReason(answer) == "" || o.Verb == ContentConflict || o.Verb == RevisionConflict {
			h.durations[o.Verb] = append(h.durations[o.Verb], h.clock().Sub(began))
		}
		if err := h.sampleStoreSize(ctx, i, len(w.Operations)); err != nil {
			return h.workloadResult, err
		}
		if h.watch != nil {
			h.watch(i + 1)
		}
	}
	return h.workloadResult, nil
}

// sampleStoreSize records the store's size after operation i, at about 20 points of the workload.
func (h *workloadRunner) sampleStoreSize(ctx context.Context, i, of int) error {
	const points = 20
	if every := max(1, of/points); h.size == nil || (i+1)%every != 0 {
		return nil
	}
	head, err := h.store.Load(ctx)
	if err != nil {
		return err
	}
	bytes, err := h.size()
	h.growth = append(h.growth, [2]float64{float64(head.Cursor), float64(bytes)})
	return err
}

func (h *workloadRunner) runOperation(ctx context.Context, o Operation) (string, error) {
	if o.isV1() {
		return h.runV1Operation(ctx, o)
	}
	switch o.Verb {
	case Replay, ContentConflict:
		e, there := h.requests[o.Of]
		if !there {
			return "nothing_to_repeat", nil
		}
		if o.Verb == ContentConflict {
			e.Actor.DeviceID = "elsewhere"
		}
		return h.apply(ctx, e)
	case RevisionConflict, CommitAgain:
		return h.commitDirectly(ctx, o)
	case Lag:
		return h.scanRecentRows(ctx, o)
	}
	revision, err := h.lookUpRevision(ctx, o.TodoID)
	if err != nil {
		return "", err
	}
	if o.With, err = h.prepareArguments(ctx, o); err != nil {
		return "", err
	}
	o.With = h.addImportedRevision(o)
	e, err := o.envelope(h.store.GoalID(), revision, h.leases[[2]string{o.Agent, o.TodoID}])
	if refusal := new(coordination.Refusal); errors.As(err, &refusal) {
		return h.recordRefusal(refusal), nil
	}
	if err != nil {
		return "", err
	}
	h.requests[o.ID] = e
	return h.apply(ctx, e)
}

// lookUpRevision returns a Todo's revision, or 0 if there is no such Todo.
func (h *workloadRunner) lookUpRevision(ctx context.Context, id string) (int64, error) {
	todo, err := h.authority.Look(ctx, id)
	if _, isUnknown := errors.AsType[*coordination.Refusal](err); isUnknown {
		return 0, nil
	}
	return todo.Revision, err
}

// recordRefusal keeps the refusal of the current operation, and returns its answer.
func (h *workloadRunner) recordRefusal(r *coordination.Refusal) string {
	h.refusals[len(h.answers)] = r
	return string(r.Outcome) + " " + string(r.Reason)
}

// refusalReason returns the reason code in an answer, or "" if the operation was not refused.
func refusalReason(answer string) string {
	outcome, reason, _ := strings.Cut(answer, " ")
	switch coordination.Outcome(outcome) {
	case coordination.Rejected, coordination.Conflict, coordination.Failed:
		return cmp.Or(reason, outcome)
	}
	return ""
}

// apply runs a command and returns its answer. A command that was applied before must get the same receipt.
func (h *workloadRunner) apply(ctx context.Context, e coordination.Envelope) (string, error) {
	result := h.authority.Apply(ctx, e)
	if result.Refusal != nil {
		if result.Err != nil {
			if _, err := storeErrorAnswer(result.Err); err != nil {
				return "", err
			}
		}
		return h.recordRefusal(result.Refusal), nil
	}
	if before, again := h.receipts[e.OperationID]; again && string(before) != string(result.ReceiptText) {
		return string(result.Outcome) + ", RECEIPT CHANGED", nil
	}
	h.receipts[e.OperationID] = result.ReceiptText
	if r := result.Receipt; r.LeaseID != "" && result.Outcome == coordination.Applied {
		h.leases[[2]string{r.Actor.AgentID, r.TodoID}] = r
	}
	return string(result.Outcome), nil
}

// commitDirectly commits to the store without a coordination command. The commit either expects an outdated
// revision, which must be refused, or repeats the content of an earlier transaction.
func (h *workloadRunner) commitDirectly(ctx context.Context, o Operation) (string, error) {
	head, err := h.store.Load(ctx)
	if err != nil {
		return "", err
	}
	from := h.countRetainedCommits() + o.Cursor
	if o.Verb == RevisionConflict {
		from = head.Cursor - 1
	}
	if from == 0 && h.isRendered {
		return notAsked, nil
	}
	if from == h.countRetainedCommits() {
		return "nothing_to_repeat", nil
	}
	if from > head.Cursor {
		return "", errNoSuchCommit
	}
	page, err := h.store.Scan(ctx, from-1, 1)
	if err != nil {
		return "", err
	}
	row := page.Transactions[0]
	request := authority.CommitRequest{
		Expected:    head.Revision,
		OperationID: o.ID,
		Events:      row.Events,
		Projection:  row.Projection,
		Receipts:    row.Receipts,
	}
	if h.isImported && from == h.base {
		request.Events = withoutPlanDigest(row.Events)
		request.Receipts = withoutPlanDigest(row.Receipts)
	}
	if o.Verb == RevisionConflict {
		request.Expected = row.Revision
	}
	if _, err := h.store.Commit(ctx, request); err != nil {
		return storeErrorAnswer(err)
	}
	return string(coordination.Applied), nil
}

// withoutPlanDigest removes the one member in which the arms' imports differ from their events or receipts. A commit
// that repeats an import is then equal on all arms.
func withoutPlanDigest(list authority.Canonical) authority.Canonical {
	var items [][]byte
	for item := range canonical.Elements(list) {
		members := canonical.MapOf(item)
		delete(members, planDigestMember)
		items = append(items, members.Spell())
	}
	return canonical.List(items...)
}

// storeErrorAnswer converts a store's error to an answer that can be compared between arms. It returns the
// error instead if the store was unreachable or the outcome is unknown.
func storeErrorAnswer(err error) (string, error) {
	class, reason := authority.ReasonOf(err)
	if class == "" || class == authority.ClassUnavailable || class == authority.ClassAmbiguous {
		return "", err
	}
	return string(class) + " " + string(reason), nil
}

// scanRecentRows reads the latest rows page by page, as a reader that has fallen behind would. It reads
// only rows of the workload, because earlier rows can differ between arms. Markdown files are skipped: they
// store no rows, and reading this process's copy of them would test nothing.
func (h *workloadRunner) scanRecentRows(ctx context.Context, o Operation) (string, error) {
	if h.store.Kind() == authority.KindLegacy {
		return notAsked, nil
	}
	head, err := h.store.Load(ctx)
	if err != nil {
		return "", err
	}
	after := h.base
	if back := authority.Cursor(o.Rows); head.Cursor-h.base > back {
		after = head.Cursor - back
	}
	var seen []byte
	rows := 0
	for {
		page, err := h.store.Scan(ctx, after, o.Page)
		if err != nil {
			return storeErrorAnswer(err)
		}
		for _, row := range page.Transactions {
			rows++
			seen = fmt.Appendf(seen, "%d %q %s %s %s\n",
				row.Cursor-h.base, row.OperationID, row.Events, row.Receipts, authority.DigestOf(row.Projection))
		}
		after = page.Next
		if !page.HasMore {
			return fmt.Sprintf("read %d rows sha256:%s", rows, authority.DigestOf(seen)), nil
		}
	}
}

func (w workloadResult) countOutcomes() *evidence.WorkloadOutcomes {
	counts := &evidence.WorkloadOutcomes{Refusals: map[string]uint64{}}
	for _, answer := range w.answers {
		if answer == string(coordination.Applied) {
			counts.Applied++
		}
		if reason := refusalReason(answer); reason != "" {
			counts.Refused++
			counts.Refusals[reason]++
		}
	}
	return counts
}

// latencies returns the latency of each kind of operation.
func (w workloadResult) latencies(arm string) []evidence.Latency {
	var all []evidence.Latency
	for _, verb := range slices.Sorted(maps.Keys(w.durations)) {
		all = append(all, evidence.LatencyOf(arm, string(verb), w.durations[verb]))
	}
	return all
}
