package soak

import (
	"cmp"
	"slices"
	"time"
)

// Times that are told apart in the ledger.
const (
	// minReportedGap is the smallest difference between two clocks that is reported.
	minReportedGap = 2 * time.Second
	// firstDaySamples is how many operations of the first day are kept, to be asked for again.
	firstDaySamples = 20
)

// Gap is a time that does not count, or a clock that was set.
type Gap struct {
	Kind   GapKind   `json:"kind"`
	From   time.Time `json:"from"` // the last time that the ledger knows before it
	To     time.Time `json:"to"`
	Length float64   `json:"seconds"` // of clock_set: how far it was set forward; negative is back
}

// GapKind says why.
type GapKind string

// The kinds of gaps.
const (
	WasStopped   GapKind = "stopped"   // no process ran
	WasSuspended GapKind = "suspended" // the machine did not run
	ClockSet     GapKind = "clock_set" // the wall clock was set; the time before and after counts
)

type eventKey struct {
	event string
	day   int
}

// recordedRequest is a command that the ledger holds as JSON, with the receipt that it got.
type recordedRequest struct{ operation, command, receipt string }

// Account is what a ledger says, from its first line to its last.
type Account struct {
	Ran       time.Duration // in which a process ran and the machine was awake; real time
	Suspended time.Duration // while a process ran
	Gaps      []Gap
	Processes int
	Programs  []string // versions of this program, in the order in which they took over
	Outcomes  []Entry  // of events, in the order in which they happened
	Answers   map[Kind]int
	Finished  bool
	Last      Entry

	accelerate     int
	receipts       map[string]string // of acknowledged operations
	firstDay       []recordedRequest
	pastFirstDay   bool            // an event of the second day has its outcome
	pending        recordedRequest // asked for, and without an answer
	outcomeByEvent map[eventKey]Outcome
	storeSuffix    string
	consumed       uint64 // cursor up to which the consumer has read
}

func newAccount(p Plan) *Account {
	return &Account{accelerate: p.Accelerate, Answers: map[Kind]int{}, receipts: map[string]string{}, outcomeByEvent: map[eventKey]Outcome{}}
}

// Elapsed is how far the schedule is: the time that counts, accelerated if the soak is.
func (a *Account) Elapsed() time.Duration { return a.Ran * time.Duration(a.accelerate) }

// Acknowledged is how many different operations were.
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
	// What is acknowledged a second time with another receipt was lost: the first one counts.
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

// addElapsedTime adds the time since the line before, and says what does not count.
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

// hasEventThatNeverPassed reports whether an event is missing that never passed.
func (a *Account) hasEventThatNeverPassed() bool {
	passed := map[string]bool{}
	for _, e := range a.Outcomes {
		passed[e.Event] = passed[e.Event] || e.Outcome == Passed
	}
	return slices.ContainsFunc(a.Outcomes, func(e Entry) bool { return !passed[e.Event] })
}

// headAtEndOfDay is the newest transaction at the last check of a day or one before it, 0 without one.
func (a *Account) headAtEndOfDay(day int) uint64 {
	for _, e := range slices.Backward(a.Outcomes) {
		if e.Day <= day && e.Head > 0 {
			return e.Head
		}
	}
	return 0
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
