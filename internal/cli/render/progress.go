package render

import (
	"fmt"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Progress turns the progress events of one command into text. An event does not name the step that
// it belongs to, so Progress infers the step from the activity and from the selector.
type Progress struct {
	// Command is the migration command that is being executed. It is empty for a preview and for
	// any other work.
	Command string
	// Rows is the number of rows in the Goal's history, or 0 while that is unknown.
	Rows uint64
	// Look reads the selector, and reports whether the Goal is frozen and, if not, which store is
	// selected. It is nil if the work concerns no Goal.
	Look func() (frozen bool, selects string)

	mu           sync.Mutex
	step         int
	started      bool
	initialStore string            // the selected store at the first event
	activity     string            // of the previous event
	rowsDone     map[string]uint64 // in the current activity, by store
	maxRows      uint64            // the highest row count seen in any store
	comparing    bool              // stores are being compared
}

// stepCounts is the number of progress steps of each command that has more than one.
var stepCounts = map[string]int{request.CommandCutover: 5, request.CommandRollback: 5, request.CommandFreeze: 2, request.CommandPromote: 2}

// rehearsalSteps are the words for the steps of a rehearsal. The names of the arms follow them.
var rehearsalSteps = map[string]string{
	"copy_arms":            "making the copy for",
	"cut_over":             "migrating to",
	"loopx_readers":        "making LoopX's copies of",
	"compare_arms":         "comparing",
	"witness":              "reading with the witness:",
	"loopx_store":          "running LoopX's store code on",
	"loopx_commands":       "running LoopX's commands on",
	"loopx_probes":         "trying wrong requests:",
	"roll_back":            "rolling back",
	"loopx_after_rollback": "reading with LoopX after the rollback of",
}

// Sign converts one progress event into the progress line to display.
func (p *Progress) Sign(s progress.Report) screen.Sign {
	sign := p.describeEvent(s)
	if s.Steps > 0 {
		sign.Step = fmt.Sprintf("[%d/%d]", s.Step, s.Steps)
	}
	return sign
}

func (p *Progress) describeEvent(s progress.Report) screen.Sign {
	if s.Act == "loopx" {
		return screen.Sign{Act: "checking with LoopX " + s.Arm}
	}
	if act, is := rehearsalSteps[s.Act]; is {
		sign := screen.Sign{Act: act, Onto: storename.ListForPeople(s.Arm, ", ")}
		if s.Total > 0 {
			sign = screen.Sign{Act: "asking LoopX", Rows: "questions", Done: s.Done, Total: s.Total, Onto: "on every arm"}
		}
		return sign
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	sign := screen.Sign{Rows: "rows", Done: s.Done, Total: s.Total}
	if s.Act == "work" {
		sign.Act, sign.Rows, sign.Onto = "running", "operations", "on "+storename.ForPeople(s.Arm)
		return sign
	}
	if p.Look != nil {
		frozen, selected := p.Look()
		if !p.started {
			p.started, p.initialStore = true, selected
		}
		p.advanceStepNumber(s, frozen, selected != p.initialStore)
		sign.State = "Goal is LIVE"
		if frozen {
			sign.State = "Goal is FROZEN"
		}
	}
	if stepCount := stepCounts[p.Command]; stepCount > 0 {
		sign.Step = fmt.Sprintf("[%d/%d]", p.step, stepCount)
	}
	if s.Act == progress.StepDone {
		return screen.Sign{Step: sign.Step, Act: "working", State: sign.State}
	}
	p.comparing = s.Beside || p.comparing && s.Act == "verify" && p.step < 4
	sign.Act = p.describeActivity(s.Act)
	if s.Act == "copy" {
		sign.Onto = "to " + authority.Kind(s.Arm).Called()
	}
	sign.Done, sign.Total = p.countCommitsDone(sign.Act, s)
	return sign
}

// advanceStepNumber moves on to the step that an event belongs to. The step number never decreases.
// switched reports whether the selector has changed since the first event.
func (p *Progress) advanceStepNumber(s progress.Report, frozen, switched bool) {
	step := 1
	switch p.Command {
	case request.CommandFreeze:
		if frozen {
			step = 2
		}
	case request.CommandPromote:
		if !frozen {
			step = 2
		}
	default: // 1 read, 2 copy, 3 compare, 4 switch stores while frozen, 5 read again
		switch {
		case frozen:
			step = 4
		case switched:
			step = 5
		case s.Beside:
			step = 3
		case s.Act == "copy":
			step = 2
		}
	}
	p.step = max(p.step, step)
}

func (p *Progress) describeActivity(act string) string {
	switch {
	case act == "copy":
		return "copying"
	case act == "verify" && p.comparing:
		return "comparing"
	case act == "verify":
		return "reading"
	}
	return act
}

// countCommitsDone returns the progress of an activity, which is that of its slowest store. All
// stores have the same number of rows, so a finished activity supplies the total for the next one.
func (p *Progress) countCommitsDone(activity string, s progress.Report) (done, total uint64) {
	if activity != p.activity {
		p.Rows = max(p.Rows, p.maxRows)
		p.activity, p.rowsDone = activity, map[string]uint64{}
	}
	p.maxRows = max(p.maxRows, s.Done, s.Total)
	p.rowsDone[s.Arm] = s.Done
	done = s.Done
	for _, rows := range p.rowsDone {
		done = min(done, rows)
	}
	if total = max(p.Rows, s.Total); total < p.maxRows {
		total = 0 // the history has outgrown the total, which is now unknown
	}
	return done, total
}

// Following returns the progress line of import --follow: how far the candidate is verified, how
// far it lags behind the source, and why it is waiting, if it is.
func Following(s follow.Stand) screen.Sign {
	act := fmt.Sprintf("verified through commit %s, %s behind",
		human.Thousands(uint64(s.Proved)), human.Thousands(s.Behind()))
	if s.Waits != "" {
		act += "; waiting: " + s.Waits
	}
	return screen.Sign{Act: act, Lasts: s.Waits == ""}
}
