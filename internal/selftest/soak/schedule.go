package soak

import (
	"context"
	"slices"
	"time"
)

// Outcome is the result of one event.
type Outcome string

// The outcomes.
const (
	Passed Outcome = "passed"
	Failed Outcome = "failed"
	// Missing means that the event cannot be performed in this environment. The entry's detail says what it needs.
	Missing Outcome = "missing"
)

// Event is a fault or a check that the soak applies to the Goal, its store or the worker on certain days.
type Event struct {
	Name     string
	Text     string // a description for the report
	hour     int    // the hour of the day at which it is due
	occursOn func(day int) bool
	// perform carries out the event. Afterwards the runner verifies the whole store and checks that the worker
	// continues.
	perform func(ctx context.Context, r *Runner, day int) (eventResult, error)
}

// eventResult holds the values that an event adds to its ledger entry.
type eventResult struct {
	detail   string
	consumed uint64 // the cursor up to which the consumer has read
}

// Events returns all kinds of events, ordered by their hour of the day.
func Events() []Event {
	return []Event{
		{"lease_expiry", "a lease ends; another agent takes the Todo over, and the first one is refused", 2, everyNthDay(1, 7), expireLease},
		{"consumer", "a consumer that is a day behind reads on, page by page", 4, everyNthDay(3, 1), scanAsLaggingReader},
		{"retry", "operations of the first day are asked for again, and get their old receipts", 6, onDays(2, 3, 5, 10, 20, 30), retryFirstDayOperations},
		{"kill", "the worker is killed while it waits for an answer", 8, everyNthDay(1, 2), killWorker},
		{"pause", "the worker stands still for longer than its leases last", 10, everyNthDay(2, 7), pauseWorker},
		{"disk_full", "no file can grow for a while", 12, everyNthDay(3, 10), simulateFullDisk},
		{"restore", "the store is backed up, and the backup takes its place", 14, everyNthDay(4, 10), backUpAndRestore},
		{"other_program", "another version of this program works on the Goal, then this one again", 16, everyNthDay(5, 10), runOtherVersion},
		{"suspend", "the machine was suspended since the beginning", 18, everyNthDay(10, 10), checkMachineWasSuspended},
		{"reopen", "the store is closed and opened again", 22, everyNthDay(1, 1), reopenStore},
	}
}

func everyNthDay(first, step int) func(int) bool {
	return func(day int) bool { return day >= first && (day-first)%step == 0 }
}

func onDays(days ...int) func(int) bool {
	return func(day int) bool { return slices.Contains(days, day) }
}

// Occurrence is an event on one day.
type Occurrence struct {
	Event
	Day int           // from 1
	Due time.Duration // time from the start of the soak, on the soak's clock
}

// Schedule returns all events of a soak that lasts the given number of days, in order.
func Schedule(days int) []Occurrence {
	var all []Occurrence
	for d := 1; d <= days; d++ {
		for _, event := range Events() {
			if event.occursOn(d) {
				all = append(all, Occurrence{event, d, time.Duration(d-1)*day + time.Duration(event.hour)*time.Hour})
			}
		}
	}
	return all
}
