package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/evidence"
)

// work is what the operations of a workload came to in one arm.
type work struct {
	answers []string // one an operation
	took    map[coordination.Verb][]time.Duration
	growth  [][2]float64 // transactions, bytes
}

// hand drives a workload through one store, by package coordination.
type hand struct {
	store authority.Store
	watch func(done int)
	size  func() (int64, error) // of what the store keeps; nil where nobody can tell
	clock func() time.Time      // how long operations take

	authority *coordination.Authority
	now       time.Time                        // of the operation
	base      authority.Cursor                 // where the store stood before
	asked     map[string]coordination.Envelope // by operation id
	got       map[string]authority.Canonical   // receipts by operation id
	leases    map[[2]string]coordination.Receipt
	work
}

// notAsked is the answer of an arm that keeps nothing of what it would be asked for.
const notAsked = "not_asked"

// drive drives the whole workload. An error is trouble with the store; whatever a store
// answers to an operation is an answer.
func (h *hand) drive(ctx context.Context, w Workload) (work, error) {
	before, err := h.store.Load(ctx)
	if err != nil {
		return h.work, err
	}
	h.base = before.Cursor
	h.authority = &coordination.Authority{Store: h.store, Clock: func() time.Time { return h.now }, Delegates: w.Delegates}
	h.asked, h.got = map[string]coordination.Envelope{}, map[string]authority.Canonical{}
	h.leases, h.took = map[[2]string]coordination.Receipt{}, map[coordination.Verb][]time.Duration{}
	for i, o := range w.Operations {
		began := h.clock()
		h.now = w.at(i)
		answer, err := h.one(ctx, o)
		if err != nil {
			return h.work, fmt.Errorf("operation %s: %w", o.ID, err)
		}
		h.answers = append(h.answers, answer)
		h.took[o.Verb] = append(h.took[o.Verb], h.clock().Sub(began))
		if err := h.grown(ctx, i, len(w.Operations)); err != nil {
			return h.work, err
		}
		if h.watch != nil {
			h.watch(i + 1)
		}
	}
	return h.work, nil
}

// grown takes the size of the store now and then.
func (h *hand) grown(ctx context.Context, i, of int) error {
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

func (h *hand) one(ctx context.Context, o Operation) (string, error) {
	if o.isV1() {
		return h.runV1(ctx, o)
	}
	switch o.Verb {
	case Replay, ContentConflict:
		e, there := h.asked[o.Of]
		if !there {
			return "nothing_to_repeat", nil
		}
		if o.Verb == ContentConflict {
			e.Actor.DeviceID = "elsewhere"
		}
		return h.apply(ctx, e)
	case RevisionConflict, CommitAgain:
		return h.commit(ctx, o)
	case Lag:
		return h.lag(ctx, o)
	}
	todo, err := h.authority.Look(ctx, o.TodoID)
	if refusal := new(coordination.Refusal); err != nil && !errors.As(err, &refusal) {
		return "", err
	}
	e, err := o.envelope(h.store.GoalID(), todo.Revision, h.leases[[2]string{o.Agent, o.TodoID}])
	if refusal := new(coordination.Refusal); errors.As(err, &refusal) {
		return answerOf(refusal), nil
	}
	if err != nil {
		return "", err
	}
	h.asked[o.ID] = e
	return h.apply(ctx, e)
}

func answerOf(r *coordination.Refusal) string { return string(r.Outcome) + " " + string(r.Reason) }

// apply asks for a command. One that was applied before has to get the same receipt.
func (h *hand) apply(ctx context.Context, e coordination.Envelope) (string, error) {
	result := h.authority.Apply(ctx, e)
	if result.Refusal != nil {
		if result.Err != nil {
			if _, err := outcomeOf(result.Err); err != nil {
				return "", err
			}
		}
		return answerOf(result.Refusal), nil
	}
	if before, again := h.got[e.OperationID]; again && string(before) != string(result.ReceiptText) {
		return string(result.Outcome) + ", RECEIPT CHANGED", nil
	}
	h.got[e.OperationID] = result.ReceiptText
	if r := result.Receipt; r.LeaseID != "" && result.Outcome == coordination.Applied {
		h.leases[[2]string{r.Actor.AgentID, r.TodoID}] = r
	}
	return string(result.Outcome), nil
}

// commit offers a commit that no command makes: one on the state before the last, which has to
// be refused, or what an earlier transaction held.
func (h *hand) commit(ctx context.Context, o Operation) (string, error) {
	head, err := h.store.Load(ctx)
	if err != nil {
		return "", err
	}
	from := o.Cursor
	if o.Verb == RevisionConflict {
		from = head.Cursor - 1
	}
	if from == 0 {
		return "nothing_to_repeat", nil
	}
	page, err := h.store.Scan(ctx, from-1, 1)
	if err != nil {
		return "", err
	}
	row := page.Transactions[0]
	request := authority.CommitRequest{Expected: head.Revision, OperationID: o.ID, Events: row.Events, Projection: row.Projection, Receipts: row.Receipts}
	if o.Verb == RevisionConflict {
		request.Expected = row.Revision
	}
	if _, err := h.store.Commit(ctx, request); err != nil {
		return outcomeOf(err)
	}
	return string(coordination.Applied), nil
}

// outcomeOf is a store's answer as arms are compared by it. A store that could not be reached
// gave none.
func outcomeOf(err error) (string, error) {
	class, reason := authority.ReasonOf(err)
	if class == "" || class == authority.ClassUnavailable || class == authority.ClassAmbiguous {
		return "", err
	}
	return string(class) + " " + string(reason), nil
}

// lag reads what came since, page by page, as a reader that was away does. Only rows of
// the workload are looked at: those before belong to each arm's own beginning. Files hold no
// rows, and what this process remembers of them shows nothing.
func (h *hand) lag(ctx context.Context, o Operation) (string, error) {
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
			return outcomeOf(err)
		}
		for _, row := range page.Transactions {
			rows++
			seen = fmt.Appendf(seen, "%d %q %s %s %s\n", row.Cursor-h.base, row.OperationID, row.Events, row.Receipts, authority.DigestOf(row.Projection))
		}
		if after = page.Next; !page.HasMore {
			return fmt.Sprintf("read %d rows sha256:%s", rows, authority.DigestOf(seen)), nil
		}
	}
}

// latencies are how long each kind of operation took.
func (w work) latencies(arm string) []evidence.Latency {
	var verbs []coordination.Verb
	for verb := range w.took {
		verbs = append(verbs, verb)
	}
	slices.Sort(verbs)
	var all []evidence.Latency
	for _, verb := range verbs {
		all = append(all, evidence.LatencyOf(arm, string(verb), w.took[verb]))
	}
	return all
}
