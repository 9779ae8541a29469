package soak

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/side"
)

// ReportSchema is the schema of a Report.
const ReportSchema = "loopx_migrate_soak_report_v1"

// Verdict is what a soak shows so far.
type Verdict string

// The verdicts. Only SoakPassed says that a store endured.
const (
	SoakPassed      Verdict = "passed"      // in ten days at least, no event failed, and each passed once or more
	SoakFailed      Verdict = "failed"      // an event failed, or the store does not hold what it should
	SoakUnfinished  Verdict = "unfinished"  // there are days to come, or it ran for fewer than ten
	SoakIncomplete  Verdict = "incomplete"  // nothing failed, and an event never passed
	SoakAccelerated Verdict = "accelerated" // nothing failed, and its days were no days
)

// Report is what the ledger says of a soak. Times are seconds.
type Report struct {
	Schema     string         `json:"schema_version"`
	Verdict    Verdict        `json:"verdict"`
	Running    bool           `json:"running"`  // a process runs it now
	Finished   bool           `json:"finished"` // the last day is over
	Store      authority.Kind `json:"store"`
	Accelerate int            `json:"accelerate"` // 1 is a real soak
	Day        int            `json:"day"`        // of the schedule, from 1
	Days       int            `json:"days"`
	Elapsed    float64        `json:"elapsed_seconds"` // real time in which it ran and the machine was awake
	Started    time.Time      `json:"started_at"`
	Latest     time.Time      `json:"latest_at"` // of the ledger's last line
	Processes  int            `json:"processes"`
	Programs   []string       `json:"programs"` // versions of this program that ran it
	Gaps       []Gap          `json:"gaps"`
	Events     []Result       `json:"events"`
	Next       []Coming       `json:"next_events,omitempty"`
	Operations int            `json:"acknowledged"`  // different ones
	Answers    map[Kind]int   `json:"ledger_lines"`  // how many of each kind
	Ledger     string         `json:"ledger_sha256"` // of its last line, which holds the digest of the line before, and so on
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

// Coming is when an event happens next.
type Coming struct {
	Event string  `json:"event"`
	Day   int     `json:"day"`
	In    float64 `json:"in_seconds"` // of running time; 0 when it is due
}

// Look reads the soak in a folder, or in a copy of it, and changes nothing. With stores it also reads
// the whole store again; nil leaves that out.
func Look(ctx context.Context, dir string, stores side.Stores) (Report, error) {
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
	if r.Check = &c; c.Err() != nil {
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

// Stopped reports whether the soak has days to come, and nobody runs it.
func (r Report) Stopped() bool { return !r.Finished && !r.Running }

// Count is how often an event had an outcome.
func (r Report) Count(event string, outcome Outcome) (n int) {
	for _, e := range r.Events {
		if e.Event == event && e.Outcome == outcome {
			n++
		}
	}
	return n
}

// Err refuses a soak that failed, with soak_failed.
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
	return hold.Refuse(hold.KindDiffers, "soak_failed", "failed: %s; what was found is in the soak's folder", strings.Join(failed, ", "))
}
