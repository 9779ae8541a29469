package soak

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// ReportSchema is the schema of a Report.
const ReportSchema = "loopx_migrate_soak_report_v1"

// Verdict is the overall result of a soak so far.
type Verdict string

// The verdicts. Only SoakPassed means that the store passed the endurance test.
const (
	SoakPassed      Verdict = "passed"      // it ran ten days or more, no event failed, and each event passed at least once
	SoakFailed      Verdict = "failed"      // an event failed, or the store failed its check
	SoakUnfinished  Verdict = "unfinished"  // days remain, or it ran for fewer than ten
	SoakIncomplete  Verdict = "incomplete"  // nothing failed, but some event never passed
	SoakAccelerated Verdict = "accelerated" // nothing failed, but the clock was accelerated
)

// Report summarizes a soak from its ledger. Durations are in seconds.
type Report struct {
	Schema     string         `json:"schema_version"`
	Verdict    Verdict        `json:"verdict"`
	Running    bool           `json:"running"`  // a process is running the soak now
	Finished   bool           `json:"finished"` // the last day is over
	Store      authority.Kind `json:"store"`
	Accelerate int            `json:"accelerate"` // 1 is a real soak
	Day        int            `json:"day"`        // the current day of the schedule, from 1
	Days       int            `json:"days"`
	Elapsed    float64        `json:"elapsed_seconds"` // real time in which it ran and the machine was awake
	Started    time.Time      `json:"started_at"`
	Latest     time.Time      `json:"latest_at"` // the time of the ledger's last entry
	Processes  int            `json:"processes"`
	Programs   []string       `json:"programs"` // versions of this program that ran it
	Gaps       []Gap          `json:"gaps"`
	Events     []Result       `json:"events"`
	Next       []Coming       `json:"next_events,omitempty"`
	Operations int            `json:"acknowledged"`  // the number of distinct acknowledged operations
	Answers    map[Kind]int   `json:"ledger_lines"`  // the number of ledger entries of each kind
	Ledger     string         `json:"ledger_sha256"` // the digest of the last line, which covers all earlier lines by chaining
	Check      *Check         `json:"store_now,omitempty"`
}

// Result is the outcome of an event.
type Result struct {
	Event    string    `json:"event"`
	Day      int       `json:"day"`
	Outcome  Outcome   `json:"outcome"`
	At       time.Time `json:"at"`
	Detail   string    `json:"detail"`
	Evidence string    `json:"evidence,omitempty"` // a folder beside the ledger
}

// Coming is the next scheduled occurrence of an event.
type Coming struct {
	Event string  `json:"event"`
	Day   int     `json:"day"`
	In    float64 `json:"in_seconds"` // running time until the event; 0 if it is due
}

// Look returns the report of the soak in a folder, or in a copy of that folder, and changes nothing. Unless stores
// is nil, it also verifies the whole store again.
func Look(ctx context.Context, dir string, stores driver.Drivers) (Report, error) {
	p, err := ReadPlan(dir)
	if err != nil {
		return Report{}, err
	}
	running, err := isRunning(dir)
	if err != nil {
		return Report{}, err
	}
	a := newAccount(p)
	last, _, err := readLedger(dir, a.addEntry)
	if err != nil {
		return Report{}, err
	}
	r := a.buildReport(p)
	r.Running, r.Ledger = running, last
	if stores == nil {
		return r, nil
	}
	c, err := auditStore(ctx, stores, p.storeRef(dir, a.storeSuffix), a.receipts)
	r.Check = &c
	if c.Err() != nil {
		r.Verdict = SoakFailed
	}
	return r, err
}

func (a *Account) buildReport(p Plan) Report {
	r := Report{Schema: ReportSchema, Verdict: a.verdict(p), Store: p.Kind, Accelerate: p.Accelerate, Days: p.Days, Day: min(int(a.Elapsed()/day)+1, p.Days),
		Elapsed: a.Ran.Seconds(), Started: p.Started, Latest: a.Last.At, Processes: a.Processes, Programs: append([]string{}, a.Programs...), Gaps: append([]Gap{}, a.Gaps...), Events: []Result{}, Finished: a.Finished, Operations: a.Acknowledged(), Answers: a.Answers}
	for _, e := range a.Outcomes {
		r.Events = append(r.Events, Result{e.Event, e.Day, e.Outcome, e.At, e.Detail, e.Evidence})
	}
	for _, o := range Schedule(p.Days) {
		first := !slices.ContainsFunc(r.Next, func(c Coming) bool { return c.Event == o.Name })
		if first && a.outcomeByEvent[eventKey{o.Name, o.Day}] == "" {
			r.Next = append(r.Next, Coming{o.Name, o.Day, max(p.realDuration(o.Due-a.Elapsed()), 0).Seconds()})
		}
	}
	return r
}

func (a *Account) verdict(p Plan) Verdict {
	switch {
	case a.countFailures() > 0:
		return SoakFailed
	case !a.Finished, p.Accelerate == 1 && a.Ran < Least*day:
		return SoakUnfinished
	case p.Accelerate > 1:
		return SoakAccelerated
	case a.hasEventThatNeverPassed():
		return SoakIncomplete
	}
	return SoakPassed
}

// Stopped reports whether the soak is unfinished and no process is running it.
func (r Report) Stopped() bool { return !r.Finished && !r.Running }

// Count returns how often an event had the given outcome.
func (r Report) Count(event string, outcome Outcome) (n int) {
	for _, e := range r.Events {
		if e.Event == event && e.Outcome == outcome {
			n++
		}
	}
	return n
}

// Err returns a soak_failed error if the soak failed, and nil otherwise.
func (r Report) Err() error {
	if r.Verdict != SoakFailed {
		return nil
	}
	var failed []string
	for _, e := range r.Events {
		if e.Outcome == Failed {
			failed = append(failed, fmt.Sprintf("%s on day %d", e.Event, e.Day))
		}
	}
	if r.Check != nil && r.Check.Err() != nil {
		failed = append(failed, "the store as it is now")
	}
	return failure.Refuse(failure.KindDiffers, "soak_failed", "failed: %s; what was found is in the soak's folder", strings.Join(failed, ", "))
}
