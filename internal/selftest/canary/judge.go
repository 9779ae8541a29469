package canary

import (
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// Report is the result of Judge: counts of what happened, and any faults.
type Report struct {
	Verdict     string   `json:"verdict"` // proved, insufficient or violated
	Agents      int      `json:"agents"`
	Todos       int      `json:"todos_completed"`
	Effects     int      `json:"effects"`
	Operations  int      `json:"operations"`
	Replays     int      `json:"replays"`
	Renewals    int      `json:"renewals"`
	Reclaims    int      `json:"reclaims"`
	FencesLost  int      `json:"fences_lost"`
	TakenFirst  int      `json:"taken_first"`
	Unreachable int      `json:"times_unreachable"`
	Missing     []string `json:"not_lived,omitempty"`
	Faults      []string `json:"faults,omitempty"`
}

// The verdicts.
const (
	// Proved means that there is no fault, and every expected event occurred.
	Proved = "proved"
	// Insufficient means that there is no fault, but an expected event did not occur.
	Insufficient = "insufficient"
	// Violated means that the ledger and the history contradict each other.
	Violated = "violated"
)

// Expect lists the optional events that must occur for the verdict Proved.
type Expect struct{ Outage bool }

type leaseKey struct {
	todo, lease string
	epoch       int64
}

type checker struct {
	plan        Plan
	report      Report
	expiry      map[leaseKey]time.Time // the last expiry time of each lease
	owner       map[leaseKey]string    // the agent that held each lease
	receipts    map[string]string      // by operation id, the digest of its receipt
	completions map[string]int         // completions by Todo
	epochs      map[string]int64       // the highest lease epoch of an effect so far, by Todo
	steps       map[string][]int       // steps performed, by Todo, in order
	agents      map[string]bool
}

// Judge compares the ledger with the history, which must have every transaction of the store.
func Judge(plan Plan, ledger []Entry, history []authority.Transaction, expect Expect) Report {
	t := &checker{plan: plan, expiry: map[leaseKey]time.Time{}, owner: map[leaseKey]string{}, receipts: map[string]string{}, completions: map[string]int{},
		epochs: map[string]int64{}, steps: map[string][]int{}, agents: map[string]bool{}}
	for _, row := range history {
		t.readRow(row)
	}
	for _, e := range ledger {
		t.readEntry(e)
	}
	t.finishReport(expect)
	return t.report
}

func (t *checker) addFault(format string, args ...any) {
	t.report.Faults = append(t.report.Faults, fmt.Sprintf(format, args...))
}

func (t *checker) readRow(row authority.Transaction) {
	for text := range canonical.Elements(row.Receipts) {
		r, err := coordination.ParseReceipt(text)
		if err != nil || !slices.Contains(t.plan.Todos, r.TodoID) {
			continue // a receipt of LoopX, or of other work on the Goal
		}
		if _, twice := t.receipts[r.OperationID]; twice {
			t.addFault("operation %s has two receipts", r.OperationID)
		}
		t.receipts[r.OperationID] = authority.DigestOf(text).String()
		key := leaseKey{r.TodoID, r.LeaseID, r.LeaseEpoch}
		if end, ok := r.ExpiresAt.Time(); ok {
			t.expiry[key], t.owner[key] = end, r.Actor.AgentID
		}
		switch r.Command {
		case coordination.RenewWork:
			t.report.Renewals++
		case coordination.ReclaimWork:
			t.report.Reclaims++
		case coordination.CompleteWork:
			t.completions[r.TodoID]++
		}
	}
}

func (t *checker) readEntry(e Entry) {
	t.agents[e.Agent] = true
	switch e.Kind {
	case Effect:
		t.checkEffectAgainstLease(e)
	case Operation, Replayed:
		if e.Kind == Operation {
			t.report.Operations++
		} else {
			t.report.Replays++
		}
		if t.receipts[e.Operation] != e.Receipt {
			t.addFault("operation %s was acknowledged (%s), and the history does not have that receipt", e.Operation, e.Kind)
		}
	case FenceLost:
		t.report.FencesLost++
	case TakenFirst:
		t.report.TakenFirst++
	case Unreachable:
		t.report.Unreachable++
	}
}

func (t *checker) checkEffectAgainstLease(e Entry) {
	t.report.Effects++
	key := leaseKey{e.TodoID, e.LeaseID, e.LeaseEpoch}
	end, known := t.expiry[key]
	switch {
	case !known || t.owner[key] != e.Agent:
		t.addFault("effect %d of %s has a fence that %s never had", e.Step, e.TodoID, e.Agent)
	case !e.At.Before(end):
		t.addFault("effect %d of %s came after the end of its lease", e.Step, e.TodoID)
	case e.LeaseEpoch < t.epochs[e.TodoID]:
		t.addFault("effect %d of %s came under epoch %d after one under epoch %d", e.Step, e.TodoID, e.LeaseEpoch, t.epochs[e.TodoID])
	}
	t.epochs[e.TodoID] = max(t.epochs[e.TodoID], e.LeaseEpoch)
	t.steps[e.TodoID] = append(t.steps[e.TodoID], e.Step)
}

// finishReport checks that every Todo was performed and completed exactly once, lists the expected events
// that did not occur, and sets the verdict.
func (t *checker) finishReport(expect Expect) {
	whole := make([]int, t.plan.Steps)
	for i := range whole {
		whole[i] = i
	}
	for _, todo := range t.plan.Todos {
		if t.completions[todo] != 1 {
			t.addFault("%s was completed %d times", todo, t.completions[todo])
		}
		if !slices.Equal(t.steps[todo], whole) {
			t.addFault("%s has the effects %v and should have %v", todo, t.steps[todo], whole)
		}
		t.report.Todos += t.completions[todo]
	}
	r := &t.report
	r.Agents = len(t.agents)
	if r.Replays != r.Operations {
		t.addFault("%d operations were acknowledged, %d were asked for again", r.Operations, r.Replays)
	}
	for _, lived := range []struct {
		what string
		is   bool
	}{
		{"two agents", r.Agents == 2}, {"a renewal", r.Renewals > 0}, {"a reclaim", r.Reclaims > 0},
		{"a fence that was lost", r.FencesLost > 0}, {"an outage", r.Unreachable > 0 || !expect.Outage},
	} {
		if !lived.is {
			r.Missing = append(r.Missing, lived.what)
		}
	}
	switch {
	case len(r.Faults) > 0:
		r.Verdict = Violated
	case len(r.Missing) > 0:
		r.Verdict = Insufficient
	default:
		r.Verdict = Proved
	}
}
