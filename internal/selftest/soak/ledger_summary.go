package soak

import (
	"cmp"
	"slices"
	"time"
)

// Limits for summarizing the ledger.
const (
	// minReportedGap is the shortest suspension or clock change that is reported as a gap.
	minReportedGap = 2 * time.Second
	// firstDaySamples is how many operations of the first day are kept for the retry event.
	firstDaySamples = 20
)

// Gap is a period that does not count towards the soak's duration, or a change of the wall clock.
type Gap struct {
	Kind   GapKind   `json:"kind"`
	From   time.Time `json:"from"` // the time of the last ledger entry before the gap
	To     time.Time `json:"to"`
	Length float64   `json:"seconds"` // for clock_set, how far the clock moved; negative if backwards
}

// GapKind is the cause of a gap.
type GapKind string

// The kinds of gaps.
const (
	WasStopped   GapKind = "stopped"   // no process ran
	WasSuspended GapKind = "suspended" // the machine was suspended
	ClockSet     GapKind = "clock_set" // the wall clock was changed; no running time is lost
)

type eventKey struct {
	event string
	day   int
}

// recordedRequest is an operation from the ledger: its id, its command as JSON and the digest of its receipt.
type recordedRequest struct{ operation, command, receipt string }

// Account is the summary of a ledger, built by reading its entries in order.
type Account struct {
	Ran       time.Duration // real time in which a runner was running and the machine was awake
	Suspended time.Duration // time in which the machine was suspended while a runner was running
	Gaps      []Gap
	Processes int
	Programs  []string // the versions of this program that ran the soak, in order
	Outcomes  []Entry  // the entries of finished events, in order
	Answers   map[Kind]int
	Finished  bool
	Last      Entry

	accelerate     int
	receipts       map[string]string // the receipt digest of each acknowledged operation, by id
	firstDay       []recordedRequest
	pastFirstDay   bool            // an event of day 2 or later has finished
	pending        recordedRequest // the operation that was requested and has no result yet
	outcomeByEvent map[eventKey]Outcome
	storeSuffix    string
	consumed       uint64 // cursor up to which the consumer has read
}

func newAccount(p Plan) *Account {
	return &Account{accelerate: p.Accelerate, Answers: map[Kind]int{}, receipts: map[string]string{}, outcomeByEvent: map[eventKey]Outcome{}}
}

// Elapsed returns the position in the schedule: the running time multiplied by the acceleration.
func (a *Account) Elapsed() time.Duration { return a.Ran * time.Duration(a.accelerate) }

// Acknowledged returns the number of distinct operations that were acknowledged.
func (a *Account) Acknowledged() int { return len(a.receipts) }

func (a *Account) addEntry(e Entry) {
	a.addElapsedTime(e)
	a.Answers[e.Kind]++
	a.storeSuffix = cmp.Or(e.Place, a.storeSuffix)
	switch e.Kind {
	case Began:
		a.Processes++
		if !slices.Contains(a.Programs, e.Program) {
			a.Programs = append(a.Programs, e.Program)
		}
	case Asked:
		a.pending = recordedRequest{operation: e.Operation, command: e.Request}
	case Acknowledged:
		a.addAcknowledgement(e)
	case Refused:
		a.pending = recordedRequest{}
	case Happened:
		a.addEventOutcome(e)
	case Finished:
		a.Finished = true
	}
	a.Last = e
}

func (a *Account) addAcknowledgement(e Entry) {
	// Keep the first receipt: a different second one means that the first commit was lost.
	a.receipts[e.Operation] = cmp.Or(a.receipts[e.Operation], e.Receipt)
	if a.pending.operation != e.Operation {
		return
	}
	a.pending.receipt = e.Receipt
	if !a.pastFirstDay && len(a.firstDay) < firstDaySamples {
		a.firstDay = append(a.firstDay, a.pending)
	}
	a.pending = recordedRequest{}
}

func (a *Account) addEventOutcome(e Entry) {
	a.Outcomes = append(a.Outcomes, e)
	a.outcomeByEvent[eventKey{e.Event, e.Day}] = e.Outcome
	a.pastFirstDay = a.pastFirstDay || e.Day > 1
	a.consumed = max(a.consumed, e.Consumed)
}

// addElapsedTime adds the running time since the previous entry, and records any gap between the two.
func (a *Account) addElapsedTime(e Entry) {
	before := a.Last
	if e.Process != before.Process {
		if before.Process > 0 {
			a.addGap(WasStopped, before, e, e.At.Sub(before.At))
		}
		before = Entry{At: e.At.Add(-milliseconds(e.Ran + e.Suspended))}
	}
	ran, suspended := milliseconds(e.Ran-before.Ran), milliseconds(e.Suspended-before.Suspended)
	a.Ran += ran
	a.Suspended += suspended
	if suspended >= minReportedGap {
		a.addGap(WasSuspended, before, e, suspended)
	}
	if set := e.At.Sub(before.At) - ran - suspended; set.Abs() >= minReportedGap {
		a.addGap(ClockSet, before, e, set)
	}
}

func (a *Account) addGap(kind GapKind, before, after Entry, length time.Duration) {
	a.Gaps = append(a.Gaps, Gap{kind, before.At, after.At, length.Round(time.Millisecond).Seconds()})
}

// countFailures counts the events that failed.
func (a *Account) countFailures() (n int) {
	for _, outcome := range a.outcomeByEvent {
		if outcome == Failed {
			n++
		}
	}
	return n
}

// hasEventThatNeverPassed reports whether some kind of event came up in the schedule but never passed.
func (a *Account) hasEventThatNeverPassed() bool {
	passed := map[string]bool{}
	for _, e := range a.Outcomes {
		passed[e.Event] = passed[e.Event] || e.Outcome == Passed
	}
	return slices.ContainsFunc(a.Outcomes, func(e Entry) bool { return !passed[e.Event] })
}

// headAtEndOfDay returns the head's cursor at the last check on or before the given day, or 0 if there was none.
func (a *Account) headAtEndOfDay(day int) uint64 {
	for _, e := range slices.Backward(a.Outcomes) {
		if e.Day <= day && e.Head > 0 {
			return e.Head
		}
	}
	return 0
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
