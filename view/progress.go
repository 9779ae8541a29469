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

	mu      sync.Mutex
	step    int
	begun   bool
	selects string            // when the command began
	act     string            // the last one
	arms    map[string]uint64 // rows that it has done of each store
	most    uint64            // rows that were seen in any store
	beside  bool              // stores are being compared
}

// steps of the commands that have more than one.
var steps = map[string]int{cutover.CommandCutover: 5, cutover.CommandRollback: 5, cutover.CommandFreeze: 2, cutover.CommandPromote: 2}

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
		frozen, selects := p.Look()
		if !p.begun {
			p.begun, p.selects = true, selects
		}
		p.enter(s, frozen, selects != p.selects)
		sign.State = "Goal is LIVE"
		if frozen {
			sign.State = "Goal is FROZEN"
		}
	}
	if of := steps[p.Command]; of > 0 {
		sign.Step = fmt.Sprintf("[%d/%d]", p.step, of)
	}
	p.beside = s.Beside || p.beside && s.Act == "verify" && p.step < 4
	sign.Act = p.doing(s.Act)
	if s.Act == "copy" {
		sign.Onto = "to " + authority.Kind(s.Arm).Called()
	}
	sign.Done, sign.Total = p.count(sign.Act, s)
	return sign
}

// enter moves on to the step that a sign belongs to; none is entered twice.
func (p *Progress) enter(s side.Progress, frozen, moved bool) {
	at := 1
	switch p.Command {
	case cutover.CommandFreeze:
		if frozen {
			at = 2
		}
	case cutover.CommandPromote:
		if !frozen {
			at = 2
		}
	default: // read, copy, compare, move behind the fence, read again
		switch {
		case frozen:
			at = 4
		case moved:
			at = 5
		case s.Beside:
			at = 3
		case s.Act == "copy":
			at = 2
		}
	}
	p.step = max(p.step, at)
}

func (p *Progress) doing(act string) string {
	switch {
	case act == "copy":
		return "copying"
	case act == "verify" && p.beside:
		return "comparing"
	case act == "verify":
		return "reading"
	}
	return act
}

// count is how much of an act is done: as much as of the store that is behind. Each has as many rows as the others,
// so that an act which was finished says how long the next one is.
func (p *Progress) count(act string, s side.Progress) (done, total uint64) {
	if act != p.act {
		p.Rows = max(p.Rows, p.most)
		p.act, p.arms = act, map[string]uint64{}
	}
	p.most = max(p.most, s.Done, s.Total)
	p.arms[s.Arm] = s.Done
	done = s.Done
	for _, rows := range p.arms {
		done = min(done, rows)
	}
	if total = max(p.Rows, s.Total); total < p.most {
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
