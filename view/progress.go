package view

import (
	"fmt"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/follow"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/side"
)

// Progress words the signs of life of one command. Which step of the command one belongs to follows from what is
// done, and from whether the Goal is frozen meanwhile.
type Progress struct {
	// Command is empty for work that is no command of the flow, or only a preview.
	Command string
	// Rows is how many rows the Goal has, 0 while nobody knows.
	Rows uint64
	// Look says whether the Goal is frozen now, and else whom its selector names. It is nil where the work is on no Goal.
	Look func() (frozen bool, selects string)

	mu           sync.Mutex
	step         int
	started      bool
	initialStore string            // when the command began
	activity     string            // the last one
	rowsDone     map[string]uint64 // rows that it has done of each store
	maxRows      uint64            // rows that were seen in any store
	comparing    bool              // stores are being compared
}

// stepCounts of the commands that have more than one.
var stepCounts = map[string]int{cutover.CommandCutover: 5, cutover.CommandRollback: 5, cutover.CommandFreeze: 2, cutover.CommandPromote: 2}

// Sign words one sign of life.
func (p *Progress) Sign(s side.Progress) screen.Sign {
	if s.Act == "loopx" {
		return screen.Sign{Act: "checking with LoopX " + s.Arm}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	sign := screen.Sign{Rows: "rows", Done: s.Done, Total: s.Total}
	if s.Act == "work" {
		sign.Act, sign.Rows, sign.Onto = "doing", "operations", "on "+s.Arm
		return sign
	}
	if p.Look != nil {
		frozen, selected := p.Look()
		if !p.started {
			p.started, p.initialStore = true, selected
		}
		p.advanceStep(s, frozen, selected != p.initialStore)
		sign.State = "Goal is LIVE"
		if frozen {
			sign.State = "Goal is FROZEN"
		}
	}
	if stepCount := stepCounts[p.Command]; stepCount > 0 {
		sign.Step = fmt.Sprintf("[%d/%d]", p.step, stepCount)
	}
	p.comparing = s.Beside || p.comparing && s.Act == "verify" && p.step < 4
	sign.Act = p.activityText(s.Act)
	if s.Act == "copy" {
		sign.Onto = "to " + authority.Kind(s.Arm).Called()
	}
	sign.Done, sign.Total = p.countRows(sign.Act, s)
	return sign
}

// advanceStep moves on to the step that a sign belongs to; none is entered twice.
func (p *Progress) advanceStep(s side.Progress, frozen, switched bool) {
	step := 1
	switch p.Command {
	case cutover.CommandFreeze:
		if frozen {
			step = 2
		}
	case cutover.CommandPromote:
		if !frozen {
			step = 2
		}
	default: // read, copy, compare, move behind the fence, read again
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

func (p *Progress) activityText(act string) string {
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

// countRows is how much of an act is done: as much as of the store that is behind. Each has as many rows as the others,
// so that an act which was finished says how long the next one is.
func (p *Progress) countRows(activity string, s side.Progress) (done, total uint64) {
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
		total = 0 // it grew: nobody knows how far
	}
	return done, total
}

// Following words how far a candidate has come that follows its source, or why it waits.
func Following(s follow.Stand) screen.Sign {
	act := fmt.Sprintf("verified through cursor %s, %s behind", screen.Thousands(uint64(s.Proved)), screen.Thousands(s.Behind()))
	if s.Waits != "" {
		act += "; waiting: " + s.Waits
	}
	return screen.Sign{Act: act, Lasts: s.Waits == ""}
}
